/**
 * All that plans, runs and commands read about a key themselves: what identifies it, and where it is. Each fact that
 * can keep or release a key is read by the gate.
 */
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { KeyEntry, KeyView } from './entry.ts';

type Name = 'id' | 'locator' | 'versionOf' | 'versions' | 'certificateLabel' | 'aliases';
type Evidence = 'kcv' | 'mark' | 'compared' | 'pairProof' | 'uses' | 'everUses' | 'isOther';
type Place = 'arrival' | 'arrivals' | 'successor' | 'preparedKeys' | 'generation' | 'isSwitchedOff' | 'destroyed';

export type KeyWhereabouts = Readonly<Pick<KeyEntry, Name | Evidence | Place>>;

/** `Ledger` says what each method finds. */
export interface Whereabouts {
  find(key: Pick<KeyView, 'locator'> & Partial<Pick<KeyView, 'kcv' | 'versions'>>): KeyWhereabouts | undefined;
  findOrNamesake(key: Pick<KeyView, 'locator' | 'kcv'>): KeyWhereabouts | undefined;
  doubtAbout(key: Locator): KeyWhereabouts | undefined;
  keys(): Iterable<KeyWhereabouts>;
  originOf(key: Locator): KeyWhereabouts | undefined;
  predecessorOf(key: Locator): KeyWhereabouts | undefined;
  privateKeyOf(publicKey: Locator, name?: Pick<Locator, 'id' | 'label'>): KeyWhereabouts | undefined;
  readonly keyObjects: { everNamed(name: Locator): readonly KeyWhereabouts[] };
}
