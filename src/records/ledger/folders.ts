/**
 * Knows the folders of handovers and backups, and the key pairs that open them. Whoever has a copy of a folder and can
 * use the HSM can open it until the pair is deleted. Nobody can open it afterwards.
 */
import { opensBackup, withoutBackupMark } from '../../device/names/backup-mark.ts';
import { type Locator, labelText, locatorName } from '../../primitives/keys/key-record.ts';
import type { PlanDevice } from '../plans/model.ts';

/** The private key of a pair that a run has generated for a folder. */
export interface Opener {
  readonly run: string;
  readonly locator: Locator;
  readonly name: string;
  /** The folder into which the run wrote the public key. */
  readonly path: string | null;
  /** Milliseconds since the epoch. */
  readonly since: number;
  /** The name of its device in the devices file. */
  readonly device: string;
  /** The SHA-256 of its public key (SPKI), in hex. */
  readonly publicKey: string;
  /** The run that has destroyed the key, or null. */
  destroyedBy: string | null;
}

export interface Folder {
  readonly serial: string;
  /** The path at which the newest run has seen the folder. */
  path: string;
  isBackup: boolean;
  /** True if a run of this state directory has packed keys into the folder. */
  isPackedHere: boolean;
  /** The pairs with which runs have unpacked or tried keys, as `pairName` names them. */
  readonly openedBy: Set<string>;
}

const pairName = (serial: string, name: string): string => `${serial}/${name}`;
const nameOf = ({ label, id }: Locator): string => labelText(label) || id;

export class Folders {
  readonly #openers = new Map<string, Opener>();
  readonly #folders = new Map<string, Folder>();

  /** The handovers whose key pair is still on the HSM, oldest first. */
  get openHandovers(): readonly (Opener & { readonly isUnpacked: boolean })[] {
    return [...this.#openers.values()]
      .filter(({ destroyedBy, locator }) => destroyedBy === null && !this.opensBackup(locator))
      .map((opener) => ({
        ...opener,
        isUnpacked: this.openedBy(opener.locator).some(({ openedBy }) => openedBy.size > 0),
      }));
  }

  addOpener(opener: Omit<Opener, 'name'>): void {
    const { locator } = opener;
    this.#openers.set(locatorName(withoutBackupMark(locator)), {
      ...opener,
      name: nameOf(locator),
    });
  }

  openerWith(publicKey: string): Opener | undefined {
    return [...this.#openers.values()].find((opener) => opener.publicKey === publicKey);
  }

  get hasOpeners(): boolean {
    return this.#openers.size > 0;
  }

  noteDestroyed(key: Locator, run: string): void {
    const opener = this.#opener(key);
    if (opener !== undefined) opener.destroyedBy = run;
  }

  /** `device`: the folder as a device of a plan. Its label is its path. */
  note({ serial, label: path }: Pick<PlanDevice, 'serial' | 'label'>): Folder {
    const folder = this.#folders.get(serial) ?? {
      serial,
      path,
      isBackup: false,
      isPackedHere: false,
      openedBy: new Set(),
    };
    folder.path = path;
    this.#folders.set(serial, folder);
    return folder;
  }

  /** The playbooks that read a folder find its pair by the label in their input `name`. */
  noteOpening(folder: Folder, serial: string, name: string): void {
    folder.openedBy.add(pairName(serial, name));
  }

  get(serial: string): Folder | undefined {
    return this.#folders.get(serial);
  }

  isPackedHere(serial: string): boolean {
    return this.#folders.get(serial)?.isPackedHere === true;
  }

  /** True if the key was generated for a folder, also if it has been deleted since then. */
  owns(key: Locator): boolean {
    return this.#opener(key) !== undefined || opensBackup(key);
  }

  /** Returns the folders that the private key opens, as far as the runs of this state directory know them. */
  openedBy(key: Locator): readonly Folder[] {
    if (key.class !== 'private' || this.#folders.size === 0) return [];
    const path = this.#opener(key)?.path;
    const name = pairName(key.serial, nameOf(key));
    return [...this.#folders.values()].filter((folder) => folder.path === path || folder.openedBy.has(name));
  }

  /**
   * Key pairs from earlier releases have no backup mark, so this also asks which folders the runs have recorded for the
   * key.
   */
  opensBackup(key: Locator): boolean {
    return key.class === 'private' && (opensBackup(key) || this.openedBy(key).some(({ isBackup }) => isBackup));
  }

  /** True if a run has destroyed the pair of the folder. */
  isClosed(folder: Folder): boolean {
    const openers = [...this.#openers.values()].filter(({ locator }) => this.openedBy(locator).includes(folder));
    return openers.length > 0 && openers.every(({ destroyedBy }) => destroyedBy !== null);
  }

  #opener(key: Locator): Opener | undefined {
    return this.#openers.size === 0 ? undefined : this.#openers.get(locatorName(withoutBackupMark(key)));
  }
}
