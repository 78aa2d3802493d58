/** Tests `check` on simulated devices: decisions, mistakes of the operator, failing reads, and the stored result. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { errorOf } from '../support/canary-refusals.ts';
import { backUpHsm, PlaybookSite } from '../support/playbook-site.ts';
import { aSiteWithKeys, changeKey, generateKey } from '../support/site-changes.ts';

/** Returns the exit code, and the finding for each label. */
async function check(site: PlaybookSite, ...args: string[]): Promise<[number | null, Record<string, string>]> {
  const { code, stdout } = await site.keyferry('check', ...args, '--json', '--items');
  const items: { label: string; finding: string; decision: unknown }[] = JSON.parse(stdout).items;
  return [code, Object.fromEntries(items.map((item) => [item.label, item.decision ? 'left' : item.finding]))];
}

const BOTH = ['source', 'target'] as const;
const textOf = ({ dir }: PlaybookSite, name: string): string => readFileSync(join(dir, name), 'utf8');

/** Another state directory has moved `a`, and `b` is only on the source. */
async function halfMoved(): Promise<PlaybookSite> {
  const site = await aSiteWithKeys(['a', 'b']);
  await site.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', 'prefix=a', '--home', 'elsewhere');
  return site;
}

describe('--leave', () => {
  const LEAVING = [...BOTH, '--leave', 'leave.csv'];

  test('is remembered by the next check, but not for a key that was replaced since', async () => {
    const site = await halfMoved();
    expect(await check(site, ...BOTH)).toEqual([5, { a: 'same', b: 'only-here' }]);
    site.write('leave.csv', 'label,by,reason\nb,Olga Berg,only a test key\nc,Olga Berg,a typo\n');
    const { code, stdout, stderr } = await site.keyferry('check', ...LEAVING);
    expect([code, stdout, stderr]).toEqual([
      0,
      expect.stringContaining('source can go'),
      expect.stringContaining('leave.csv:3 (c)'),
    ]);
    expect(await check(site, ...BOTH)).toEqual([0, { a: 'same', b: 'left' }]);
    await changeKey(site, 'source', 'b', 'delete-key');
    await generateKey(site, 'source', 'b');
    expect(await check(site, ...BOTH)).toEqual([5, { a: 'same', b: 'only-here' }]);
  });

  test('takes a decision back if the new list lacks it', async () => {
    const site = await halfMoved();
    site.write('leave.csv', 'Objects that stay\r\nID;Decided by;Why\r\n0x62;Olga Berg;"old; unused"\r\n');
    expect(await check(site, ...LEAVING)).toEqual([0, { a: 'same', b: 'left' }]);
    site.write('leave.csv', 'label,by,reason\n');
    expect(await check(site, ...LEAVING)).toEqual([5, { a: 'same', b: 'only-here' }]);
  });

  test.each(['b,NAME,only a test key', 'b,Olga Berg,TODO', 'b,Olga Berg,', 'b,<who>,...'])(
    'refuses the row %s, and records nothing',
    async (row) => {
      const site = await aSiteWithKeys([]);
      site.write('leave.csv', `label,by,reason\n${row}\n`);
      const { code, stderr } = await site.keyferry('check', ...LEAVING);
      expect([code, stderr]).toEqual([2, expect.stringMatching(/leave\.csv:2:\d+.*is no decision/)]);
      expect(existsSync(join(site.dir, '.keyferry/ledger'))).toBe(false);
    },
  );
});

test('a mistyped name gets a hint, and one device under one or two names is refused', async () => {
  const site = await aSiteWithKeys(['a']);
  site.write(
    site.devices,
    `${textOf(site, site.devices)}  alias: { adapter: pkcs11, driver: simulated, state: simulated/source }\n`,
  );
  const typo = await site.keyferry('check', 'source', 'traget', '--json');
  expect([typo.code, errorOf(typo)]).toMatchObject([2, { code: 'device-unknown', hint: 'Did you mean target?' }]);
  for (const others of [['source'], ['alias'], ['target', 'source']]) {
    const same = await site.keyferry('check', 'source', ...others, '--json');
    expect([same.code, errorOf(same).message]).toEqual([2, expect.stringContaining('are the same device')]);
  }
  expect(existsSync(join(site.dir, '.keyferry/ledger'))).toBe(false);
});

