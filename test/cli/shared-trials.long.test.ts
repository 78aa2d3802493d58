/** An RSA pair can take a small HSM a minute, so a command generates only those that its keys need, and each once. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';

const INPUTS = 'inputs: { wrapping_bits: 2048 }';

/** The line of a call in the trace, joined with the line of its result. */
interface Call {
  readonly id?: string;
  readonly device?: string;
  readonly call?: string;
  readonly mechanism?: string;
  readonly object?: string;
  readonly publicKey?: string;
  readonly privateKey?: string;
}

async function callsOf(fixture: MigrationFixture, code: number, ...args: readonly string[]): Promise<Call[]> {
  const trace = join(fixture.dir, 'trace.jsonl');
  rmSync(trace, { force: true });
  const said = await fixture.keyferry(...args, '--trace', trace);
  expect(said.code, said.stderr).toBe(code);
  const calls = new Map<string | undefined, Call>();
  for (const line of readFileSync(trace, 'utf8').trim().split('\n')) {
    const part = JSON.parse(line) as Call;
    calls.set(part.id, { ...calls.get(part.id), ...part });
  }
  return [...calls.values()];
}

const rsaPairsIn = (calls: readonly Call[]): readonly Call[] =>
  calls.filter(({ call, mechanism }) => call === 'C_GenerateKeyPair' && mechanism?.includes('RSA'));

const devicesOf = (calls: readonly Call[]) => calls.map(({ device }) => device).sort();

const storesKey = (call: Call): boolean =>
  call.call !== 'findObjects' && /emplate".*"CKA_TOKEN":true/.test(JSON.stringify(call));

async function generateSigner(fixture: MigrationFixture, label: string, EXTRACTABLE: boolean): Promise<void> {
  const name = { TOKEN: true, LABEL: label, ID: label };
  await onToken(fixture, 'source', ({ module, session }) =>
    module.C_GenerateKeyPair(
      session,
      { type: CKM.RSA_PKCS_KEY_PAIR_GEN },
      template({ ...name, VERIFY: true, MODULUS_BITS: 2048, PUBLIC_EXPONENT: Uint8Array.of(1, 0, 1) }),
      template({
        ...name,
        SIGN: true,
        SIGN_RECOVER: false,
        DECRYPT: false,
        UNWRAP: false,
        SENSITIVE: true,
        EXTRACTABLE,
      }),
    ),
  );
}

test('the survey, the escrow and the move share their pairs, which end before a run stores a key', async () => {
  const fixture = new MigrationFixture(['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''));
  await generateSigner(fixture, 'web', true);
  // This input makes the trial of the move differ from that of the survey.
  fixture.describe('escrow: spare\ninputs: { wrapping_bits: 2048, extractable: "false" }');
  const calls = await callsOf(fixture, 0, 'migrate', '--yes');
  const ofTrials = rsaPairsIn(calls).filter((call) => !storesKey(call));
  expect(devicesOf(ofTrials)).toEqual(['source', 'spare', 'target']);
  for (const { device, publicKey, privateKey } of ofTrials) {
    const own = calls.filter((call) => call.device === device);
    const destroyed = own.slice(0, own.findIndex(storesKey)).filter(({ call }) => call === 'C_DestroyObject');
    expect(destroyed.map(({ object }) => object)).toEqual(expect.arrayContaining([publicKey, privateKey]));
  }
});

test('a wave tries only its own keys, and a mistake in the list stops the command before any trial', async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'orders');
  await generateSecret(fixture, 'archive', { attributes: { EXTRACTABLE: false } });
  await generateSigner(fixture, 'web', true);
  await generateSigner(fixture, 'edge', false);
  const list = 'label,wave\narchive,1\norders,2\nweb,3\nedge,3\n';
  fixture.write('keys.csv', list);
  fixture.describe(`keys: keys.csv\n${INPUTS}`);
  const pairsOf = async (code: number, ...args: readonly string[]) =>
    devicesOf(rsaPairsIn(await callsOf(fixture, code, ...args)));
  expect(await pairsOf(0, 'migrate', '--dry-run', '--wave', '1')).toEqual([]);
  expect(await pairsOf(0, 'migrate', '--dry-run', '--wave', '2')).toEqual(['target']);

  fixture.write('keys.csv', `${list}orders,3\n`);
  expect(await pairsOf(2, 'migrate', '--dry-run')).toEqual([]);

  // No trial has shown that an RSA key can move, so the check after another wave must not rely on that.
  fixture.write('keys.csv', 'label,wave\norders,2\nweb,3\n');
  await fixture.migrate(0, '--wave', '2');
  expect(await pairsOf(5, 'check')).toEqual(['source', 'target']);
});
