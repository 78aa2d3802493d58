/** Tests `check` on simulated devices: decisions, mistakes of the operator, failing reads, and the stored result. */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { aFixtureWithKeys, changeKey, generateKey } from '../support/engine/fixture-changes.ts';
import { backUpHsm, PlaybookFixture } from '../support/playbooks/playbook-fixture.ts';
import { errorOf } from '../support/secrets/canary-refusals.ts';

/** Returns the exit code, and the finding for each label. */
async function check(fixture: PlaybookFixture, ...args: string[]): Promise<[number | null, Record<string, string>]> {
  const { code, stdout } = await fixture.keyferry('check', ...args, '--json', '--items');
  const items: { label: string; finding: string; decision: unknown }[] = JSON.parse(stdout).items;
  return [code, Object.fromEntries(items.map((item) => [item.label, item.decision ? 'left' : item.finding]))];
}

const BOTH = ['source', 'target'] as const;
const textOf = ({ dir }: PlaybookFixture, name: string): string => readFileSync(join(dir, name), 'utf8');

/** Another state directory has moved `a`, and `b` is only on the source. */
async function halfMoved(): Promise<PlaybookFixture> {
  const fixture = await aFixtureWithKeys(['a', 'b']);
  await fixture.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', 'prefix=a', '--home', 'elsewhere');
  return fixture;
}

describe('--leave', () => {
  const LEAVING = [...BOTH, '--leave', 'leave.csv'];

  test('is remembered by the next check, but not for a key that was replaced since', async () => {
    const fixture = await halfMoved();
    expect(await check(fixture, ...BOTH)).toEqual([5, { a: 'same', b: 'only-here' }]);
    fixture.write('leave.csv', 'label,by,reason\nb,Payments team,only a test key\nc,Payments team,a typo\n');
    const { code, stdout } = await fixture.keyferry('check', ...LEAVING);
    expect([code, stdout]).toEqual([0, expect.stringMatching(/source can go.*leave.csv:3 \(c\)/s)]);
    expect(await check(fixture, ...BOTH)).toEqual([0, { a: 'same', b: 'left' }]);
    await changeKey(fixture, 'source', 'b', 'delete-key');
    await generateKey(fixture, 'source', 'b');
    expect(await check(fixture, ...BOTH)).toEqual([5, { a: 'same', b: 'only-here' }]);
  });

  test('takes a decision back if the new list lacks it', async () => {
    const fixture = await halfMoved();
    fixture.write('leave.csv', 'Objects that stay\r\nID;Decided by;Why\r\n0x62;Payments team;"old; unused"\r\n');
    expect(await check(fixture, ...LEAVING)).toEqual([0, { a: 'same', b: 'left' }]);
    fixture.write('leave.csv', 'label,by,reason\n');
    expect(await check(fixture, ...LEAVING)).toEqual([5, { a: 'same', b: 'only-here' }]);
  });

  test.each(['b,NAME,only a test key', 'b,Payments team,TODO', 'b,Payments team,', 'b,<who>,...'])(
    'refuses the row %s, and records nothing',
    async (row) => {
      const fixture = await aFixtureWithKeys([]);
      fixture.write('leave.csv', `label,by,reason\n${row}\n`);
      const { code, stderr } = await fixture.keyferry('check', ...LEAVING);
      expect([code, stderr]).toEqual([2, expect.stringMatching(/leave\.csv:2:\d+.*is no decision/)]);
      expect(existsSync(join(fixture.dir, '.keyferry/ledger'))).toBe(false);
    },
  );
});

test('a mistyped name gets a hint, and one device under one or two names is refused', async () => {
  const fixture = await aFixtureWithKeys(['a']);
  fixture.write(
    fixture.devices,
    `${textOf(fixture, fixture.devices)}  alias: { adapter: pkcs11, driver: simulated, state: simulated/source }\n`,
  );
  const typo = await fixture.keyferry('check', 'source', 'traget', '--json');
  expect([typo.code, errorOf(typo)]).toMatchObject([2, { code: 'device-unknown', hint: 'Did you mean target?' }]);
  for (const others of [['source'], ['alias'], ['target', 'source']]) {
    const same = await fixture.keyferry('check', 'source', ...others, '--json');
    expect([same.code, errorOf(same).message]).toEqual([2, expect.stringContaining('are the same device')]);
  }
  expect(existsSync(join(fixture.dir, '.keyferry/ledger'))).toBe(false);
});

/** If only one of these calls fails, keys are compared with the other. */
const CIPHER_CALLS = 'C_Encrypt and C_Decrypt';

function faultsIn(calls: string, kind: string): string {
  const faults = calls.split(' and ').map((call) => ({ call, kind, probability: 1 }));
  return `$&\n    faults: ${JSON.stringify(faults)}`;
}

test.each([
  ['source', CIPHER_CALLS],
  ['target', CIPHER_CALLS],
  ['target', 'C_GetAttributeValue'],
])('nothing is cleared or recorded if %s fails in %s', async (device, call) => {
  const fixture = await aFixtureWithKeys(['a']);
  await fixture.json('run', 'hsm-to-hsm.yaml', '--yes');
  const faults = faultsIn(call, 'full');
  fixture.write(fixture.devices, textOf(fixture, fixture.devices).replace(`state: simulated/${device}`, faults));
  const { code, stdout, stderr } = await fixture.keyferry('check', ...BOTH, '--json', '--items');
  // A read of attributes that keeps failing means that the device is busy, whatever the error is.
  const expected = call === 'C_GetAttributeValue' ? 7 : 1;
  expect([code, stdout, stderr]).toEqual([expected, '', expect.stringContaining('CKR_DEVICE_MEMORY')]);
  expect(await fixture.json('overview')).not.toMatchObject({
    knowledge: expect.arrayContaining([expect.stringContaining('The check of')]),
  });
});

