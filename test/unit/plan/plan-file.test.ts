import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { isPlanFile, readPlanFile, writePlanFile } from '../../../src/plan/saved/plan-file.ts';
import { ItemsHash, itemLine } from '../../../src/records/plans/digest.ts';
import type { PlanItem } from '../../../src/records/plans/model.ts';
import { type MadePlan, planned } from '../../support/playbooks/plan-making.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const keys = [
  { label: 'a', id: '01' },
  { label: 'b', id: '02' },
  { label: 'ü', id: '03' },
];
type EditableHead = Record<'document' | 'inputs' | 'approvers' | 'summary', object> & {
  readonly devices: object[];
  readonly finally: unknown;
};

let folder: string;
let path: string;
let made: MadePlan;

beforeEach(async () => {
  folder = folderOfTest();
  path = join(folder, 'friday.plan');
  made = await planned({ source: { keys } });
});

const lines = () => readFileSync(path, 'utf8').split('\n').slice(0, -1);
const rewrite = (changed: readonly string[]) => writeFileSync(path, `${changed.join('\n')}\n`);
async function editHead(change: (head: EditableHead) => void): Promise<void> {
  await writePlanFile(path, made.plan);
  const [first = '', ...rest] = lines();
  const head = JSON.parse(first);
  change(head);
  rewrite([JSON.stringify(head), ...rest]);
}

