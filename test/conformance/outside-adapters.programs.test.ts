/** Tests the conformance suite itself through `keyferry/testing`: each faulty adapter must fail the right case. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { fingerprintOf, PROBE_MESSAGE } from '../../src/primitives/keys/fingerprint.ts';
import { conformanceCases } from '../../src/testing/index.ts';
import { AES, knownFingerprint } from '../../src/testing/samples.ts';
import { type Fault, toyAdapter, Vault } from './toy-vault.ts';

type Names = Record<'passed' | 'skipped' | 'failed', string[]>;

/** Starts all cases together, as some runners do. */
async function resultsOf(vault: Vault, pin = '1234'): Promise<Names> {
  const names: Names = { passed: [], skipped: [], failed: [] };
  const cases = conformanceCases({ adapter: toyAdapter(vault), secrets: { pin } });
  await Promise.all(
    cases.map(({ name, run }) =>
      run().then(
        (result) => names[result.status].push(result.status === 'skipped' ? `${name} (${result.reason})` : name),
        () => names.failed.push(name),
      ),
    ),
  );
  return names;
}

const containing = (...parts: readonly string[]): unknown[] => parts.map((part) => expect.stringContaining(part));

describe('the conformance suite', () => {
  it('passes a small target-only adapter, says why cases do not apply, and leaves it empty', async () => {
    const vault = new Vault();
    const { passed, skipped, failed } = await resultsOf(vault);
    expect(failed).toEqual([]);
    expect(passed).toEqual(
      expect.arrayContaining(
        containing('AES keys arrive', 'lost reply', 'already there', 'duplicate', 'nothing behind'),
      ),
    );
    expect(skipped).toEqual(
      expect.arrayContaining(containing('the vault takes only AES keys', 'no action generate-key')),
    );
    expect(vault.keys.size).toBe(0);
  });

  it.each<[Fault, string[]]>([
    ['blind preview', ['preview calls an arrived key a duplicate']],
    ['blind expect', ['expect says that an arrived key is already there']],
    ['never finds a lost reply', ['reconcile finds the key of a lost reply']],
    ['changes the material', ['fingerprints of their material', 'already there', 'a duplicate']],
    ['throws plain errors', ['refused with a KeyferryError']],
    ['marks every key', ['finds a key by its mark']],
  ])('fails an adapter with the fault "%s"', async (fault, cases) => {
    const vault = new Vault(fault);
    expect((await resultsOf(vault)).failed).toEqual(containing(...cases));
    expect(vault.keys.size).toBe(0);
  });

  it.each<Fault>(['leaves a helper key', 'deletes nothing'])('notices an adapter that %s', async (fault) => {
    expect((await resultsOf(new Vault(fault))).failed).toContain('leaves nothing behind');
  });

  it.each([undefined, 'marks every key'] as const)('neither uses nor deletes other keys (fault: %s)', async (fault) => {
    const vault = new Vault(fault);
    const theirs = [
      vault.store('01', 'payments', randomBytes(32)),
      vault.store('02', 'keyferry-test 0', randomBytes(32)),
    ];
    const { skipped } = await resultsOf(vault);
    expect(skipped.filter((name) => name.includes('other keys'))).toEqual(containing('a duplicate', 'arrived twice'));
    expect(vault.refs()).toEqual(theirs);
    expect(vault.used).not.toContain('payments');
  });

  it('tries a wrong PIN once, and fails every case', async () => {
    const vault = new Vault();
    expect(await resultsOf(vault, 'wrong')).toMatchObject({ passed: [], skipped: [] });
    expect(vault.logins).toBe(1);
  });

  it('checks the driver and the settings like a devices file', () => {
    const adapter = toyAdapter(new Vault());
    expect(() => conformanceCases({ adapter, driver: 'usb' })).toThrow('must be one of: memory');
    expect(() => conformanceCases({ adapter, settings: { seriel: 'x' }, secrets: { pin: '1' } })).toThrow('seriel');
    expect(() => conformanceCases({ adapter })).toThrow('pin');
  });

  it('computes the CMAC of an AES key as OpenSSL does', () => {
    const [key, salt] = [randomBytes(32), randomBytes(16)];
    const args = ['mac', '-cipher', 'AES-256-CBC', '-macopt', `hexkey:${key.toString('hex')}`, '-binary', 'CMAC'];
    const mac = execFileSync('openssl', args, { input: PROBE_MESSAGE });
    expect(knownFingerprint(AES.facts, key, salt, 'mac')).toEqual(fingerprintOf('mac', salt, mac));
  });
});
