/** Describes an object besides the keys by its content, in the same way for all devices. */
import { createHash } from 'node:crypto';
import { certificateFields } from '../../primitives/formats/certificates/certificate-fields.ts';
import { certificateRole } from '../../primitives/formats/certificates/certificate-role.ts';
import { labelHex, labelText } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import { isPublicObject, type OtherObject } from '../adapter.ts';

/** `content` is null if the device does not show it. Without a salt, a possible secret gets no digest. */
export function listedObject(
  object: Pick<OtherObject, 'kind' | 'id' | 'label' | 'owners' | 'bonds' | 'certifiedKeys'>,
  content: Uint8Array | null,
  salt: Uint8Array | null,
): OtherObject {
  const { kind, id, label } = object;
  const name = label === '' ? (id === '' ? 'one without a name' : `id ${id}`) : `"${labelText(label) ?? label}"`;
  const prefix = isPublicObject(object) ? new Uint8Array() : salt;
  const digest = content && prefix && createHash('sha256').update(prefix).update(content).digest('hex');
  if (kind !== 'certificate' || content === null) return { ...object, name, digest };
  const publicKey = spkiSha256(certificateFields(content).publicKey);
  return { ...object, name, digest, publicKey, role: certificateRole(content) };
}

/** Describes a mark of trust as an object of its own, which `allow_lost` can let go. `label` is hex. */
export const markOf = (
  id: string,
  label: string,
  content: Uint8Array | null,
  salt: Uint8Array | null,
): OtherObject => ({
  ...listedObject({ kind: 'other', id, label, owners: [] }, content, salt),
  loss: 'trusted',
});

/** The mark is named after the content, because a copy can have another label and id. */
export const trustedMark = (name: string, content: Uint8Array | null, salt: Uint8Array | null): OtherObject =>
  markOf('', labelHex(`CKA_TRUSTED of ${name}`), content, salt);
