/** A decision is about particular keys, whether it stands in a column or under `decisions`. */

import { on } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import type { CheckRow } from '../../src/operations/migration/check/check-report.ts';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { inHsm } from '../sequences/device-keys.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { pasted, withStatement } from '../support/cli/pasted-block.ts';
import { newPair, putPair } from '../support/migration/certified-keys.ts';
import { MigrationFixture, preparedOnce, simulated, waits, work } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const SAID = 'nothing else, says Operations';
const JUNK = 'decided-by: Security office, decision-reason: test keys from 2019';
const entries = (...all: string[]) => `decisions:\n${all.map((entry) => `  - { ${entry} }\n`).join('')}`;
const ROWS = 'label,wave,owner\nweb-0001,pilot,Web team\nweb-0002,1,Web team\npay-0001,1,Payments\n';

function paste(fixture: MigrationFixture, { edit }: MigrationDocument, choose: (line: string) => string) {
  if (edit === undefined) throw new Error('There is no block.');
  const file = join(fixture.dir, 'migration.yaml');
  writeFileSync(file, pasted(readFileSync(file, 'utf8'), { ...edit, lines: edit.lines.map(choose) }));
}

/** Maps the label of each object to its finding, while the old device is still needed. */
async function findings(fixture: MigrationFixture) {
  const { items } = await fixture.json<{ items: CheckRow[] }>(5, 'check', '--items');
  return Object.fromEntries(items.map(({ label, finding, decision }) => [label, decision ? 'left' : finding]));
}

async function refusal(fixture: MigrationFixture, ...args: string[]) {
  const { code, stderr } = await fixture.keyferry(...args);
  expect(code).toBe(2);
  return stderr.replaceAll(/\s+/g, ' ');
}

const replaced = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('web-', 2, { isExportable: false });
  await fixture.fill('pay-', 1, { isExportable: false });
  fixture.write('keys.csv', ROWS);
  fixture.describe('keys: keys.csv');
  await fixture.migrate(4);
  return fixture;
});