describe('a plan file', () => {
  test('can be read back unchanged', async () => {
    await writePlanFile(path, made.plan);
    const read = await readPlanFile(path);
    expect(read).toEqual(made.plan);
  });

  test('is private, whole, and the only file in its folder', async () => {
    await writePlanFile(path, made.plan);
    expect(statSync(path).mode & 0o777).toBe(0o600);
    expect(readdirSync(folder)).toEqual(['friday.plan']);
    expect(lines()).toHaveLength(4);
  });

  test('starts with a head that says what it is', async () => {
    await writePlanFile(path, made.plan);
    expect(readFileSync(path, 'utf8').slice(0, 400)).toMatch(/^\{"format":5,.*"digest":"[0-9a-f]{64}"/);
  });

  test('can have no items', async () => {
    const empty = await planned();
    await writePlanFile(path, empty.plan);
    expect((await readPlanFile(path)).items).toEqual([]);
  });

  test('can be written from a plan file', async () => {
    await writePlanFile(path, made.plan);
    const copy = join(folder, 'copy.plan');
    await writePlanFile(copy, await readPlanFile(path));
    expect(readFileSync(copy, 'utf8')).toBe(readFileSync(path, 'utf8'));
  });
});

test.each<[string, (text: string) => string]>([
  ['Windows line ends and a byte order mark', (text) => `\ufeff${text.replaceAll('\n', '\r\n')}`],
  ['no line end at its end', (text) => text.trimEnd()],
  ['empty lines at its end', (text) => `${text}\n\n`],
])('a plan that an editor saved with %s is still the same plan', async (_what, change) => {
  await writePlanFile(path, made.plan);
  const plan = await readPlanFile(path);
  writeFileSync(path, change(readFileSync(path, 'utf8')));
  expect(await readPlanFile(path)).toEqual(plan);
  expect(await isPlanFile(path)).toBe(true);
});

describe('writing a plan file', () => {
  test('replaces an existing file only with force', async () => {
    writeFileSync(path, 'letter to my aunt');
    await expect(writePlanFile(path, made.plan)).rejects.toMatchObject({
      code: 'file-unreadable',
      message: expect.stringContaining('already exists'),
    });
    expect(readFileSync(path, 'utf8')).toBe('letter to my aunt');
    expect(readdirSync(folder)).toEqual(['friday.plan']);
    await writePlanFile(path, made.plan, { force: true });
    expect((await readPlanFile(path)).head.digest).toBe(made.plan.head.digest);
  });

  test('does not replace a file that appears during the writing', async () => {
    const [first, ...others] = made.items;
    const slow = {
      ...made.plan,
      get items() {
        writeFileSync(path, 'letter to my aunt');
        return first === undefined ? [] : [first, ...others];
      },
    };
    await expect(writePlanFile(path, slow)).rejects.toMatchObject({ code: 'file-unreadable' });
    expect(readFileSync(path, 'utf8')).toBe('letter to my aunt');
  });

  test('fails if the folder does not exist', async () => {
    await expect(writePlanFile(join(folder, 'no', 'x.plan'), made.plan)).rejects.toMatchObject({
      code: 'file-unreadable',
    });
  });
});

describe('an altered plan is refused, and the error names the change', () => {
  const refused = async (message: RegExp) => {
    await expect(readPlanFile(path)).rejects.toMatchObject({
      code: 'plan-altered',
      message: expect.stringMatching(message),
    });
  };

  const heads: [string, RegExp, (head: EditableHead) => void][] = [
    ['playbook', /head differs: name/, (head) => Object.assign(head, { playbook: 'test-routf' })],
    ['title', /head differs: title/, (head) => Object.assign(head, { title: 'harmless' })],
    ['digest', /head differs/, (head) => Object.assign(head, { digest: 'f'.repeat(64) })],
    ['document', /head differs/, (head) => Object.assign(head.document, { salt: '00' })],
    [
      'pinned playbook',
      /head differs/,
      (head) => Object.assign(head.document, { playbook: { keyferry: 1, playbook: 'evil' } }),
    ],
    ['inputs', /head differs: inputs/, (head) => Object.assign(head.inputs, { bits: 512 })],
    ['devices', /head differs: devices/, (head) => Object.assign(head.devices[0] ?? {}, { trust: 'hardware' })],
    ['approvers', /head differs: approvers/, (head) => Object.assign(head.approvers, { outsider: '66' })],
    ['summary', /head differs: summary/, (head) => Object.assign(head.summary, { move: 2, skip: 1 })],
    ['prepare', /head differs: steps/, (head) => Object.assign(head, { prepare: [] })],
    ['after-each', /head differs: steps/, (head) => Object.assign(head, { afterEach: head.finally })],
    ['exposesPlaintext', /head differs: exposesPlaintext/, (head) => Object.assign(head, { exposesPlaintext: true })],
    ['salt', /head differs: salt/, (head) => Object.assign(head, { salt: '00' })],
    ['fingerprinted', /head differs: fingerprinted/, (head) => Object.assign(head, { fingerprinted: false })],
    ['itemsHash', /head differs: itemsHash/, (head) => Object.assign(head, { itemsHash: '00' })],
    ['blocks', /head differs: blocks/, (head) => Object.assign(head, { blocks: ['x'] })],
    ['warnings', /head differs: warnings/, (head) => Object.assign(head, { warnings: [] })],
    ['text that canonical JSON has not', /values that no plan has/, (head) => Object.assign(head, { title: '\ud800' })],
  ];
  test.each(heads)('in the head: %s', async (_name, message, change) => {
    await editHead(change);
    await refused(message);
  });

  test('a changed item', async () => {
    await writePlanFile(path, made.plan);
    rewrite(lines().map((line, at) => (at === 2 ? line.replace('"action":"move"', '"action":"skip"') : line)));
    await refused(/item 1 differs \(line 3\)/);
  });

  test('a changed item with new links that fit it', async () => {
    await writePlanFile(path, made.plan);
    const [head = '', ...rest] = lines();
    const hash = new ItemsHash();
    const forged = rest.map((line) => {
      const { link: _link, ...item } = JSON.parse(line) as PlanItem & { link: string };
      const text = itemLine({ ...item, notes: ['harmless'] });
      hash.add(text);
      return `${text.slice(0, -1)},"link":"${hash.value.slice(0, 16)}"}`;
    });
    rewrite([head, ...forged]);
    await refused(/do not belong to this head/);
  });

  test('a missing item in the middle', async () => {
    await writePlanFile(path, made.plan);
    rewrite(lines().filter((_line, at) => at !== 2));
    await refused(/item 1 differs/);
  });

  test('a missing last item', async () => {
    await writePlanFile(path, made.plan);
    rewrite(lines().slice(0, -1));
    await refused(/items are missing: the head counts 3, the file has 2/);
  });

  test('two exchanged items', async () => {
    await writePlanFile(path, made.plan);
    const [head = '', a = '', b = '', c = ''] = lines();
    rewrite([head, b, a, c]);
    await refused(/item 0 differs/);
  });

  test('extra lines', async () => {
    await writePlanFile(path, made.plan);
    rewrite([...lines(), lines()[1] ?? '']);
    await refused(/extra lines after the 3 items/);
  });

  test('a line that is no item', async () => {
    await writePlanFile(path, made.plan);
    rewrite(lines().map((line, at) => (at === 3 ? '{}' : line)));
    await refused(/line 4 is not an item \(expected item 2\)/);
  });
});

describe('a file that is not a plan of this version is refused', () => {
  const format = async (text: string | Buffer, message: RegExp) => {
    writeFileSync(path, text);
    await expect(readPlanFile(path)).rejects.toMatchObject({
      code: 'plan-format',
      message: expect.stringMatching(message),
    });
  };

  test.each<[string, string | Buffer, RegExp]>([
    ['an empty file', '', /empty/],
    ['YAML', 'keyferry: 1\nplaybook: x\n', /not JSON/],
    ['a JSON list', '[]\n', /not the head/],
    ['other JSON', '{"a":1}\n', /has no format/],
    ['a format that never was', '{"format":0}\n', /has no format/],
    ['a head with holes', '{"format":1,"playbook":"x"}\n', /its head has no title/],
    ['binary', Buffer.from([0, 255, 10, 1]), /not JSON/],
  ])('%s', (_name, text, message) => format(text, message));

  test('UTF-16, as some Windows programs save text', async () => {
    await writePlanFile(path, made.plan);
    await format(Buffer.from(`\ufeff${readFileSync(path, 'utf8')}`, 'utf16le'), /UTF-16/);
  });

  test('a newer format', async () => {
    await editHead((head) => Object.assign(head, { format: 6 }));
    await expect(readPlanFile(path)).rejects.toMatchObject({
      code: 'plan-format',
      hint: expect.stringContaining('newer'),
    });
  });

  test('a head without counts', async () => {
    await editHead((head) => Object.assign(head, { summary: {} }));
    await expect(readPlanFile(path)).rejects.toMatchObject({
      code: 'plan-format',
      message: expect.stringContaining('summary.total'),
    });
  });

  test('a plan that ends in the head or in an item', async () => {
    await writePlanFile(path, made.plan);
    const text = readFileSync(path, 'utf8');
    await format(text.slice(0, 100), /cut off/);
    await format(text.slice(0, -30), /cut off in the middle of item 2 \(line 4\)/);
  });

  test('a plan that ends at any byte', async () => {
    await writePlanFile(path, made.plan);
    const bytes = readFileSync(path);
    for (let length = 0; length < bytes.length; length += 97) {
      writeFileSync(path, bytes.subarray(0, length));
      await expect(readPlanFile(path)).rejects.toMatchObject({
        code: expect.stringMatching(/^plan-(format|altered)$/),
      });
    }
  });

  test('a missing file', async () => {
    await expect(readPlanFile(join(folder, 'no.plan'))).rejects.toMatchObject({ code: 'file-unreadable' });
  });

  test('a folder', async () => {
    await expect(readPlanFile(folder)).rejects.toMatchObject({ code: 'file-unreadable' });
  });
});
