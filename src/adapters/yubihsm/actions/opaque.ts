/**
 * put-opaque and get-opaque: store bytes on the device and read them again. The device does not interpret them.
 * Everybody with the capability get-opaque can read them in plaintext. So a key that the device supports should be
 * stored as a key instead.
 */

import { blocks, done } from '../../../device/kit/action.ts';
import { artifact, key } from '../../../device/kit/arguments.ts';
import { ClearKey, isClearKey } from '../../../primitives/keys/clear-key.ts';
import { isPublicKey, type PublicKey } from '../../../primitives/keys/public-key.ts';
import { isWrappedKey, type WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { object, withDefault } from '../../../primitives/schema/shape.ts';
import { getOpaque as getCommand, putOpaque as putCommand, unpackedCertificate } from '../commands/objects.ts';
import { objectInWords } from '../objects/key-model.ts';
import { locate, refOf } from '../objects/locate.ts';
import { sessionLacks } from '../objects/request-checks.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { capabilityMask, hasCapability } from '../wire/capabilities.ts';
import { OBJECT_HEADER_BYTES, OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';
import { capabilities, maskOf } from './arguments.ts';
import { exportable, NEW_OBJECT, namesOf, newObjectAction } from './new-object.ts';

/**
 * The content of an opaque object has to fit into one command: 1975 bytes before firmware 2.4, and 3063 bytes from 2.4
 * on.
 */
export const longestContent = (hsm: YubiHsm): number => hsm.commandLimit - OBJECT_HEADER_BYTES;

type Content = Uint8Array | ClearKey | PublicKey | WrappedKey;
const isContent = (value: unknown): value is Content =>
  value instanceof Uint8Array || isClearKey(value) || isPublicKey(value) || isWrappedKey(value);

function bytesOf(content: Content): Uint8Array {
  if (content instanceof Uint8Array) return content;
  if (isClearKey(content)) return content.reveal();
  return content.kind === 'public-key' ? new TextEncoder().encode(content.pem) : content.bytes;
}

export const putOpaque = newObjectAction({
  verb: 'put',
  spec: {
    name: 'put-opaque',
    summary: 'Store bytes on the device as an opaque object',
    input: object({
      data: artifact(isContent, 'The content: bytes, a key in plaintext, a wrapped key or a public key'),
      algorithm: withDefault(
        { kind: 'enum', values: ['opaque-data', 'opaque-x509-certificate'], description: 'Kind of opaque object' },
        'opaque-data',
      ),
      ...NEW_OBJECT,
      capabilities,
      extractable: withDefault(
        { kind: 'boolean', description: 'Whether the object may be exported under a wrap key' },
        false,
      ),
    }),
    outputs: { object: { type: 'key', lifetime: 'permanent', description: 'The opaque object' } },
    undo: [{ action: 'delete-object', argument: 'object', output: 'object' }],
  },
  needs: () => ['put-opaque'],
  problems(hsm, { data }) {
    const length = data === undefined ? 1 : bytesOf(data).length;
    if (length > 0 && length <= longestContent(hsm)) return [];
    return [`an opaque object on ${hsm.name} can have 1 to ${longestContent(hsm)} bytes, not ${length}`];
  },
  request: (hsm, args) => ({
    ...namesOf(hsm, args),
    type: OBJECT_TYPE.opaque,
    algorithm: ALGORITHM[args.algorithm],
    // Without get-opaque, nobody could ever read the object.
    capabilities: (maskOf(args.capabilities) ?? capabilityMask(['get-opaque'])) | exportable(args.extractable),
  }),
  create: (hsm, { data }, { header, what }) => hsm.call(putCommand, { ...header, data: bytesOf(data) }, what),
  outputs: (hsm, created) => ({ object: refOf(hsm, created) }),
});

function unreadable(hsm: YubiHsm, info: ObjectInfo): string | null {
  if (info.type !== OBJECT_TYPE.opaque) return `the ${objectInWords(info)} is not an opaque object`;
  if (!hasCapability(info.capabilities, 'get-opaque')) return `the ${objectInWords(info)} lacks get-opaque`;
  return sessionLacks(hsm, 'get-opaque');
}

export const getOpaque = yubihsmAction({
  spec: {
    name: 'get-opaque',
    summary: 'Read the bytes of an opaque object in plaintext',
    effect: 'read',
    exposes: 'plaintext',
    input: object({ object: key('The opaque object') }),
    outputs: { material: { type: 'artifact', lifetime: 'run', description: 'The bytes in plaintext' } },
  },
  preview: async (hsm, { object: ref }) =>
    blocks(ref === undefined ? sessionLacks(hsm, 'get-opaque') : unreadable(hsm, (await locate(hsm, ref)).info)),
  async perform(hsm, { args }) {
    const { info } = await locate(hsm, args.object);
    const problem = unreadable(hsm, info);
    if (problem !== null) throw hsm.fail('key-not-permitted', `${problem}.`);
    const bytes = await hsm.call(getCommand, { id: info.id }, `read the ${objectInWords(info)}`);
    const isCertificate = info.algorithm === ALGORITHM['opaque-x509-certificate'];
    return done({ material: new ClearKey('aes', isCertificate ? unpackedCertificate(bytes) : bytes) });
  },
});