test('a list that cannot be read leads to its correction, and to no decision', async () => {
  const fixture = await replaced();
  fixture.write('keys.csv', 'label,disposition\nweb-0001,destory\n');
  const { stdout, stderr } = await fixture.keyferry('check');
  expect(stdout + stderr).toContain('Next: keyferry check');
  expect(stdout + stderr).not.toMatch(/disposition:? "?leave|keyferry migrate/);
});

describe('a statement', () => {
  test.each([
    ['keys: [web-0001]', ['web-0001']],
    ['wave: PILOT', ['web-0001']],
    ['wave: 1', ['pay-0001', 'web-0002']],
    ['owner: "web  TEAM"', ['web-0001', 'web-0002']],
    ['wave: 1, owner: Payments', ['pay-0001']],
  ])('for %s releases only these keys', async (selector, released) => {
    const fixture = await replaced();
    fixture.describe(`keys: keys.csv\n${entries(`${selector}, elsewhere: "${SAID}"`)}`);
    const all = Object.entries(await findings(fixture));
    expect(all.flatMap(([label, finding]) => (finding === 'replaced' ? label : []))).toEqual(released);
  });

  soakTest('is offered to each owner, and a placeholder of one team does not hold up another', async () => {
    const fixture = await replaced();
    const asked = await fixture.migrate(4);
    expect(asked.edit?.lines.filter((line) => line.includes('keys:'))).toEqual([
      '  - keys: [pay-0001]   # "Payments"',
      '  - keys: [web-0001, web-0002]   # "Web team"',
    ]);
    let answers = 0;
    paste(fixture, asked, (line) => {
      const chosen = withStatement(line);
      return chosen !== line && answers++ > 0 ? chosen.replace('none', 'TBC') : chosen;
    });
    const { openWork, edit } = await fixture.migrate(4);
    expect(openWork?.find(({ what }) => what === 'data')).toMatchObject({
      objects: ['web-0001', 'web-0002'],
      text: expect.stringMatching(
        /the text "TBC" in migration.yaml:\d+ does not count, because it still has the placeholder/,
      ),
    });
    expect(edit).toBeUndefined();
  });

  test('does not cover a key that joins its wave later, until somebody answers for that key', async () => {
    const fixture = await replaced();
    fixture.describe(`keys: keys.csv\n${entries(`wave: pilot, elsewhere: "${SAID}"`)}`);
    await findings(fixture);
    fixture.write('keys.csv', ROWS.replace('pay-0001,1', 'pay-0001,pilot'));
    expect(await findings(fixture)).toMatchObject({ 'web-0001': 'replaced', 'pay-0001': 'open-data' });

    const asked = await fixture.migrate(4, '--wave', 'pilot');
    paste(fixture, asked, withStatement);
    await fixture.migrate(0, '--wave', 'pilot');

    fixture.write('keys.csv', ROWS.replace('web-0001,pilot', 'web-0001,2'));
    expect(await findings(fixture)).toMatchObject({ 'web-0001': 'open-data', 'pay-0001': 'replaced' });
  });

  test('lets step 3 destroy only its keys, and only while it still selects them', async () => {
    const fixture = await replaced();
    fixture.describe(`keys: keys.csv\n${entries(`owner: Web team, elsewhere: "${SAID}"`)}`);
    for (const step of [1, 2]) await fixture.retire(4, step);
    expect(waits(await fixture.retire(4, 3, '--skip-wait'))).toContain('signatures');
    await fixture.sign();
    fixture.write('keys.csv', ROWS.replace('web-0002,1,Web team', 'web-0002,1,Payments'));
    await fixture.keyferry('retire', '--step', '3', '--skip-wait', '--yes');
    expect(await fixture.labels('source')).toEqual(['pay-0001', 'web-0002']);
  });
});

describe('an entry whose wave or owner gets another name', () => {
  const rows = (name: string) => `label,wave,owner\nweb-0001,${name},${name}\npay-0001,9,Payments\n`;
  const withLateKey = (name: string) => `${rows(name)}web-0002,${name},${name}\n`;

  test.each(
    everyNth(
      2,
      [
        ['owner: Web', 'owner: Shop', `elsewhere: "${SAID}"`, 'replaced'],
        ['wave: Web', 'wave: Shop, owner: Shop', `elsewhere: "${SAID}"`, 'replaced'],
        ['owner: Web', 'owner: Shop', `disposition: leave, ${JUNK}`, 'left'],
        ['wave: Web', 'wave: Shop', `disposition: destroy, ${JUNK}, elsewhere: "${SAID}"`, 'replaced'],
      ],
      1,
    ),
  )('from %s to %s with %s covers no later key', async (before, after, decision, covered) => {
    const fixture = await replaced();
    fixture.write('keys.csv', rows('Web'));
    fixture.describe(`keys: keys.csv\n${entries(`${before}, ${decision}`)}`);
    await findings(fixture);
    fixture.write('keys.csv', withLateKey('Shop'));
    fixture.describe(`keys: keys.csv\n${entries(`${after}, ${decision}`)}`);
    for (const _check of [1, 2])
      expect(await findings(fixture)).toMatchObject({ 'web-0001': covered, 'web-0002': 'open-data' });
  });

  test('is told apart from the same words about other keys', async () => {
    const fixture = await replaced();
    fixture.describe(`keys: keys.csv\n${entries(`wave: pilot, elsewhere: "${SAID}"`)}`);
    await findings(fixture);
    fixture.describe(`keys: keys.csv\n${entries(`wave: 1, elsewhere: "${SAID}"`)}`);
    expect(await findings(fixture)).toMatchObject({ 'web-0001': 'open-data', 'web-0002': 'replaced' });
  });
});

describe('mistakes', () => {
  test.each([
    ['keys: [web-001]', 'migration.yaml:7: source has no object named "web-001"; did you mean web-0001?'],
    ['wave: pilto', 'migration.yaml:7: no row of the list of keys has the wave pilto; did you mean pilot?'],
    ['owner: Paymnets', 'has the owner paymnets; did you mean Payments?'],
  ])('an entry with %s selects nothing', async (selector, message) => {
    const fixture = await replaced();
    fixture.describe(`keys: keys.csv\n${entries(`${selector}, elsewhere: "${SAID}"`)}`);
    for (const command of [['check'], ['migrate', '--yes'], ['retire', '--dry-run']])
      expect(await refusal(fixture, ...command)).toContain(message);
  });

  test.each([
    ['hmac-hash', 'sha256', 'sha512'],
    ['disposition', 'move', 'replace'],
  ])('two values under %s name both places', async (kind, one, other) => {
    const fixture = await replaced();
    fixture.write('keys.csv', `label,owner,${kind}\nweb-0001,Web team,"${one}"\n`);
    fixture.describe(`keys: keys.csv\n${entries(`keys: [web-0001], ${kind}: "${other}"`)}`);
    expect(await refusal(fixture, 'check')).toContain(
      `keys.csv:2 and migration.yaml:7 give web-0001 different values under ${kind}`,
    );
  });

  test.each([
    [`elsewhere: "${SAID}"`, 'the entry selects no key'],
    ['keys: [web-0001], wave: 1', 'selects by keys already'],
    ['keys: [web-0001], disposition: destory', 'knows no disposition destory'],
    ['keys: [web-0001], disposition: destroy, decided-by: Operations', 'destroy needs decision-reason'],
    ['keys: [web-0001], disposition: leave, decided-by: NAME, decision-reason: old', 'the placeholder "NAME"'],
    ['keys: [web-0001], allow-lost: sing', 'knows no key usage or restriction sing'],
    [`keys: [pay-0001], disposition: destroy, ${JUNK}`, 'has no row in the list of keys'],
  ])('%s is refused', async (entry, message) => {
    const fixture = await replaced();
    fixture.write('keys.csv', 'label\nweb-0001\n');
    fixture.describe(`keys: keys.csv\n${entries(entry)}`);
    expect(await refusal(fixture, 'migrate', '--yes')).toContain(message);
  });

  test('the columns by and reason of a survey justify no disposition', async () => {
    const fixture = await replaced();
    fixture.write('keys.csv', 'label,by,reason,Disposition\nweb-0001,replace-keys,it is not exportable,Destroy\n');
    expect(await refusal(fixture, 'migrate', '--yes')).toContain('destroy needs decided-by');
  });
});

describe('a disposition', () => {
  async function mixed() {
    const fixture = new MigrationFixture();
    await fixture.fill('free-', 3);
    await fixture.fill('bound-', 2, { isExportable: false });
    return fixture;
  }

  test('chooses the fate of each key', async () => {
    const fixture = await mixed();
    fixture.describe(
      entries(
        `keys: [free-0001], disposition: replace, elsewhere: "${SAID}"`,
        `keys: [free-0002], disposition: leave, ${JUNK}`,
        'keys: [bound-0001], disposition: move',
        `keys: [bound-0002], disposition: destroy, ${JUNK}, elsewhere: "${SAID}"`,
      ),
    );
    const { openWork } = await fixture.migrate(4);
    expect(openWork?.find(({ what }) => what === 'decision')?.text).toContain('its disposition is move');
    expect(await fixture.labels('target')).toEqual(['free-0001', 'free-0003']);
    expect(await findings(fixture)).toEqual({
      'free-0001': 'replaced',
      'free-0002': 'left',
      'free-0003': 'same',
      'bound-0001': 'only-here',
      'bound-0002': 'discarded',
    });
    expect(work(await fixture.migrate(4))).toEqual({});
  });

  test('of a wave does not cover a key that joins the wave later', async () => {
    const fixture = await mixed();
    fixture.write('keys.csv', 'label,wave\nfree-0001,1\n');
    fixture.describe(`keys: keys.csv\ninputs: { elsewhere: "${SAID}" }\n${entries('wave: 1, disposition: replace')}`);
    expect(work(await fixture.migrate(0))).toEqual({ replace: 1 });
    fixture.write('keys.csv', 'label,wave\nfree-0001,1\nfree-0002,1\n');
    const asked = await fixture.migrate(4);
    expect([work(asked), asked.edit?.lines]).toEqual([{}, ['  - keys: [free-0002]', '    # disposition: replace']]);
    paste(fixture, asked, (line) => line.replace('# ', ''));
    // The statement was made while this key was to have a copy.
    const replacing = await fixture.migrate(4);
    expect([work(replacing), waits(replacing)]).toEqual([{ replace: 1 }, ['data']]);
    paste(fixture, replacing, withStatement);
    await fixture.migrate(0);
  });

  soakTest('is announced only for the keys that it covers, and move promises no successor', async () => {
    const fixture = await mixed();
    const lines = entries(`wave: 1, disposition: destroy, ${JUNK}`, 'wave: 2, disposition: move');
    fixture.describe(`keys: keys.csv\n${lines}`);
    fixture.write('keys.csv', 'label,wave\nfree-0001,1\nbound-0001,2\n');
    await findings(fixture);
    fixture.write('keys.csv', 'label,wave\nfree-0001,1\nfree-0002,1\nbound-0001,2\n');
    const { stdout, stderr } = await fixture.keyferry('migrate', '--dry-run');
    const screen = (stdout + stderr).replaceAll(/\s+/g, ' ');
    expect(screen).toContain('destroy 1 key free-0001 no copy, and destroyed by retire');
    expect(screen).toContain('no route 1 key bound-0001 its disposition is move, so it gets no successor');
  });

  test('that comes too late deletes nothing, and keeps the old key', async () => {
    const fixture = await mixed();
    const stated = `inputs: { elsewhere: "${SAID}" }\n`;
    fixture.describe(stated);
    await fixture.migrate(0);
    fixture.describe(
      stated + entries('keys: [free-0001], disposition: replace', 'keys: [bound-0001], disposition: move'),
    );
    const late = await fixture.migrate(4);
    expect([work(late), late.check?.counts['other-disposition']]).toEqual([{}, 2]);
    expect(JSON.stringify(late.openWork)).toContain('it has a successor already');
    expect(await fixture.labels('target')).toHaveLength(5);
    fixture.describe(stated);
    await fixture.migrate(0);
  });

  test('takes a key out of a saved plan only if it changes what a stage does', async () => {
    const fixture = await mixed();
    await fixture.json(0, 'migrate', '--out', 'all.plan');
    fixture.describe(entries('keys: [free-0001], disposition: replace'));
    const { stages } = await fixture.migrate(3, 'all.plan', '--dry-run');
    expect(stages.flatMap(({ blocked }) => blocked)).toMatchObject([
      { examples: ['free-0001'], reason: expect.stringContaining('its disposition is replace now') },
    ]);
    fixture.describe(
      entries(
        'keys: [free-0001], disposition: move, allow-lost: sign, hmac-hash: sha256, subject: CN=free',
        `keys: [bound-0001, bound-0002], elsewhere: "${SAID}"`,
      ),
    );
    expect(work(await fixture.migrate(0, 'all.plan'))).toEqual({ move: 3, replace: 2 });
  });

  test('keeps its key out of a single playbook', async () => {
    const fixture = await mixed();
    fixture.write(
      'keys.csv',
      'label,disposition,decided-by,decision-reason\nfree-0001\nfree-0002,leave,Operations,unused\n',
    );
    await fixture.json(0, 'run', 'to-hsm', '--keys', 'keys.csv', '--yes');
    expect(await fixture.labels('target')).toEqual(['free-0001']);
  });
});

describe('the disposition destroy', () => {
  const LIST = 'label,owner\ntmp-0001,nobody\nsign-0001,nobody\nkept-0001,Web team\n';
  const DESTROY = `owner: nobody, disposition: destroy, ${JUNK}`;
  const STATED = `keys: keys.csv\ninputs: { elsewhere: "${SAID}" }\n`;
  const TRUST = 'keys: [sign-0001], trust-statement: "nothing was ever signed, says Operations"';

  const junk = preparedOnce(async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('tmp-', 1);
    await fixture.fill('sign-', 1, { type: 'ec-p256', isExportable: false });
    await fixture.fill('kept-', 1);
    fixture.write('keys.csv', LIST);
    fixture.describe(`keys: keys.csv\n${entries(DESTROY)}`);
    return fixture;
  });

  const signed = preparedOnce(async () => {
    const fixture = await junk();
    fixture.describe(STATED + entries(DESTROY, TRUST));
    expect((await fixture.migrate(0)).next).toBe('keyferry retire --step 1');
    expect((await fixture.retire(0, 1)).next).toBe('keyferry retire --step 2');
    expect((await fixture.retire(0, 2)).next).toMatch(/^keyferry retire --step 3/);
    expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
    await atDay(31, async () => {
      expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
      expect(await fixture.labels('source')).toHaveLength(3);
      await fixture.sign();
    });
    return fixture;
  });

  test('waives only the copy', async () => {
    const fixture = await junk();
    const asked = await fixture.migrate(4);
    expect(waits(asked)).toEqual(['data', 'trust']);
    expect(await findings(fixture)).toMatchObject({ 'tmp-0001': 'unreleased', 'sign-0001': 'unreleased' });
    await fixture.retire(4, 1);
    expect(await fixture.labels('source', 'key.encrypt || key.sign')).toEqual(['sign-0001', 'tmp-0001']);
    paste(fixture, asked, withStatement);
    await fixture.migrate(0);
    expect(await fixture.labels('target')).toEqual(['kept-0001']);
  });

  test('does not release a key that a listed file needs', async () => {
    const fixture = await junk();
    fixture.write('report.enc', Buffer.alloc(32));
    fixture.write('files.csv', `path,key,algorithm,iv\nreport.enc,tmp-0001,aes-cbc-pad,${'0f'.repeat(16)}\n`);
    fixture.describe(`data: files.csv\n${STATED}${entries(DESTROY, TRUST)}`);
    expect(await findings(fixture)).toMatchObject({ 'tmp-0001': 'unreleased' });
  });

  test('destroys its keys after the waiting time and the signatures', async () => {
    const fixture = await signed();
    await atDay(31, () => fixture.retire(0, 3));
    expect([await fixture.labels('source'), await fixture.labels('target')]).toEqual([[], ['kept-0001']]);
    await atDay(31, () => fixture.migrate(0));
  });

  test.each([
    ['is removed', () => STATED + entries(TRUST), LIST],
    ['gets another reason', () => STATED + entries(`${DESTROY} and 2020`, TRUST), LIST],
    ['no longer selects it', () => STATED + entries(DESTROY, TRUST), LIST.replace('tmp-0001,nobody', 'tmp-0001,Web')],
  ])('keeps a key after the signatures if the decision %s', async (_name, lines, list) => {
    const fixture = await signed();
    fixture.describe(lines());
    fixture.write('keys.csv', list);
    await atDay(31, () => fixture.keyferry('retire', '--step', '3', '--yes'));
    expect(await fixture.labels('source')).toContain('tmp-0001');
  });

  test.each([
    ['an entry', `${entries(DESTROY, TRUST, `keys: [kept-001], disposition: leave, ${JUNK}`)}`, 'migration.yaml:10'],
    ['a row', `leave: leave.csv\n${entries(DESTROY, TRUST)}`, 'leave.csv:2'],
  ])('destroys nothing while %s mistypes a key that is to stay', async (_name, lines, place) => {
    const fixture = await signed();
    fixture.describe(STATED + lines);
    fixture.write('leave.csv', 'label,by,reason\nkept-001,Operations,the shop still needs it\n');
    await atDay(31, async () => {
      for (const command of [
        ['retire', '--step', '3', '--yes'],
        ['resume', 'latest'],
      ])
        expect(await refusal(fixture, ...command)).toContain(`${place} (kept-001). The run keeps its remaining keys.`);
      expect(await fixture.labels('source')).toHaveLength(3);
      fixture.describe(STATED + lines.replace('kept-001', 'kept-0001'));
      fixture.write('leave.csv', 'label,by,reason\nkept-0001,Operations,the shop still needs it\n');
      await fixture.keyferry('retire', '--step', '3', '--yes');
    });
    expect(await fixture.labels('source')).toEqual(['kept-0001']);
  });

  test('destroys nothing if a name is mistyped while a process waits for the signatures', async () => {
    const fixture = await junk();
    const describeWith = (label: string) => {
      fixture.write('leave.csv', `label,by,reason\n${label && `${label},Operations,the shop still needs it\n`}`);
      fixture.describe(`${STATED}leave: leave.csv\n${entries(DESTROY, TRUST)}`);
    };
    describeWith('');
    await fixture.migrate(0);
    for (const step of [1, 2]) await fixture.retire(0, step);
    await fixture.retire(4, 3, '--skip-wait');
    const { child, result } = startCli(['resume', 'latest', '--wait'], { cwd: fixture.dir });
    const output = on(child.stderr as Readable, 'data');
    for await (const [text] of output) if (`${text}`.includes('waits for 2 approvals')) break;
    describeWith('kept-001');
    await fixture.sign();
    expect(await result).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/meant to keep a key: .*leave.csv:2 \(kept-001\)/),
    });
    expect(await fixture.labels('source')).toHaveLength(3);
  });

  test('does not cover a key that its owner gets later, and gives no playbook a consent', async () => {
    const fixture = await junk();
    fixture.describe(STATED + entries(DESTROY, TRUST));
    await fixture.migrate(0);
    await fixture.fill('late-', 1);
    fixture.write('keys.csv', `${LIST}late-0001,nobody\n`);
    expect(await findings(fixture)).toMatchObject({ 'late-0001': 'only-here', 'tmp-0001': 'discarded' });
    await fixture.retire(4, 1);
    expect(await fixture.labels('source', 'key.encrypt')).toEqual(['late-0001']);

    const steps = 'each: [{ do: source.delete-key, with: { key: "${{ key }}" } }]';
    const keys = 'keys: { from: source, where: \'key.label == "tmp-0001"\' }';
    fixture.write('own.yaml', `keyferry: 1\nplaybook: own\ndevices: { source: pkcs11 }\n${keys}\n${steps}\n`);
    await fixture.json(3, 'run', 'own.yaml', '--yes');
    expect(await fixture.labels('source')).toContain('tmp-0001');
  });
});

