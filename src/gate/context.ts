/** The devices, files and records that one command has open, with the lists that it reads only once. */
import type { BoundDevice } from '../device/adapter.ts';
import type { Ledger } from '../records/ledger/ledger.ts';
import type { OpenFolders } from './backups/folder-pairs.ts';
import { TriedBackups } from './backups/tried-backups.ts';
import type { CertificateFolder } from './certificates/certificate-folder.ts';
import type { FileContext } from './files/file-context.ts';
import type { ListedData } from './files/listed-data.ts';
import { DeviceIndex } from './substitutes/device-index.ts';

export interface GateOptions extends FileContext {
  /** The salt of the plan or check, in hex. */
  readonly salt: string;
  /** False if no key may be used. The gate then answers from the ledger, and the run asks again. */
  readonly mayUseKeys?: boolean;
  readonly openFolders?: OpenFolders | undefined;
  /** The devices that migrations name under `escrow`. Their copies keep the material, and serve no application. */
  readonly escrows?: readonly BoundDevice[] | undefined;
  /** Returns milliseconds since the epoch. */
  readonly now: () => number;
}

export class GateContext {
  readonly options: GateOptions;
  readonly ledger: Ledger;
  readonly mayUseKeys: boolean;
  /** Maps the serial number of each open device to its index. */
  readonly indexes = new Map<string, DeviceIndex>();
  readonly escrows: readonly DeviceIndex[];
  readonly backups: TriedBackups;
  readonly #certificateFolders = new Map<string, Promise<CertificateFolder>>();
  #listedData: Promise<ListedData> | undefined;

  constructor(options: GateOptions) {
    this.options = options;
    this.ledger = options.ledger;
    this.mayUseKeys = options.mayUseKeys !== false;
    for (const bound of options.devices.values()) {
      const { serial } = bound.description;
      this.ledger.noteOpen({ name: bound.settings.name, serial });
      if (!this.indexes.has(serial)) this.indexes.set(serial, new DeviceIndex(bound, this.ledger.names));
    }
    this.escrows = (options.escrows ?? []).map((bound) => new DeviceIndex(bound, this.ledger.names));
    this.backups = new TriedBackups(options.ledger, options.openFolders);
  }

  indexOf(role: string): DeviceIndex {
    const index = this.indexes.get(this.options.devices.get(role)?.description.serial ?? '');
    if (index === undefined) throw new Error(`the gate has no device ${role}`);
    return index;
  }

  /** Loads the code for files. Call it only if the ledger names files. */
  listedData(): Promise<ListedData> {
    const indexes = [...this.indexes.values()];
    this.#listedData ??= import('./files/listed-data.ts').then((job) => new job.ListedData(this.options, indexes));
    return this.#listedData;
  }

  certificateFolder(path: string): Promise<CertificateFolder> {
    let folder = this.#certificateFolders.get(path);
    if (folder === undefined) {
      folder = import('./certificates/certificate-folder.ts').then((job) => job.CertificateFolder.read(path));
      this.#certificateFolders.set(path, folder);
    }
    return folder;
  }
}