test.each([
  ['source', 'C_Encrypt'],
  ['target', 'C_Encrypt'],
  ['target', 'C_GetAttributeValue'],
])('nothing is cleared or recorded if %s fails in %s', async (device, call) => {
  const site = await aSiteWithKeys(['a']);
  await site.json('run', 'hsm-to-hsm.yaml', '--yes');
  const faults = `$&\n    faults: [{ call: ${call}, kind: full, probability: 1 }]`;
  site.write(site.devices, textOf(site, site.devices).replace(`state: simulated/${device}`, faults));
  const { code, stdout, stderr } = await site.keyferry('check', ...BOTH, '--json', '--items');
  // A read of attributes that keeps failing means that the device is busy, whatever the error is.
  const expected = call === 'C_GetAttributeValue' ? 7 : 1;
  expect([code, stdout, stderr]).toEqual([expected, '', expect.stringContaining('CKR_DEVICE_MEMORY')]);
  expect(await site.json('overview')).not.toMatchObject({
    knowledge: expect.arrayContaining([expect.stringContaining('The check of')]),
  });
});

test('a key that the new device stays too busy to use could not be read', async () => {
  const site = await halfMoved();
  const faults = '$&\n    faults: [{ call: C_Encrypt, kind: busy, probability: 1 }]';
  site.write(site.devices, textOf(site, site.devices).replace('state: simulated/target', faults));
  expect(await check(site, ...BOTH)).toMatchObject([5, { a: 'unreadable' }]);
});

test.each(['another copy', 'a tried backup'])('a key whose material KMS has clears only with %s', async (way) => {
  const site = new PlaybookSite();
  await backUpHsm(site);
  const quotas = '{ GetParametersForImport: 100, CreateKey: 100, ImportKeyMaterial: 100 }';
  const account = `  account: { adapter: kms, driver: simulated, state: state/account, quotas: ${quotas} }\n`;
  site.write(site.devices, textOf(site, site.devices) + account);
  site.write('to-kms.yaml', textOf(site, 'cloudhsm-to-kms.yaml').replace('cluster: cloudhsm', 'cluster: pkcs11'));
  await site.json('run', 'to-kms.yaml', '--yes', '--device', 'cluster=source');
  const all = (finding: string) => ({ 'payments-0001': finding, 'payments-0002': finding });
  expect(await check(site, 'source', 'account')).toEqual([5, all('service-need')]);
  if (way === 'another copy') await site.json('run', 'hsm-to-hsm.yaml', '--yes');
  else await site.json('run', 'hsm-backup-trial.yaml', '--yes', '-i', 'name=spare');
  expect(await check(site, 'source', 'account')).toEqual([0, all('same')]);
});

describe('the stored result', () => {
  test('is shown by overview, which clears no device itself', async () => {
    const site = await halfMoved();
    await check(site, ...BOTH);
    expect(await site.json('overview')).toMatchObject({
      total: 2,
      counts: { moved: 1, toDo: 1 },
      knowledge: expect.arrayContaining([expect.stringContaining('found 1 of 2 objects for which source was needed')]),
    });
    await site.json('run', 'hsm-to-hsm.yaml', '--yes');
    expect((await check(site, ...BOTH))[0]).toBe(0);
    const { stdout } = await site.keyferry('overview');
    expect(stdout).toMatch(/found no object for which source was needed\.\nOnly a check says whether source can go/);
  });

  test.each([
    ['cut off', (text: string) => text.slice(0, -20), /is damaged/],
    ['not JSON', () => 'something else\n', /is damaged/],
    ['from a newer release', (text: string) => text.replace('"format":1', '"format":2'), /newer version/],
  ])('is named if it is %s, and the next check does not rely on it', async (_how, change, says) => {
    const site = await halfMoved();
    await check(site, ...BOTH);
    const file = `.keyferry/ledger/${readdirSync(join(site.dir, '.keyferry/ledger'))[0]}`;
    site.write(file, change(textOf(site, file)));
    const { code, stdout } = await site.keyferry('overview');
    expect([code, stdout]).toEqual([0, expect.stringMatching(says)]);
    expect(stdout).not.toContain('The check of');
    expect(await check(site, ...BOTH)).toEqual([5, { a: 'same', b: 'only-here' }]);
    expect((await site.keyferry('overview')).stdout).not.toMatch(says);
  });
});

describe('a check with swapped names', () => {
  const SWAPPED = ['target', 'source'] as const;

  test('adds nothing to the total if a run has shown the direction', async () => {
    const site = await aSiteWithKeys(['a', 'b']);
    await site.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', 'prefix=a');
    expect(await check(site, ...SWAPPED)).toEqual([0, { a: 'same' }]);
    expect(await site.json('overview')).toMatchObject({ total: 2, counts: { moved: 1 } });
  });

  test('is replaced by the next check in the other direction', async () => {
    const site = await halfMoved();
    await check(site, ...SWAPPED);
    await check(site, ...BOTH);
    expect(await site.json('overview')).toMatchObject({ total: 2, counts: { moved: 1 } });
  });
});
