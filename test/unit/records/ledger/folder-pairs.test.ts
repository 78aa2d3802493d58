/** Tests what the gate says about a key pair if the keys of its folder cannot be compared. */
import { expect, test } from 'vitest';
import type { BoundDevice } from '../../../../src/device/adapter.ts';
import { type OpenFolders, pairNeeds } from '../../../../src/gate/backups/folder-pairs.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../../../src/primitives/keys/key-record.ts';
import { Ledger } from '../../../../src/records/ledger/ledger.ts';

const spki = Uint8Array.of(1);
const locator = { serial: 'hsm', class: 'private', type: 'rsa', id: '01', label: '', fingerprint: null };
const pair = { class: 'private', type: 'rsa', attributes: { unwrap: true }, locator } as KeyRecord;
const bound = (device: object) =>
  ({ role: 'target', device, description: { serial: 'hsm', capabilities: { sessions: 1 } } }) as BoundDevice;

test('a folder that fails after its key pair was recognised gives a warning', async () => {
  const folder = bound({
    folder: async () => ({ spki, isBackup: false }),
    inventory: () => {
      throw new KeyferryError('file-unreadable', 'The folder cannot be read.');
    },
  });
  const openFolders: OpenFolders = (look) =>
    look(folder).then(
      () => [],
      (error: Error) => [['parcel', error.message]],
    );
  const holder = bound({ publicKey: async () => spki });
  const { warnings } = await pairNeeds(holder, pair, { ledger: new Ledger(), openFolders, wantsWarnings: true });
  expect(warnings).toEqual([expect.stringMatching(/could not see whether keys in parcel .* cannot be read/)]);
});
