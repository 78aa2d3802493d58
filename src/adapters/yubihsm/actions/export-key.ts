/**
 * export-key: brings an exportable AES key in plaintext to this computer. keyferry generates an RSA key pair for this
 * one call and puts its public key on the device as a wrap key. The device exports the AES key under it (firmware 2.4).
 * The wrap key is then deleted in any case, and the exported bytes are compared with the key on the device.
 * wrap-secret-key does the same, and returns the key only wrapped.
 */
import { constants, generateKeyPair, type KeyObject, publicEncrypt, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import type { Finding } from '../../../device/adapter.ts';
import { blocks, done, note } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { WRAP_SECRET_KEY } from '../../../device/kit/contracts.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { ClearKey, fingerprintClearKey, isClearMethod } from '../../../primitives/keys/clear-key.ts';
import { type KeyRef, usageOf } from '../../../primitives/keys/key-record.ts';
import { rsaFromSpki } from '../../../primitives/keys/public-key.ts';
import { WRAP_MECHANISMS } from '../../../primitives/keys/wrap-mechanism.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { putPublicWrapKey } from '../commands/keys.ts';
import { getRsaWrappedKey } from '../commands/wrapping.ts';
import { blockMethods, fingerprintKey, fingerprintMethods } from '../objects/fingerprints.ts';
import { attributesOf, type HsmObject, objectInWords, whyNotExportable } from '../objects/key-model.ts';
import { locate } from '../objects/locate.ts';
import { firmwareLacks, sessionLacks } from '../objects/request-checks.ts';
import {
  leftoverNotes,
  ONE_USE_NAME,
  oneUseLabel,
  removeEarlierOneUseKeys,
  removeOneUseKey,
  routeOf,
} from '../objects/wrap-routes.ts';
import { ALGORITHM, aesKeyBytes } from '../wire/algorithms.ts';
import { capabilitiesBeyond, capabilityMask, capabilityNames } from '../wire/capabilities.ts';
import { idText } from '../wire/object-names.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { digestOfLabel, rsaUnwrap } from '../wire/rsa-wrap.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';

const ONE_USE_BITS = 2048;
const SHA256 = { hash: 'sha256', mgf1Hash: 'sha256', labelDigest: digestOfLabel('sha256') } as const;

const WHY_IN_CLEAR =
  'in plaintext on this computer: some targets accept an AES key only under plain RSA-OAEP, ' +
  'and a YubiHSM can only use RSA-AES key wrap';

/** Returns notes for the plan about a key that can be exported. */
function notesOf(hsm: YubiHsm, { info }: HsmObject): readonly Finding[] {
  if (blockMethods(hsm, info.capabilities).length > 0) return [note(WHY_IN_CLEAR)];
  const uncompared = `the exported bytes cannot be compared with the ${objectInWords(info)}, because the key and the authentication key have no capability for ECB or CBC in common`;
  return [note(WHY_IN_CLEAR), note(uncompared)];
}

/** Returns the reasons why this device cannot export any key in plaintext. */
const deviceProblem = (hsm: YubiHsm): readonly (string | null)[] => [
  firmwareLacks(hsm, [2, 4], 'RSA wrap', 'export it under an AES wrap key (export-wrapped) to a YubiHSM with 2.4'),
  sessionLacks(hsm, 'export-wrapped', 'put-public-wrap-key', 'delete-public-wrap-key'),
];

function keyProblem(hsm: YubiHsm, object: HsmObject): string | null {
  const { info } = object;
  if (info.type !== OBJECT_TYPE['symmetric-key'])
    return `only AES keys are exported in plaintext, not the ${objectInWords(info)}`;
  const beyond = capabilitiesBeyond(info.capabilities, hsm.authority.delegated);
  return (
    whyNotExportable(object) ??
    (beyond === 0n
      ? null
      : `the authentication key may not delegate ${capabilityNames(beyond).join(', ')} to a wrap key`)
  );
}

interface OneUse {
  readonly publicKey: KeyObject;
  readonly salt: Uint8Array | undefined;
}

async function exportWrapped(hsm: YubiHsm, { info }: HsmObject, { publicKey, salt }: OneUse): Promise<Uint8Array> {
  const route = routeOf('rsa-aes-kwp-sha256');
  if (route?.oaep == null) throw new Error('no route for key material');
  await removeEarlierOneUseKeys(hsm, salt);
  const id = await hsm.freeId();
  let isCreated = false;
  try {
    const { modulus } = rsaFromSpki(new Uint8Array(publicKey.export({ type: 'spki', format: 'der' })));
    await hsm.call(
      putPublicWrapKey,
      {
        id,
        label: oneUseLabel(salt),
        domains: info.domains & hsm.authority.domains,
        capabilities: capabilityMask(['export-wrapped']),
        algorithm: ALGORITHM.rsa2048,
        delegatedCapabilities: info.capabilities,
        modulus,
      },
      `put the ephemeral wrap key ${idText(id)}`,
    );
    isCreated = true;
    const object = { type: info.type, id: info.id };
    const request = { wrapKeyId: id, object, aesAlgorithm: ALGORITHM.aes256, ...route.oaep };
    const bytes = await hsm.call(getRsaWrappedKey, request, `export the ${objectInWords(info)}`);
    await removeOneUseKey(hsm, id);
    return bytes;
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    if (!isCreated && error.outcome === 'not-applied') throw error;
    const isDeleted = await removeOneUseKey(hsm, id).then(
      () => true,
      () => false,
    );
    throw isDeleted ? retryable(hsm, error) : withLeftover(error, id);
  }
}

/**
 * The ephemeral wrap key no longer exists and the device answers again. So the export can be repeated, whatever
 * happened to the earlier call.
 */
function retryable(hsm: YubiHsm, error: KeyferryError): KeyferryError {
  if (error.outcome !== 'unknown' || (error.scope === 'run' && error.code !== 'device-lost')) return error;
  const what = `could not export the key: ${error.operation ?? 'a command'} for its ephemeral wrap key got no reliable answer`;
  return hsm.fail('device-busy', `${what}. That wrap key is not on the device now.`, { cause: error });
}

function withLeftover(error: KeyferryError, id: number): KeyferryError {
  const leftover = `The public wrap key ${idText(id)} "${ONE_USE_NAME}" may still be there; delete it.`;
  return new KeyferryError(error.code, `${error.message} ${leftover}`, { ...error.toRecord(), cause: error });
}

async function clearBytes(hsm: YubiHsm, object: HsmObject, salt: Uint8Array | undefined): Promise<Uint8Array> {
  const pair = await promisify(generateKeyPair)('rsa', { modulusLength: ONE_USE_BITS });
  const blob = await exportWrapped(hsm, object, { publicKey: pair.publicKey, salt });
  const bytes = rsaUnwrap(blob, pair.privateKey, SHA256);
  if (bytes === null)
    throw hsm.fail('mechanism-invalid', `the exported form of the ${objectInWords(object.info)} cannot be decrypted.`);
  if (bytes.length === aesKeyBytes(object.info.algorithm)) return bytes;
  bytes.fill(0);
  throw hsm.fail('mechanism-invalid', `the ${objectInWords(object.info)} came out with another length than it has.`);
}

async function requireSame(hsm: YubiHsm, object: HsmObject, clear: ClearKey): Promise<void> {
  const salt = new Uint8Array(randomBytes(16));
  const expected = await fingerprintKey(hsm, object, salt, fingerprintMethods(hsm).filter(isClearMethod));
  if (expected === null || !isClearMethod(expected.method)) return;
  if (fingerprintClearKey(clear, salt, expected.method)?.value === expected.value) return;
  throw hsm.fail(
    'verification-failed',
    `the exported bytes are not the ${objectInWords(object.info)} (${expected.method}).`,
  );
}

async function previewExports(
  hsm: YubiHsm,
  calls: readonly { readonly key?: KeyRef }[],
): Promise<(readonly Finding[])[]> {
  const leftovers = await leftoverNotes(hsm);
  const all: (readonly Finding[])[] = [];
  for (const { key } of calls) {
    const payload = key === undefined ? null : await locate(hsm, key);
    const problems = blocks(...deviceProblem(hsm), payload === null ? null : keyProblem(hsm, payload));
    all.push(problems.length > 0 || payload === null ? problems : [...notesOf(hsm, payload), ...leftovers]);
  }
  return all;
}

async function exportClearKey(hsm: YubiHsm, ref: KeyRef, salt: Uint8Array | undefined): Promise<ClearKey> {
  const problem = deviceProblem(hsm).find((reason) => reason !== null);
  if (problem != null) throw hsm.fail('capability-missing', `${problem}.`);
  const payload = await locate(hsm, ref);
  const keyReason = keyProblem(hsm, payload);
  if (keyReason !== null)
    throw hsm.fail('key-not-extractable', `the ${objectInWords(payload.info)} cannot be exported: ${keyReason}.`);
  const clear = new ClearKey('aes', await clearBytes(hsm, payload, salt), usageOf(attributesOf(payload)));
  try {
    await requireSame(hsm, payload, clear);
  } catch (error) {
    clear.wipe();
    throw error;
  }
  return clear;
}

export const exportKey = yubihsmAction({
  spec: {
    name: 'export-key',
    summary: 'Read an extractable AES key in plaintext',
    effect: 'read',
    exposes: 'plaintext',
    input: object({ key: key('The key to export') }),
    outputs: { material: { type: 'artifact', lifetime: 'run', description: 'The key in plaintext' } },
  },
  previewAll: previewExports,
  perform: async (hsm, { args, salt }) => done({ material: await exportClearKey(hsm, args.key, salt) }),
});

/** The device has no RSA-OAEP for AES keys, so this computer wraps the key, and wipes it at once. */
export const wrapSecretKey = yubihsmAction({
  spec: {
    ...WRAP_SECRET_KEY,
    summary: 'Wrap an AES key with RSA-OAEP, in plaintext through this computer',
    exposes: 'plaintext',
    input: object({
      ...WRAP_SECRET_KEY.input.fields,
      mechanism: required({
        kind: 'enum',
        values: ['rsa-oaep-sha1', 'rsa-oaep-sha256'],
        description: 'The hash of RSA-OAEP',
      }),
    }),
  },
  previewAll: previewExports,
  async perform(hsm, { args: { key: ref, mechanism, 'public-key': publicKey }, salt }) {
    const clear = await exportClearKey(hsm, ref, salt);
    try {
      const oaep = { padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: WRAP_MECHANISMS[mechanism].hash };
      const bytes = new Uint8Array(publicEncrypt({ key: publicKey.pem, ...oaep }, clear.reveal()));
      return done({ data: { kind: 'wrapped-key', mechanism, bytes, payload: null } satisfies WrappedKey });
    } finally {
      clear.wipe();
    }
  },
});
