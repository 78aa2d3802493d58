/** Finds a backup that another HSM has tried, and that has the file of a key now. */

import type { BoundDevice } from '../../device/adapter.ts';
import { hasMaterial, saltBytes } from '../../device/proof/material.ts';
import { withoutTag } from '../../device/serial-numbers.ts';
import { FINGERPRINT_METHODS } from '../../primitives/keys/fingerprint.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import type { Arrival } from '../../records/ledger/facts.ts';
import type { Folder } from '../../records/ledger/folders.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { isAtLeast } from '../../records/order/moment.ts';
import type { OldKey } from '../old-key.ts';
import type { Substitute } from '../substitutes/substitute.ts';
import type { OpenFolders } from './folder-pairs.ts';

export class TriedBackups {
  readonly #ledger: Ledger;
  readonly #openFolders: OpenFolders | undefined;
  #files: Promise<ReadonlySet<string>> | undefined;

  constructor(ledger: Ledger, openFolders: OpenFolders | undefined) {
    this.#ledger = ledger;
    this.#openFolders = openFolders;
  }

  /** `substitute` is the substitute that the gate has found for the key. */
  async find(old: OldKey, substitute: Substitute): Promise<Folder | undefined> {
    for (const packing of old.entry?.packings ?? []) {
      const folder = this.#ledger.folders.get(packing.locator.serial);
      if (packing.state !== 'holds' || !folder?.isBackup || this.#ledger.folders.isClosed(folder)) continue;
      if (!this.#isTriedElsewhere(packing, old) || !(await this.#hasFile(packing))) continue;
      if ((await old.wasSourceOf(packing)) ?? (await hasPackedMaterial(substitute, packing))) return folder;
    }
    return undefined;
  }

  /** The pair that opens the backup must be on another device than the key. */
  #isTriedElsewhere(packing: Arrival, old: OldKey): boolean {
    const trial = this.#ledger.find({ locator: packing.locator })?.trial;
    if (trial === undefined || !isAtLeast(trial, packing)) return false;
    // Different tags of a serial number prove that there are two devices only if one command has opened both.
    const own = withoutTag(old.record.locator.serial);
    return trial.by.devices.every(({ serial }) => withoutTag(serial) !== own);
  }

  /** A folder shows no fingerprint of a secret that people could guess. */
  async #hasFile({ locator, source }: Arrival): Promise<boolean> {
    this.#files ??= this.#readFiles();
    const files = await this.#files;
    const name = locatorName(locator);
    return files.has(`${name} ${source?.value}`) || files.has(name);
  }

  /** Returns the name and the fingerprint of each intact file. A folder that cannot be opened has none. */
  async #readFiles(): Promise<ReadonlySet<string>> {
    const files = new Set<string>();
    await this.#openFolders?.(async (folder: BoundDevice) => {
      if (!this.#ledger.folders.get(folder.description.serial)?.isBackup) return;
      const fingerprint = { salt: saltBytes(folder.description.salt ?? ''), methods: FINGERPRINT_METHODS };
      for await (const batch of folder.device.inventory({ classes: ['secret', 'private'], kcv: false, fingerprint }))
        for (const { locator, exportable } of batch) {
          const name = locatorName(locator);
          if (exportable) files.add(locator.fingerprint === null ? name : `${name} ${locator.fingerprint.value}`);
        }
    });
    return files;
  }
}

/** An HMAC key that is disabled has neither a fingerprint nor a KCV, so its compared copy answers for it. */
async function hasPackedMaterial(substitute: Substitute, { by, source }: Arrival): Promise<boolean> {
  if (substitute.kind !== 'copy' || substitute.copy === undefined || source === null) return false;
  return (await hasMaterial(substitute.on.bound, substitute.copy, { fingerprint: source, salt: by.salt })) === true;
}
