/**
 * Tests the option -attest of key_mgmt_util. If the check passes, it prints the vendor's message. If not, it prints
 * keyferry's own message.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { SimulatedCluster } from '../../../../src/simulators/cluster/cluster.ts';
import type { ClusterIdentity } from '../../../../src/simulators/cluster/hsm-certificates.ts';
import { openCluster } from '../../../../src/simulators/cluster/open-cluster.ts';
import { openKeyMgmtUtil } from '../../../../src/simulators/consoles/key-mgmt-util/open-key-mgmt-util.ts';
import { hsmOf, identityOf, storedIdentity, storeIdentity } from '../../../support/cloudhsm/attestation-fixtures.ts';
import { aFixture, type Fixture, keyHandleIn, PASSWORDS } from '../../../support/cloudhsm/console-fixture.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const PASS = 'Attestation Check : [PASS]';

let folder = '';
let cluster: SimulatedCluster;
let fixture: Fixture;
let identity: ClusterIdentity;
const file = (name: string): string => join(folder, name);

beforeAll(async () => {
  folder = temporaryFolder();
  cluster = await openCluster({
    stateDir: file('state'),
    hsmType: 'hsm1.medium',
    nodes: [
      { id: 1, address: '10.0.0.1' },
      { id: 2, address: '10.0.0.2' },
    ],
    users: [
      { type: 'PCO', name: 'admin', password: PASSWORDS.officer },
      { type: 'CU', name: 'auditor', password: PASSWORDS.user },
    ],
  });
  await cluster.attestationRoot();
  identity = storedIdentity(file('state')) ?? (await identityOf());
  fixture = aFixture(openKeyMgmtUtil, cluster);
  await fixture.type(`loginHSM -u CU -s auditor -p ${PASSWORDS.user}`);
});

beforeEach(() => {
  storeIdentity(file('state'), identity);
  for (const { id } of cluster.nodes) cluster.restore(id);
});

afterAll(async () => {
  await fixture.console.close();
  await cluster.close();
  rmSync(folder, { recursive: true });
});

describe('-attest', () => {
  test.each([
    ['a key', 'genSymKey -t 31 -s 32 -l attested -attest'],
    ['a session key', 'genSymKey -t 21 -s 24 -l attested -sess -attest'],
    ['a generic secret, which has no check value', 'genSymKey -t 16 -s 64 -l attested -attest'],
    ['a non-exportable key', 'genSymKey -t 31 -s 16 -l attested -nex -attest'],
    ['a key pair', 'genRSAKeyPair -m 2048 -e 65537 -l attested -attest'],
  ])('passes for %s, and prints this before the status lines', async (_what, command) => {
    const shown = await fixture.type(command);
    expect(shown).toMatch(/Attestation Check : \[PASS\]\n\n\tCluster Error Status/);
  });

  test('passes for imported and unwrapped keys', async () => {
    writeFileSync(
      file('key.bin'),
      new Uint8Array(24).map((_byte, at) => at + 1),
    );
    const wrapping = keyHandleIn(await fixture.type('genSymKey -t 31 -s 32 -l wrapping'));
    expect(
      await fixture.type(`imSymKey -f ${file('key.bin')} -w ${wrapping} -t 21 -l arrived -sess -attest`),
    ).toContain(PASS);
  });

  test('prints nothing without the flag', async () => {
    expect(await fixture.type('genSymKey -t 31 -s 32 -l plain')).not.toMatch(/attest/i);
  });

  test('fails if the root differs, and the key still exists', async () => {
    storeIdentity(file('state'), { ...identity, root: (await identityOf()).root });
    const shown = await fixture.type('genSymKey -t 31 -s 32 -l doubtful -attest');
    expect(shown).not.toContain(PASS);
    expect(shown).toMatch(/attestation check failed\. In keyferry's words .*the pinned root has not signed/);
    const handle = keyHandleIn(shown);
    expect(shown).toContain(`The key ${handle} exists nevertheless`);
    expect(shown).toContain('Cluster Error Status');
    expect(await fixture.type(`getKeyInfo -k ${handle}`)).toContain('0x00');
  });

  test('fails if an HSM has the certificate of another HSM', async () => {
    storeIdentity(file('state'), { ...identity, hsms: { 1: hsmOf(identity, 2), 2: hsmOf(identity, 1) } });
    expect(await fixture.type('genSymKey -t 31 -s 32 -l doubtful -attest')).toMatch(/failed.* belongs to another HSM/);
  });

  test('asks an HSM that is up', async () => {
    cluster.fail(1);
    const shown = await fixture.type('genSymKey -t 31 -s 32 -l one -attest');
    expect(shown).toContain(PASS);
  });
});
