/** Builds the records and the migration of one key, without a device or a file. */

import { AssessedKey } from '../../src/gate/assessment/assessed-key.ts';
import type { Route } from '../../src/gate/assessment/dossier.ts';
import type { KeyRecord, Usage } from '../../src/primitives/keys/key-record.ts';
import type { Choices } from '../../src/records/ledger/current-migration.ts';
import { type KeyEntry, viewOf } from '../../src/records/ledger/entry.ts';
import type { Dated } from '../../src/records/ledger/facts.ts';
import { Ledger } from '../../src/records/ledger/ledger.ts';
import { NO_PROJECT } from '../../src/records/ledger/project.ts';
import { addRun } from '../../src/records/ledger/run-facts.ts';
import { EARLIER_RELEASE } from '../../src/records/order/moment.ts';
import { decided } from '../support/decisions.ts';
import { arrived, recordedRun, SOURCE, stored, TARGET } from '../support/journal/ledger-runs.ts';
import { aRecord } from '../support/journal/report-journal.ts';

const TYPES = {
  aes: ['secret', 'aes', ['encrypt', 'decrypt']],
  hmac: ['secret', 'generic-secret', ['sign', 'verify']],
  signer: ['private', 'ec', ['sign']],
  rsa: ['private', 'rsa', ['sign', 'decrypt']],
} as const satisfies Record<string, readonly [KeyRecord['class'], KeyRecord['type'], readonly Usage[]]>;

export interface Situation {
  readonly type: keyof typeof TYPES;
  readonly state: 'exportable' | 'fixed' | 'moved' | 'replaced';
  /** The adapters of the two devices. Default: pkcs11. */
  readonly from?: string;
  readonly to?: string;
  readonly choices?: Partial<Choices>;
  /** The facts that a check or a later run has added. */
  readonly facts?: Partial<KeyEntry>;
}

/** A fact that is newer than the run of the key. */
export const LATER: Dated = {
  at: 9000,
  position: EARLIER_RELEASE,
  by: { run: null, salt: '', devices: [], differs: [], isWeak: false },
};

const nothing = (): undefined => undefined;

const NO_CHOICES = {
  ...{ to: 'target', inputs: {}, waves: [], isWithoutSwitchOff: false },
  ...{ waveOf: () => '', whyLeft: () => null, whyUnlisted: () => null, decisions: decided() },
  ...{ namedSuccessorOf: nothing, ownerOf: nothing },
};

export async function recordedKey(situation: Situation): Promise<{ key: AssessedKey; migration: Route }> {
  const { state, from = 'pkcs11', to = 'pkcs11' } = situation;
  const [keyClass, type, uses] = TYPES[situation.type];
  const plain = aRecord('orders');
  const record: KeyRecord = {
    ...plain,
    class: keyClass,
    type,
    locator: { ...plain.locator, class: keyClass, type },
    exportable: state === 'exportable' || state === 'moved',
    attributes: Object.fromEntries(uses.map((use) => [use, true])),
  };
  const choices = { ...NO_CHOICES, ...situation.choices } as Choices;
  const migrations = [{ name: 'leave', file: 'migration.yaml', from: 'source', isOfCommand: true, choices }];
  const ledger = new Ledger({ ...NO_PROJECT, migrations });
  const devices = [
    { ...SOURCE, adapter: from },
    { ...TARGET, adapter: to },
  ];
  const items = { moved: arrived(record), replaced: arrived(record, 'replaced') };
  const item = state === 'moved' || state === 'replaced' ? items[state] : stored(record, 'pending');
  await addRun(ledger, recordedRun(1, state === 'replaced' ? 'successor' : 'copy', [item], { devices }));
  const entry = ledger.find(viewOf(record));
  if (entry === undefined) throw new Error('The run has not recorded its key.');
  const migration = { from: { adapter: from }, to: { adapter: to }, choices, manifests: [] };
  return { key: new AssessedKey(ledger, Object.assign(entry, situation.facts)), migration };
}
