/** Gives expressions the fields of a key, as the inventory has them. */

import { hasFixedUses } from '../device/properties/working-key.ts';
import { hashOfSource } from '../primitives/keys/hmac-hash.ts';
import {
  ATTRIBUTE_NAMES,
  hasSettingsToInherit,
  type KeyRecord,
  type NewName,
  snakeName,
} from '../primitives/keys/key-record.ts';
import { keyFileName, plainLabel } from '../primitives/keys/plain-label.ts';
import type { KeyScope } from './model.ts';

/** The decisions of the plan about a key. */
export interface PlannedKey {
  readonly mechanism?: string | undefined;
  readonly newName?: NewName | undefined;
  readonly listedHash?: string | undefined;
  readonly listedUsage?: string | undefined;
}

/** Converts an inventory record to the fields that expressions use. `ref` is the value of `${{ key }}`. */
export function keyScope(record: KeyRecord, ref: unknown, planned: PlannedKey = {}): KeyScope {
  return new RecordScope(record, ref, planned);
}

type Field = (
  record: KeyRecord,
  newName: NewName | undefined,
  listedHash?: string,
  listedUsage?: string,
) => string | number | boolean;

const newLabelOf = ({ label }: KeyRecord, newName: NewName | undefined): string => newName?.label ?? label;

function fileNameOf(record: KeyRecord, newName: NewName | undefined, addedId?: string): string {
  const { certificateLabel } = record;
  const ownId = newName?.hasIdInFileNames ? newName.id : undefined;
  return keyFileName(
    { label: newLabelOf(record, newName), id: ownId ?? record.id, certificateLabel },
    ownId ?? addedId,
  );
}

const FIELDS: Readonly<Record<string, Field>> = {
  label: ({ label }) => label,
  new_label: newLabelOf,
  plain_label: (record, newName) => plainLabel(newLabelOf(record, newName)),
  plain_name: (record, newName) =>
    plainLabel(newLabelOf(record, newName) || record.certificateLabel || record.id || 'unnamed'),
  file_name: (record, newName) => fileNameOf(record, newName),
  file_name_with_id: (record, newName) => fileNameOf(record, newName, newName?.id ?? record.id),
  id: ({ id }) => id,
  class: (record) => record.class,
  type: ({ type }) => type,
  bits: ({ bits }) => bits,
  curve: ({ curve }) => curve ?? '',
  algorithm: ({ algorithm }) => algorithm ?? '',
  hmac_hash: (record, _newName, listedHash) => listedHash ?? hashOfSource(record) ?? '',
  kms_usage: (_record, _newName, _listedHash, listedUsage) => listedUsage ?? '',
  kcv: ({ kcv }) => kcv ?? '',
  may_leave: ({ exportable }) => exportable,
  has_fixed_uses: hasFixedUses,
  has_settings: hasSettingsToInherit,
  is_login: ({ isLogin }) => isLogin === true,
  is_later_version: ({ versionOf }) => versionOf !== undefined,
  ...Object.fromEntries(
    ATTRIBUTE_NAMES.map((name): [string, Field] => [snakeName(name), ({ attributes }) => attributes[name] ?? false]),
  ),
};

/** Computes a field only when an expression needs it. Most steps only pass on the key as a whole. */
class RecordScope implements KeyScope {
  readonly ref: unknown;
  readonly mechanism: string | undefined;
  readonly #record: KeyRecord;
  readonly #newName: NewName | undefined;
  readonly #listedHash: string | undefined;
  readonly #listedUsage: string | undefined;

  constructor(record: KeyRecord, ref: unknown, { mechanism, newName, listedHash, listedUsage }: PlannedKey) {
    this.#record = record;
    this.ref = ref;
    this.mechanism = mechanism;
    this.#newName = newName;
    this.#listedHash = listedHash;
    this.#listedUsage = listedUsage;
  }

  field(name: string): string | number | boolean | undefined {
    return FIELDS[name]?.(this.#record, this.#newName, this.#listedHash, this.#listedUsage);
  }
}
