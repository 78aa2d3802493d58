/** Puts keys, certificates and meta objects on a simulated YubiHSM, and reads them, without keyferry's adapter. */
import type { X509Certificate } from 'node:crypto';
import { ByteWriter } from '../../../src/adapters/yubihsm/wire/bytes.ts';
import type { CapabilityName } from '../../../src/adapters/yubihsm/wire/capabilities.ts';
import { OBJECT_TYPE, type ObjectInfo, type ObjectTypeName } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { Authority, newPair } from '../migration/certified-keys.ts';
import { type DeviceClient, withId } from './yubihsm-device-client.ts';

export const EXPORTABLE: CapabilityName = 'exportable-under-wrap';

/** `items` are the id, the label, the id of the public key and its label. An empty item is left out. */
export function metaContent({ type, id, sequence }: ObjectInfo, items: readonly string[]): Buffer {
  const content = new ByteWriter().bytes(Buffer.from('MDB1')).u8(type).u16(id).u8(sequence);
  for (const [at, value] of items.entries())
    if (value !== '')
      content
        .u8(at + 1)
        .u16(value.length)
        .bytes(Buffer.from(value));
  return Buffer.from(content.toBytes());
}

export async function putName(
  client: DeviceClient,
  type: ObjectTypeName,
  id: number,
  ...items: readonly string[]
): Promise<void> {
  const info = await client.info(type, id);
  const label = `Meta object for 0x${Buffer.from([info.sequence, info.type, id >> 8, id & 0xff]).toString('hex')}`;
  const header = { id: 0x7000 + info.type * 0x100 + id, label, domains: info.domains, can: [EXPORTABLE] };
  await client.create('put-opaque', { ...header, algorithm: 'opaque-data' }, metaContent(info, items));
}

export async function opaqueContents(client: DeviceClient): Promise<readonly Buffer[]> {
  const listed = Buffer.from(await client.call('list-objects', Uint8Array.of(2, OBJECT_TYPE.opaque)));
  const contents: Buffer[] = [];
  for (let at = 0; at < listed.length; at += 4)
    contents.push(Buffer.from(await client.call('get-opaque', withId(listed.readUInt16BE(at)))));
  return contents;
}

/** Puts an exportable signing key, and returns its certificate and that of its issuer, which are not stored. */
export async function putSigner(
  client: DeviceClient,
  id: number,
): Promise<readonly [X509Certificate, X509Certificate]> {
  const [pair, authority] = [newPair(), new Authority('Issuer')];
  const { d = '' } = pair.privateKey.export({ format: 'jwk' });
  const key = { id, label: 'signer', algorithm: 'ecp256', can: ['sign-ecdsa', EXPORTABLE] } as const;
  await client.create('put-asymmetric-key', key, Buffer.from(d, 'base64url'));
  return [authority.issue('signer.example', pair.publicKey), authority.root()];
}

export const putCertificates = (client: DeviceClient, id: number, content: Uint8Array | string): Promise<number> =>
  client.create('put-opaque', { id, label: 'chain', algorithm: 'opaque-x509-certificate' }, Buffer.from(content));
