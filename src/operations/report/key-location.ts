/** Gives the text by which an application finds a key on a device: a PKCS#11 URI, an ARN, a path or an id. */
import { partitionOf } from '../../primitives/encoding/aws-partitions.ts';
import { type Locator, labelText } from '../../primitives/keys/key-record.ts';
import type { PlanDevice } from '../../records/plans/model.ts';
import { uriOn } from './target-uri.ts';

/** Plans record only the name of an adapter, and a report must work without loading it. */
export function keyLocation(device: PlanDevice | undefined, locator: Locator): string {
  if (device === undefined) return '';
  const label = labelText(locator.label) ?? Buffer.from(locator.label, 'hex').toString('utf8');
  switch (device.adapter) {
    case 'kms':
      return arnOf(locator);
    case 'vault':
      return `${device.label}/keys/${vaultName(label)}`;
    case 'yubihsm':
      return `object 0x${locator.id}`;
    case 'keystore':
      return label === '' ? device.label : `${label} in ${device.label}`;
    default:
      return uriOn(device, locator) ?? `${label === '' ? `id ${locator.id}` : label} on ${device.name}`;
  }
}

/** An ARN needs the account, which some endpoints do not show. AWS KMS also finds a key by its id alone. */
function arnOf({ serial, id }: Locator): string {
  const [, account = '', region = ''] = serial.split(':');
  return /^\d+$/.test(account) ? `arn:${partitionOf(region).id}:kms:${region}:${account}:key/${id}` : id;
}

/**
 * All versions of a key have one path. The characters that Vault forbids are written as in
 * src/adapters/vault/names.ts, and a test compares the two.
 */
const vaultName = (label: string): string =>
  label
    .replace(/:v\d+$/, '')
    .replace(/[^\w.-]|^[.-]|[.-]$/gu, (character) => `_x${character.codePointAt(0)?.toString(16).padStart(2, '0')}_`);
