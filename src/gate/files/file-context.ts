/** Holds the devices and records with which the gate judges listed files. */
import type { BoundDevice } from '../../device/adapter.ts';
import type { FileStates } from '../../device/built-in/file-states.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';

export interface FileContext {
  readonly ledger: Ledger;
  /** Maps roles to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** The devices on which the gate tries files that a later migration has converted again. */
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
  /** The owner of a plan or a check. Without one, the gate observes each file again for each question. */
  readonly fileStates?: FileStates | undefined;
}

export type OwnedContext = FileContext & { readonly owner: FileStates };
