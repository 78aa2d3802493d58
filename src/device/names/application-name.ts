/** Gives a copy or a successor the name by which applications know its source key through PKCS#11, or by an alias. */
import { type KeyRecord, labelText, type NewName, nameInAlias, namingAlias } from '../../primitives/keys/key-record.ts';

/** The successor of a KMS key is named after an alias, unless a list has chosen its label. */
export function withAliasName({ label, aliases = [] }: KeyRecord, listed: NewName | undefined): NewName | undefined {
  const alias = listed?.label === undefined ? namingAlias(label, aliases) : undefined;
  return alias === undefined ? listed : { ...listed, label: nameInAlias(alias) };
}

/** The parts in `listed` count more. Returns undefined if the new key has the name of the source key itself. */
export function applicationName(record: KeyRecord, listed: NewName | undefined): NewName | undefined {
  const { pkcs11Name: name } = record;
  if (name === undefined || name.isUnreadable) return withAliasName(record, listed);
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