test('a key that the new device stays too busy to use could not be read', async () => {
  const fixture = await halfMoved();
  const faults = faultsIn(CIPHER_CALLS, 'busy');
  fixture.write(fixture.devices, textOf(fixture, fixture.devices).replace('state: simulated/target', faults));
  expect(await check(fixture, ...BOTH)).toMatchObject([5, { a: 'unreadable' }]);
});

test.each(['another copy', 'a tried backup'])('a key whose material KMS has clears only with %s', async (way) => {
  const fixture = new PlaybookFixture();
  await backUpHsm(fixture);
  const quotas = '{ GetParametersForImport: 100, CreateKey: 100, ImportKeyMaterial: 100 }';
  const account = `  account: { adapter: kms, driver: simulated, state: state/account, quotas: ${quotas} }\n`;
  fixture.write(fixture.devices, textOf(fixture, fixture.devices) + account);
  fixture.write('to-kms.yaml', textOf(fixture, 'cloudhsm-to-kms.yaml').replace('cluster: cloudhsm', 'cluster: pkcs11'));
  await fixture.json('run', 'to-kms.yaml', '--yes', '--device', 'cluster=source');
  const all = (finding: string) => ({ 'payments-0001': finding, 'payments-0002': finding });
  expect(await check(fixture, 'source', 'account')).toEqual([5, all('service-need')]);
  if (way === 'another copy') await fixture.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', 'extractable=true');
  else await fixture.json('run', 'hsm-backup-trial.yaml', '--yes', '-i', 'name=spare');
  // No application can use a backup, so it does not make up for the uses that KMS lacks.
  const consent = way === 'another copy' ? [] : ['-i', 'allow_lost=sign,verify,wrap,unwrap'];
  expect(await check(fixture, 'source', 'account', ...consent)).toEqual([0, all('same')]);
  if (way === 'another copy') return;
  // The recorded trial counts only for a key whose file is still there, and unchanged.
  const fileOf = (label: string): string =>
    `backup/${readdirSync(join(fixture.dir, 'backup')).find((name) => name.startsWith(label))}`;
  rmSync(join(fixture.dir, fileOf('payments-0001')));
  expect(await check(fixture, 'source', 'account', ...consent)).toEqual([
    5,
    { 'payments-0001': 'service-need', 'payments-0002': 'same' },
  ]);
  fixture.write(fileOf('payments-0002'), 'damaged');
  expect(await check(fixture, 'source', 'account', ...consent)).toEqual([5, all('service-need')]);
});

describe('the stored result', () => {
  test('is shown by overview, which clears no device itself', async () => {
    const fixture = await halfMoved();
    await check(fixture, ...BOTH);
    expect(await fixture.json('overview')).toMatchObject({
      total: 2,
      counts: { moved: 1, toDo: 1 },
      knowledge: expect.arrayContaining([expect.stringContaining('found 1 of 2 objects for which source was needed')]),
    });
    await fixture.json('run', 'hsm-to-hsm.yaml', '--yes');
    expect((await check(fixture, ...BOTH))[0]).toBe(0);
    const { stdout } = await fixture.keyferry('overview');
    expect(stdout).toMatch(/found no object for which source was needed\.\nOnly a check says whether source can go/);
  });

  test.each([
    ['cut off', (text: string) => text.slice(0, -20), /is damaged/],
    ['not JSON', () => 'something else\n', /is damaged/],
  ])('is named if it is %s, and the next check does not rely on it', async (_how, change, says) => {
    const fixture = await halfMoved();
    await check(fixture, ...BOTH);
    const file = `.keyferry/ledger/${readdirSync(join(fixture.dir, '.keyferry/ledger'))[0]}`;
    fixture.write(file, change(textOf(fixture, file)));
    const { code, stdout } = await fixture.keyferry('overview');
    expect([code, stdout]).toEqual([0, expect.stringMatching(says)]);
    expect(stdout).not.toContain('The check of');
    expect(await check(fixture, ...BOTH)).toEqual([5, { a: 'same', b: 'only-here' }]);
    expect((await fixture.keyferry('overview')).stdout).not.toMatch(says);
  });
});

describe('a check with swapped names', () => {
  const SWAPPED = ['target', 'source'] as const;

  test('adds nothing to the total if a run has shown the direction', async () => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    await fixture.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', 'prefix=a');
    expect(await check(fixture, ...SWAPPED)).toEqual([0, { a: 'same' }]);
    expect(await fixture.json('overview')).toMatchObject({ total: 2, counts: { moved: 1 } });
  });

  test('is replaced by the next check in the other direction', async () => {
    const fixture = await halfMoved();
    await check(fixture, ...SWAPPED);
    await check(fixture, ...BOTH);
    expect(await fixture.json('overview')).toMatchObject({ total: 2, counts: { moved: 1 } });
  });
});
