/**
 * The console key_mgmt_util for tests, used by auditor. It has a cluster of two HSMs, a folder for files, and a second
 * console for another user.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { SimulatedCluster } from '../../../src/simulators/cluster/cluster.ts';
import { openKeyMgmtUtil } from '../../../src/simulators/consoles/key-mgmt-util/open-key-mgmt-util.ts';
import { folderOfTest } from '../runner/test-folders.ts';
import { aFixture, consoleCluster, type Fixture, keyHandleIn, PASSWORDS } from './console-fixture.ts';

export interface KmuFixture extends Fixture {
  readonly cluster: SimulatedCluster;
  /** Path of a file in a folder of this test's own. */
  file(name: string): string;
  makeAes(...flags: readonly string[]): Promise<string>;
  /** KCV as getAttribute writes it. */
  kcvOf(handle: string): Promise<string>;
  /** How many keys `findKey` with these flags shows. */
  count(flags: string): Promise<number>;
  /** The same cluster and folder. */
  as(user: string): Promise<KmuFixture>;
}

/** Closed when the test is over. */
export async function aKmuFixture(cluster?: SimulatedCluster): Promise<KmuFixture> {
  const folder = folderOfTest();
  if (cluster !== undefined) return await loggedIn(cluster, folder, 'auditor');
  const own = await consoleCluster();
  onTestFinished(() => own.close());
  return await loggedIn(own, folder, 'auditor');
}

async function loggedIn(cluster: SimulatedCluster, folder: string, user: string): Promise<KmuFixture> {
  const fixture = aFixture(openKeyMgmtUtil, cluster);
  onTestFinished(() => fixture.console.close());
  await fixture.type(`loginHSM -u CU -s ${user} -p ${PASSWORDS.user}`);
  const file = (name: string): string => join(folder, name);
  return {
    ...fixture,
    cluster,
    file,
    makeAes: async (...flags) => keyHandleIn(await fixture.type(`genSymKey -t 31 -s 32 -l key ${flags.join(' ')}`)),
    async kcvOf(handle) {
      await fixture.type(`getAttribute -o ${handle} -a 371 -out ${file('kcv')}`);
      return readFileSync(file('kcv'), 'utf8');
    },
    async count(flags) {
      const shown = await fixture.type(`findKey ${flags}`);
      return Number(/Total number of keys present (\d+)/.exec(shown)?.[1] ?? Number.NaN);
    },
    as: (other) => loggedIn(cluster, folder, other),
  };
}

/** The two handles that a pair is shown with. */
export function pairIn(shown: string): { readonly publicKey: string; readonly privateKey: string } {
  const [, publicKey, privateKey] = /public key handle: (\d+) {4}private key handle: (\d+)/.exec(shown) ?? [];
  if (publicKey === undefined || privateKey === undefined) throw new Error(`no pair in: ${shown}`);
  return { publicKey, privateKey };
}
