/** Describes a key for other programs. */
import { ATTRIBUTE_NAMES, type KeyRecord, kebabName } from '../../primitives/keys/key-record.ts';

export function keyJson(record: KeyRecord): Readonly<Record<string, unknown>> {
  const attributes: Record<string, boolean> = {};
  for (const name of ATTRIBUTE_NAMES) {
    const value = record.attributes[name];
    if (value !== undefined) attributes[kebabName(name)] = value;
  }
  return {
    handle: record.handle,
    id: record.id,
    label: record.label,
    ...(record.labelIsHex ? { labelHex: record.label } : {}),
    aliases: record.aliases,
    class: record.class,
    type: record.type,
    bits: record.bits,
    algorithm: record.algorithm,
    curve: record.curve,
    kcv: record.kcv,
    attributes,
    exportable: record.exportable,
    reason: record.reason,
    restrictions: record.restrictions,
  };
}