soakTest('each key pair gets its own subject, and a corrected one gets a new CSR', async () => {
  const fixture = new MigrationFixture();
  await fixture.labels('source');
  for (const label of ['web-0001', 'web-0002']) await putPair(fixture, label, newPair());
  const request = (label: string) => readFileSync(join(fixture.dir, 'requests', `${label}.csr`), 'utf8');
  const der = (label: string) => Buffer.from(request(label).replaceAll(/^-.*$/gm, ''), 'base64').toString('latin1');
  const subject = (name: string) =>
    `inputs: { subject: CN=general }\n${entries(`keys: [web-0001], subject: CN=${name}`)}`;
  fixture.describe(subject('shop'));
  await fixture.migrate(4);
  expect([der('web-0001'), der('web-0002')]).toEqual([
    expect.stringContaining('shop'),
    expect.stringContaining('general'),
  ]);
  expect(work(await fixture.migrate(4))).toEqual({});
  fixture.describe(subject('store'));
  expect(work(await fixture.migrate(4))).toEqual({ 'replace-pairs': 1 });
  expect(der('web-0001')).toContain('store');
});

soakTest('the words of allow-lost add up for each key', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'vault'));
  await fixture.fill('pay-', 2);
  const head = `inputs: { elsewhere: "${SAID}" }\n`;
  fixture.describe(head);
  const { check } = await fixture.migrate(4);
  const [one, ...others] = check?.lostUses?.allowLost.split(',') ?? [];
  expect(others).not.toEqual([]);
  const own = [`keys: [pay-0001], allow-lost: "${one}"`, `keys: [pay-0001, pay-0002], allow-lost: "${others.join()}"`];
  fixture.describe(head + entries(...own));
  expect(await findings(fixture)).toEqual({ 'pay-0001': 'same', 'pay-0002': 'lost-use' });
  const asked = await fixture.migrate(4);
  expect(asked.edit?.lines).toEqual(['  - keys: [pay-0002]', `    # allow-lost: "${one}"`]);
  paste(fixture, asked, (line) => line.replace('# ', ''));
  await fixture.migrate(0);
});

