/** Gives expressions the fields of a key, as the inventory has them. */
import { ATTRIBUTE_NAMES, type KeyRecord, snakeName } from '../keys/key-record.ts';
import type { KeyScope } from './model.ts';
import { fileName, plainLabel } from './plain-label.ts';

const ATTRIBUTE_FIELDS = ATTRIBUTE_NAMES.map((name) => [name, snakeName(name)] as const);

/** Converts an inventory record to the fields that expressions use. `ref` is the value of `${{ key }}`. */
export function keyScope(record: KeyRecord, ref: unknown, mechanism?: string): KeyScope {
  return new RecordScope(record, ref, mechanism);
}

type Fields = Record<string, string | number | boolean | null>;

/**
 * Computes the fields only when an expression needs them. Most steps only pass on the key as a whole. Only the latest
 * key keeps its fields, because those of all keys of a plan would need more memory than the plan.
 */
class RecordScope implements KeyScope {
  static #latest: { readonly record: KeyRecord; readonly fields: Fields } | null = null;
  readonly ref: unknown;
  readonly mechanism: string | undefined;
  readonly #record: KeyRecord;

  constructor(record: KeyRecord, ref: unknown, mechanism: string | undefined) {
    this.#record = record;
    this.ref = ref;
    this.mechanism = mechanism;
  }

  get fields(): Fields {
    const record = this.#record;
    if (RecordScope.#latest?.record !== record) RecordScope.#latest = { record, fields: fieldsOf(record) };
    return RecordScope.#latest.fields;
  }
}

function fieldsOf(record: KeyRecord): Fields {
  const { label, id, type, bits } = record;
  const fields: Fields = {
    label,
    plain_label: plainLabel(label),
    file_name: fileName(label),
    file_name_with_id: fileName(label, id),
    id,
    class: record.class,
    type,
    bits,
    curve: record.curve ?? '',
    algorithm: record.algorithm ?? '',
    kcv: record.kcv ?? '',
    may_leave: record.exportable,
    is_login: record.isLogin === true,
  };
  for (const [name, field] of ATTRIBUTE_FIELDS) fields[field] = record.attributes[name] ?? false;
  return fields;
}
