/** What a run says about its devices decides which other runs may work at the same time. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { AdapterSpec, BoundDevice } from '../../../src/device/adapter.ts';
import { readPlaybook } from '../../../src/operations/project/named-playbook.ts';
import { deviceUses, usedObjects } from '../../../src/plan/steps/device-use.ts';
import { bindContracts, contractRoles } from '../../../src/playbook/bind-contracts.ts';
import type { Playbook } from '../../../src/playbook/model.ts';
import { ADAPTERS } from '../../support/engine/adapters.ts';
import { fakeRecord } from '../../support/engine/fake-device.ts';
import { PLAYBOOKS } from '../../support/playbooks/playbook-fixture.ts';

async function shipped(name: string): Promise<Playbook> {
  const playbook = await readPlaybook(join(PLAYBOOKS, `${name}.yaml`));
  return bindContracts(
    playbook,
    new Map(contractRoles(playbook).map((role) => [role, ADAPTERS.pkcs11 as AdapterSpec])),
    inputsOf(playbook),
  );
}
const devicesOf = ({ devices }: Playbook): ReadonlyMap<string, BoundDevice> =>
  new Map(Object.keys(devices).map((role) => [role, { role } as BoundDevice]));

/** The inputs that have a default, as a run has them. */
const inputsOf = ({ inputs }: Playbook) =>
  Object.fromEntries(Object.entries(inputs).map(([name, input]) => [name, input.default ?? 'given']));

describe('other runs with other keys can use', () => {
  test.each([
    ['hsm-to-hsm', 'source: shared, target: shared'],
    ['replace-keys', 'target: shared'],
    ['replace-signing-keys', 'target: shared'],
    ['classic-to-kms', 'classic: shared, account: shared'],
    ['cluster-to-cluster', 'old: shared, new: shared'],
    ['quorum-create-user', 'cluster: shared'],
    ['external-cmk', 'token: shared, account: shared'],
    ['store-certificates', 'target: alone'],
    ['yubihsm-restore', 'spare: alone'],
    ['retire-keys-1-stop-encrypting', 'source: alone'],
    ['retire-keys-3-destroy', 'source: alone'],
    ['reencrypt-data', ''],
  ])('the devices of %s like this: %s', async (name, expected) => {
    const playbook = await shipped(name);
    const uses = deviceUses(playbook, devicesOf(playbook), inputsOf(playbook));
    const texts = uses.map(({ device, isExclusive }) => `${device.role}: ${isExclusive ? 'alone' : 'shared'}`);
    expect(texts.sort().join(', ')).toBe(expected.split(', ').sort().join(', '));
  });
});

describe('the objects of a key', () => {
  const namesIn = async (name: string, label: string, id: string, inputs = {}): Promise<readonly string[]> => {
    const playbook = await shipped(name);
    const record = fakeRecord({ label, id }, 'serial');
    const item = { label, source: { kind: 'key', record } } as const;
    const objects = usedObjects(playbook, devicesOf(playbook), { ...inputsOf(playbook), ...inputs }, item);
    return [...objects].map((object) => object.name);
  };

  test('are the same in two playbooks that give it the same name', async () => {
    const [moved, replaced] = [await namesIn('hsm-to-hsm', 'a', '01'), await namesIn('replace-keys', 'a', '01')];
    expect(moved).toEqual(replaced);
    expect(moved).toHaveLength(2);
  });

  test('are not those of a key with another label or id', async () => {
    const names = new Set(await namesIn('hsm-to-hsm', 'a', '01'));
    for (const other of [await namesIn('hsm-to-hsm', 'b', '01'), await namesIn('hsm-to-hsm', 'a', '02')])
      expect(other.filter((name) => names.has(name))).toEqual([]);
  });

  test('include its alias', async () => {
    expect(await namesIn('classic-to-kms', 'a', '01', { alias_prefix: 'alias/x-' })).toContain('alias=alias/x-a');
  });
});
