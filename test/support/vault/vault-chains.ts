/** Plays the life of certificate chains in Vault. The simulated and the real server must give the same results. */
import { X509Certificate } from 'node:crypto';
import { expect } from 'vitest';
import type { KeystoreFolder } from '../files/keystore-files.ts';
import type { PlaybookFixture } from '../playbooks/playbook-fixture.ts';

export interface ChainContext {
  readonly fixture: PlaybookFixture;
  readonly files: KeystoreFolder;
  /** The settings of one mount in the devices file. */
  readonly mount: Readonly<Record<'asTarget' | 'asSource', string>>;
  /** A simulated copy proves nothing for a real key, so each kind of Vault shows the findings of one direction. */
  readonly isSimulated: boolean;
  /** Returns the chain of a version, without keyferry. */
  chainOf(name: string, version: number): Promise<string>;
}

const subjectsIn = (pem: string): string[] =>
  (pem.match(/-----BEGIN.*?END CERTIFICATE-----/gs) ?? []).map((block) => new X509Certificate(block).subject);

/** `files` has the keys and certificates of `writeCertifiedKeys`. */
export async function playChains({ fixture, files, mount, isSimulated, chainOf }: ChainContext): Promise<void> {
  const use = (source: string, target: string): void =>
    fixture.write('devices.yaml', `devices:\n  source: { ${source} }\n  target: { ${target} }\n`);
  const fromFile = (name: string, ...parts: string[]): void => {
    fixture.write(`${name}.pem`, parts.map((part) => files.read(part)).join(''));
    use(`adapter: keystore, driver: file, path: ${name}.pem`, mount.asTarget);
  };
  const run = (...args: string[]) => fixture.keyferry('run', '--yes', '--allow-plaintext', ...args);
  const findings = async (): Promise<string[]> => {
    // A key from a file may also derive, which no transit key does. A transit key has a separate HMAC key.
    const options = ['--json', '--items', '-i', 'allow_lost=derive,hmac'];
    const { items } = JSON.parse((await fixture.keyferry('check', 'source', 'target', ...options)).stdout);
    return (items as { label: string; finding: string }[]).flatMap(({ label, finding }) =>
      label.startsWith('chained') ? finding : [],
    );
  };
  const into = (finding: string): string[] => [isSimulated ? 'simulated' : finding];
  const outOf = (finding: string): string[] => [isSimulated ? finding : 'simulated'];
  const extensions = files.write('leaf.cnf', 'basicConstraints=critical,CA:false\n');
  files.openssl('pkey -in ec.pem -pubout -out ec.pub');
  for (const name of ['leaf', 'renewed'])
    files.openssl(
      `x509 -new -force_pubkey ec.pub -subj /CN=${name} -CA ca.crt -CAkey ca.pem -extfile ${extensions} -out ${name}.crt`,
    );

  fromFile('authority', 'ca.pem', 'ca.crt');
  expect(await run('to-vault')).toMatchObject({ code: 3, stdout: expect.stringContaining('is no CA certificate') });

  fromFile('chained', 'ec.pem', 'leaf.crt', 'ca.crt');
  expect((await run('to-vault', '-i', 'exportable=true', '-i', 'without_certificates=true')).code).toBe(0);
  expect(await findings()).toEqual(into('lost-certificate'));
  expect(await run('to-vault', '-i', 'exportable=true')).toMatchObject({ code: 0 });
  expect([subjectsIn(await chainOf('chained', 1)), await findings()]).toEqual([
    ['CN=leaf', 'CN=authority'],
    into('same'),
  ]);

  fromFile('chained', 'ec.pem', 'renewed.crt', 'ca.crt');
  expect((await run('to-vault', '-i', 'exportable=true')).code).toBe(0);
  expect([subjectsIn(await chainOf('chained', 1))[0], await findings()]).toEqual(['CN=leaf', into('lost-certificate')]);

  use(mount.asSource, 'adapter: pkcs11, driver: simulated, accepts-real-keys: true, state: state/hsm');
  expect(await run('to-hsm', '-i', 'prefix=chained', '-i', 'without_certificates=true')).toMatchObject({ code: 0 });
  expect(await findings()).toEqual(outOf('lost-certificate'));
  expect(await run('to-hsm', '-i', 'prefix=chained')).toMatchObject({ code: 0 });
  expect(await findings()).toEqual(outOf('same'));
}
