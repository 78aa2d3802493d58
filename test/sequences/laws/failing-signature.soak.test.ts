/** A key whose signature fails for ever with an unknown error code holds up no other key. */
import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, simulated, trusting } from '../../support/migration/migration-fixture.ts';
import { onToken } from '../../support/pkcs11/application-keys.ts';
import { template } from '../../support/pkcs11/cryptoki-templates.ts';
import { everyNth } from '../../support/runner/sizes.ts';
import { skipPauses, watchCalls } from './call-kinds.ts';

const KEY = 'web-0001';
const CODE = 'CKR_0x80000077';
const INPUTS = 'inputs: { wrapping_bits: 2048, allow_changed: issuer, elsewhere: "nothing, says Operations" }';

const device = (name: string): string => simulated(name, 'pkcs11', `, token: ${name}, crypto-workers: 0`);

async function twoKeys(more = '', isExportable = true): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(device('source') + device('target') + more);
  await fixture.fill('data-', 1);
  await fixture.fill('web-', 1, { type: 'ec-p256', isExportable });
  fixture.describe(isExportable ? INPUTS : `${INPUTS}\n${trusting(KEY)}`);
  return fixture;
}

/** Returns a function that ends the failures. */
async function failSignatures(name: string): Promise<() => void> {
  const calls = await watchCalls();
  skipPauses();
  calls.refusal = { kind: `${name} C_Sign ECDSA_SHA256`, code: 0x8000_0077 };
  return () => {
    calls.refusal = null;
  };
}

function leave(fixture: MigrationFixture, label: string): void {
  fixture.write('leave.csv', `label,by,reason\n${label},Security office,it no longer signs\n`);
  appendFileSync(join(fixture.dir, 'migration.yaml'), '\nleave: leave.csv\n');
}

const rename = (fixture: MigrationFixture, name: string): Promise<void> =>
  onToken(fixture, name, async ({ module, session }) => {
    for (const handle of await module.findObjects(session, template({ LABEL: KEY })))
      await module.C_SetAttributeValue(session, handle, template({ LABEL: 'renamed' }));
  });

const DEVICES = ['source', 'target'];
const ROWS = [true, false].flatMap((isExportable) =>
  DEVICES.flatMap((failing) => [...DEVICES, 'none'].map((renamed) => ({ isExportable, failing, renamed }))),
);

test.each(everyNth(3, ROWS))(
  'the other keys move and retire: exportable $isExportable, fails on $failing, renamed on $renamed',
  async ({ isExportable, failing, renamed }) => {
    const fixture = await twoKeys('', isExportable);
    await fixture.migrate(isExportable ? 0 : 4);
    if (renamed !== 'none') await rename(fixture, renamed);
    const arrived = await fixture.labels('target');
    await fixture.fill('late-', 1);
    await failSignatures(failing);

    await fixture.json(0, 'survey', 'source', '--to', 'target');
    const { code, stdout, stderr } = await fixture.keyferry('migrate', '--yes');
    // A renamed key that cannot sign cannot prove which key it is. That blocks it, and the next task names the failure.
    const isInDoubt = renamed === 'source' && failing === 'source';
    const blocked = `blocked +1 key ${isInDoubt ? '.*cannot prove that[^]*' : '.*'}${CODE}`;
    if (isExportable) expect([code, stdout], stderr).toEqual([3, expect.stringMatching(blocked)]);
    // Scripts of earlier releases repeat the command after exit code 7, which a failing successor can still cause.
    else expect([3, 4, 7], stderr).toContain(code);
    await fixture.json(5, 'check');

    leave(fixture, renamed === 'source' ? 'renamed' : KEY);
    await fixture.migrate(0);
    expect(await fixture.labels('target')).toEqual([...arrived, 'late-0001'].sort());
    await fixture.retire(0, 1);
    expect(await fixture.labels('source', 'key.encrypt')).toEqual([]);
    expect(await fixture.labels('source', 'key.class == "private" && key.sign')).toHaveLength(1);
  },
);

test.each(everyNth(2, [...DEVICES, 'spare']))(
  'with escrow, each device gets one copy when %s signs again',
  async (failing) => {
    const fixture = await twoKeys(device('spare'));
    fixture.describe(`escrow: spare\n${INPUTS}`);
    const mend = await failSignatures(failing);
    await fixture.keyferry('migrate', '--yes');
    await fixture.migrate(3);
    await fixture.json(5, 'check');
    mend();
    await fixture.migrate(0);
    for (const name of ['target', 'spare']) expect(await fixture.labels(name)).toEqual(['data-0001', KEY]);
  },
);

test('a plan file moves its other keys, and nobody is told to replace the key that has a copy', async () => {
  const fixture = await twoKeys();
  await fixture.migrate(0);
  await fixture.fill('late-', 1);
  await fixture.json(0, 'migrate', '--out', 'late.plan');
  await failSignatures('source');
  const { code, stdout } = await fixture.keyferry('migrate', 'late.plan', '--yes');
  expect([code, stdout]).toEqual([4, expect.stringContaining(CODE)]);
  expect(stdout).not.toContain('issued again');
  expect(await fixture.labels('target')).toEqual(['data-0001', 'late-0001', KEY]);
});

test('a handover packs all keys, and the receipt clears the key only when it signs again', async () => {
  const fixture = await twoKeys(
    '  parcel: { adapter: parcel, driver: folder, path: stick, signing-key: admin1.key, signed-by: [admin1.pem] }\n',
  );
  mkdirSync(join(fixture.dir, 'stick'));
  const run = (playbook: string, ...inputs: readonly string[]) =>
    fixture.keyferry('run', `handover-${playbook}`, '--yes', ...inputs.flatMap((input) => ['-i', input]));
  const [fingerprint] = /(\w{4}-){7}\w{4}/.exec((await run('1-open', 'name=move', 'folder=stick')).stderr) ?? [];
  const mend = await failSignatures('source');
  const { code, stdout } = await run('2-pack', `fingerprint=${fingerprint}`);
  expect([code, stdout]).toEqual([0, expect.stringMatching(/may get a wrong public key.*2 packed/s)]);
  expect(await run('3-unpack', 'name=move')).toMatchObject({ code: 0 });
  await run('5-accept');
  await fixture.json(5, 'check', 'source', 'parcel');
  mend();
  await run('5-accept');
  await fixture.json(0, 'check', 'source', 'parcel');
});
