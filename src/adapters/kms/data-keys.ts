/** Data keys (DEKs) under KMS keys. A ciphertext is the `CiphertextBlob` of Encrypt, without an encryption context. */
import type { EncryptionAlgorithmSpec, KeyMetadata } from '@aws-sdk/client-kms';
import type { HoldsKeks, ShowsPaddings } from '../../device/abilities.ts';
import { done } from '../../device/kit/action.ts';
import { searchFindings } from '../../device/kit/kek-actions.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { type ArgsOf, object, optional } from '../../primitives/schema/shape.ts';
import { aliasShape, earlierAliasField } from './actions/arguments.ts';
import { findKey as findImportedKey } from './actions/find-key.ts';
import { type KmsConnection, kmsAction } from './connection.ts';
import { isNamed } from './errors.ts';
import { labelOf } from './key-model.ts';
import { describeKey, inWords, keyIdOf, refOf } from './locate.ts';

/** Applications must pass the key id and the algorithm with a ciphertext of an RSA key, so its name has the latter. */
const FORMATS = {
  secret: { name: 'aws-kms', algorithm: 'SYMMETRIC_DEFAULT' },
  pair: { name: 'aws-kms-rsa-oaep-sha256', algorithm: 'RSAES_OAEP_SHA_256' },
} as const satisfies Record<string, { name: string; algorithm: EncryptionAlgorithmSpec }>;

const formatOf = ({ locator }: KeyRef) => FORMATS[locator.class === 'secret' ? 'secret' : 'pair'];

function problemOf({ KeyState: state, KeyUsage: usage }: KeyMetadata): string | undefined {
  if (usage !== 'ENCRYPT_DECRYPT') return `has the usage ${usage}, and not ENCRYPT_DECRYPT`;
  return state === 'Enabled' ? undefined : `is in the state ${state}`;
}

function nullIfUnreadable(error: unknown): null {
  if (isNamed(error, 'InvalidCiphertextException', 'IncorrectKeyException')) return null;
  throw error;
}

const PADDINGS: Readonly<Partial<Record<EncryptionAlgorithmSpec, string>>> = {
  RSAES_OAEP_SHA_1: 'rsa-oaep-sha1',
  RSAES_OAEP_SHA_256: 'rsa-oaep-sha256',
};

export const holdsKeks = (kms: KmsConnection): HoldsKeks & ShowsPaddings => ({
  async paddingsOf(key) {
    const { EncryptionAlgorithms: algorithms = [] } = await describeKey(kms, key);
    return { paddings: algorithms.flatMap((algorithm) => PADDINGS[algorithm] ?? []), isTried: false };
  },
  async describeKek(key) {
    const [problem, { name }] = [problemOf(await describeKey(kms, key)), formatOf(key)];
    const formats = problem === undefined ? [name] : [];
    return { opens: formats, seals: formats, serviceFormat: name, problem };
  },
  async openDataKey({ key, bytes }) {
    const input = { KeyId: keyIdOf(kms, key), CiphertextBlob: bytes, EncryptionAlgorithm: formatOf(key).algorithm };
    const what = `decrypt a data key with the ${inWords(key.locator)}`;
    return (await kms.callSeen('Decrypt', input, what).catch(nullIfUnreadable))?.Plaintext ?? null;
  },
  async sealDataKey({ key, bytes }) {
    const input = { KeyId: keyIdOf(kms, key), Plaintext: bytes, EncryptionAlgorithm: formatOf(key).algorithm };
    const what = `encrypt a data key with the ${inWords(key.locator)}`;
    const { CiphertextBlob: data } = await kms.callSeen('Encrypt', input, what);
    if (data === undefined) throw kms.fail('reply-malformed', `could not ${what}: the answer has no ciphertext.`);
    return { data, iv: new Uint8Array(0) };
  },
  async readsDataKey(key, bytes) {
    const [id, { algorithm }] = [keyIdOf(kms, key), formatOf(key)];
    const input = {
      ...{ CiphertextBlob: bytes, SourceKeyId: id, DestinationKeyId: id },
      ...{ SourceEncryptionAlgorithm: algorithm, DestinationEncryptionAlgorithm: algorithm },
    };
    try {
      const what = `try the ${inWords(key.locator)} on a data key`;
      return (await kms.callSeen('ReEncrypt', input, what).catch(nullIfUnreadable))?.CiphertextBlob !== undefined;
    } catch (error) {
      // A key that is lost or disabled concerns only its own files.
      if (isNamed(error, 'NotFoundException', 'DisabledException', 'KMSInvalidStateException')) return false;
      throw error;
    }
  },
});

const KEY_ID = /^([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|mrk-[0-9a-f]{32})$/;

/** Labels are not unique in KMS, so any other name stands for an alias. */
async function keyNamed(kms: KmsConnection, name: string): Promise<KeyRef> {
  const reference = KEY_ID.test(name) || /^(alias\/|arn:)/.test(name) ? name : `alias/${name}`;
  const isValid = /^[\w/:-]{1,2048}$/.test(reference);
  const metadata = isValid
    ? await kms.lookRepeatedly(async () => (await kms.describe(reference)) ?? undefined)
    : undefined;
  if (metadata === undefined)
    throw kms.fail('key-not-found', `${reference} does not exist in ${kms.region}. Name the key by its id or alias.`);
  return refOf(kms, metadata, labelOf(metadata, await kms.catalog.tagsOf(metadata.KeyId ?? '')));
}

const input = object({
  ...findImportedKey.spec.input.fields,
  alias: optional(aliasShape),
  'earlier-alias': earlierAliasField,
  name: optional({
    kind: 'string',
    description: 'Instead of alias, for a key of any origin: its id, its ARN, or its alias with or without alias/',
  }),
});

/** Rejects unless the step has exactly one of `alias` and `name`. */
function requireOneName(kms: KmsConnection, { alias, name }: ArgsOf<typeof input>): void {
  if ((alias === undefined) === (name === undefined))
    throw kms.fail('argument-invalid', 'find-key needs either alias or name.');
}

/** With `name`, find-key finds the keys that manifests name. */
export const findKey = kmsAction({
  spec: { ...findImportedKey.spec, summary: 'Find the one key with a given alias or id', input },
  preview: async (kms, { name, ...args }, salt) =>
    name === undefined
      ? ((await findImportedKey.preview?.(kms, args, salt)) ?? [])
      : await searchFindings(keyNamed(kms, name)),
  async perform(kms, call) {
    requireOneName(kms, call.args);
    const { name, alias = '', ...others } = call.args;
    if (name !== undefined) return done({ key: await keyNamed(kms, name) });
    return await findImportedKey.perform(kms, { ...call, args: { alias, ...others } });
  },
});
