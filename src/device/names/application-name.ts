/** Gives a copy or a successor the name by which applications know its source key through PKCS#11. */
import { type KeyRecord, labelText, type NewName } from '../../primitives/keys/key-record.ts';

/** The parts in `listed` count more. Returns undefined if the new key has the name of the source key itself. */
export function applicationName(record: KeyRecord, listed: NewName | undefined): NewName | undefined {
  const { pkcs11Name: name } = record;
  if (name === undefined || name.isUnreadable) return listed;
  const textOf = (hex: string | undefined): string => (hex === undefined ? undefined : labelText(hex)) ?? record.label;
  const [label, id] = [listed?.label ?? textOf(name.label), listed?.id ?? name.id ?? record.id];
  const publicLabel = listed?.label === undefined && record.class === 'private' ? textOf(name.publicLabel) : label;
  const parts: NewName = {
    ...(label !== record.label && { label }),
    ...(id !== record.id && { id }),
    ...(publicLabel !== label && { publicLabel }),
  };
  return Object.keys(parts).length === 0 ? undefined : parts;
}