test('the statement "unused" starts the waiting time of its keys alone, and ends it when it is removed', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm'));
  await fixture.fill('pay-', 2, { type: 'ec-p256' });
  const head = 'without-switch-off: true\n';
  fixture.describe(head + entries('keys: [pay-0002], unused: "it has stopped, says Treasury"'));
  await fixture.migrate(0, '--allow-plaintext');
  const { edit } = await fixture.retire(4, 2);
  expect(edit?.lines.join('\n')).toMatch(/keys: \[pay-0001\]\n +# unused: confirmed/);
  expect((await fixture.retire(0, 2, '--dry-run')).standing).toMatchObject({ statedUnused: 1, working: 1 });
  fixture.describe(head);
  expect((await fixture.retire(0, 2, '--dry-run')).standing).toMatchObject({ statedUnused: 0, working: 2 });
});

describe('after a rotation by label', () => {
  async function rotate(fixture: MigrationFixture, labels: Readonly<Record<string, string>>) {
    await inHsm(join(fixture.dir, 'simulated/source'), async ({ module, session }) => {
      for (const [from, to] of Object.entries(labels))
        for (const key of await module.findObjects(session, template({ LABEL: from })))
          await module.C_SetAttributeValue(session, key, template({ LABEL: to }));
    });
  }

  test('a key with a copy that somebody has left behind is not retired', async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('pay-', 2);
    await fixture.migrate(0);
    fixture.describe(entries(`keys: [pay-0001], disposition: leave, ${JUNK}`));
    await fixture.migrate(0);
    await rotate(fixture, { 'pay-0001': 'pay-old', 'pay-0002': 'pay-0001' });
    for (const command of [['check'], ['retire', '--step', '1', '--yes']]) await fixture.keyferry(...command);
    expect(await fixture.labels('source', 'key.encrypt')).toContain('pay-old');
  });

  test('the row of a destroyed key does not pass to the former owner of its label', async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('pay-', 2);
    await fixture.migrate(0);
    await rotate(fixture, { 'pay-0001': 'pay-old', 'pay-0002': 'pay-0001' });
    fixture.write('keys.csv', 'label,wave\npay-old,2\npay-0001,1\n');
    fixture.describe(`keys: keys.csv\ninputs: { elsewhere: "${SAID}", allow_lost: name }`);
    for (const step of [1, 2]) await fixture.retire(0, step, '--wave', '1');
    await fixture.retire(4, 3, '--wave', '1', '--skip-wait');
    await fixture.sign();
    await fixture.retire(0, 3, '--wave', '1', '--skip-wait');
    expect(await fixture.labels('source')).toEqual(['pay-old']);
    await fixture.retire(0, 1, '--wave', '2');
  });
});
