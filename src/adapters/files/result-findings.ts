/** Previews the steps that write results beside files. */

import type { BoundDevice, Finding } from '../../device/adapter.ts';
import { boundDevice, type FilesConnection } from '../../device/built-in/connection.ts';
import { type Arguments, block, note } from '../../device/kit/action.ts';
import { DATA_CIPHERS, type DataCipherName, GCM_TAG_BYTES } from '../../formats/encrypted-data/data-cipher.ts';
import { dataKeyAlgorithm } from '../../formats/encrypted-data/data-key.ts';
import {
  isKeyRef,
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  type KeyType,
  labelText,
  locatorName,
} from '../../keys/key-record.ts';
import { isWrappedKey, type WrappedKey } from '../../keys/wrapped-key.ts';
import { statIfThere } from '../../storage/read-file.ts';
import { cmsRefusal, dataKeyFile, IN_CLEAR, unknownAlgorithm } from './data-key-source.ts';
import { earlierFindings, rowIn } from './earlier-result.ts';
import { isBetweenTokens, kekFacts, keyInWords, newAlgorithm, serviceFormatOf } from './keks.ts';
import { versionUnder } from './later-migration.ts';
import { originalPath } from './reencrypted-file.ts';
import { itemMessage } from './result-proof.ts';

/** The new key uses the same mode. If an AES key replaces a 3DES key, the cipher changes with it. */
export const newCipher = (old: DataCipherName, type: KeyType): DataCipherName =>
  old === 'des3-cbc' && type === 'aes' ? 'aes-cbc' : old;

export async function reencryptionFindings(context: FilesConnection, args: Arguments): Promise<readonly Finding[]> {
  const path = String(args.path);
  const { 'old-key': oldKey, 'new-key': newKey } = args;
  // If a key was not found, the step that looks for it has already reported this.
  if (!isKeyRef(oldKey) || !isKeyRef(newKey)) return [];
  const earlier = await earlierFindings(path, rowIn(args, oldKey, newKey), context.devices);
  if (earlier.some(({ level }) => level !== 'note')) return earlier;
  const algorithm = String(args.algorithm ?? '');
  if (!isCipher(algorithm)) return [block(unknownAlgorithm(algorithm, Object.keys(DATA_CIPHERS)))];
  const stats = await statIfThere(await versionUnder(path, oldKey, context.devices));
  const size = Number(stats?.size ?? 0);
  const reasons = [
    ...formProblems(algorithm, size, String(args.iv ?? ''), String(args.aad ?? '')),
    ...(await keyProblems(context, oldKey, algorithm, ['decrypt'], size)),
    ...(await keyProblems(context, newKey, newCipher(algorithm, newKey.locator.type), ['encrypt', 'decrypt'], size)),
  ];
  const user = process.getuid?.() ?? 0;
  if (stats !== null && user !== 0 && Number(stats.uid) !== user)
    reasons.push(`the file belongs to another user, and only that user or root can replace it`);
  if (reasons.length > 0) return reasons.map(block);
  if (algorithm === 'aes-gcm' || args.sha256) return earlier;
  return [...earlier, note('not authenticated: the manifest has no SHA-256')];
}

const isCipher = (name: string): name is DataCipherName => Object.hasOwn(DATA_CIPHERS, name);

function formProblems(algorithm: DataCipherName, size: number, iv: string, aad: string): string[] {
  const { block: blockBytes, iv: ivBytes } = DATA_CIPHERS[algorithm];
  const actual = iv.length / 2;
  const problems: string[] = [];
  if (actual === 0 || (ivBytes !== null && actual !== ivBytes))
    problems.push(
      `${algorithm} needs an IV${ivBytes === null ? '' : ` of ${ivBytes} bytes`}, and the row has ${actual === 0 ? 'none; if the file begins with its IV, repeat it in the row' : `${actual} bytes`}`,
    );
  if (aad !== '' && blockBytes > 0) problems.push(`${algorithm} has no additional authenticated data`);
  if (blockBytes === 0 ? size < GCM_TAG_BYTES : size === 0 || size % blockBytes !== 0)
    problems.push(
      `the file has ${size} bytes, which is not a possible length for ${algorithm}; the file may be cut off`,
    );
  return problems;
}

async function keyProblems(
  context: FilesConnection,
  key: KeyRef,
  algorithm: DataCipherName,
  usage: readonly ('encrypt' | 'decrypt')[],
  size: number,
): Promise<string[]> {
  const bound = context.devices.get(key.device);
  if (bound === undefined) return [];
  const { name } = bound.settings;
  const limit = bound.description.capabilities.ciphers?.[algorithm];
  if (limit === undefined) return [`${name} cannot use ${algorithm}`];
  const record = await recordOf(context, bound, key);
  const what = `the key "${labelText(key.locator.label) ?? key.locator.id}" on ${name}`;
  if (typeof record === 'string') return [record];
  if (record.type !== DATA_CIPHERS[algorithm].keyType)
    return [`${what} is ${record.type}, which ${algorithm} cannot use`];
  const missing = usage.filter((use) => record.attributes[use as keyof KeyAttributes] !== true);
  return [
    ...(missing.length === 0 ? [] : [`${what} may not ${missing.join(' or ')}`]),
    ...(limit !== null && size - GCM_TAG_BYTES > limit
      ? [`${name} accepts at most ${limit.toLocaleString('en-US')} bytes of ${algorithm} in one call`]
      : []),
  ];
}

function recordOf(
  { keys: records }: FilesConnection,
  { device }: BoundDevice,
  key: KeyRef,
): Promise<KeyRecord | string> {
  const name = `${key.device}/${locatorName(key.locator)}`;
  const record = records.get(name) ?? device.read(key, { kcv: false }).catch(itemMessage);
  records.set(name, record);
  return record;
}

/**
 * Reports whether the data key stays inside the devices, and whether a wrong old key would be detected. `because` says
 * why the data key must pass through memory in plaintext, and is null if it need not.
 */
export async function dataKeyResultFindings(
  context: FilesConnection,
  args: Arguments,
  because: string | null,
): Promise<readonly Finding[]> {
  const { from, 'old-key': oldKey, 'new-key': newKey, sha256 } = args;
  const path = String(args.path);
  if (!isWrappedKey(from) || !isKeyRef(oldKey) || !isKeyRef(newKey)) return [];
  const earlier = await earlierFindings(path, rowIn(args, oldKey, newKey), context.devices);
  if (earlier.some(({ level }) => level !== 'note')) return earlier;
  const { mechanism } = from;
  if (from.bytes.length === 0)
    return [block(`it is encrypted with another key now, and ${originalPath(path)} is deleted`)];
  const isProven =
    (await serviceFormatOf(context, oldKey)) !== undefined ||
    mechanism === 'aes-gcm' ||
    dataKeyAlgorithm(mechanism)?.isAuthenticated === true ||
    Boolean(sha256);
  const doubt = isProven
    ? []
    : [note(`${mechanism} does not detect a wrong key; add the SHA-256 of the data key to the manifest`)];
  if (because === null) return [...earlier, note('its data key stays inside the devices'), ...doubt];
  const exposure = note(`its data key passes through the memory of this computer IN PLAINTEXT: ${because}`);
  if (!isBetweenTokens(context, oldKey, newKey))
    return [...earlier, ...(await conversionFindings(context, args, { oldKey, newKey, from })), exposure, ...doubt];
  const cipher = IN_CLEAR[mechanism];
  if (cipher === undefined) return [block(because)];
  const problems = [
    ...(await keyProblems(context, oldKey, cipher, ['decrypt'], 0)),
    ...(await keyProblems(context, newKey, cipher, ['encrypt', 'decrypt'], 0)),
  ];
  return [...earlier, ...problems.map(block), exposure, ...doubt];
}

/** Says whether both keys can do their part, and what changes for the applications. */
async function conversionFindings(
  context: FilesConnection,
  args: Arguments,
  { oldKey, newKey, from }: { readonly oldKey: KeyRef; readonly newKey: KeyRef; readonly from: WrappedKey },
): Promise<readonly Finding[]> {
  const { mechanism, iv } = from;
  const [old, next] = [await kekFacts(context, oldKey), await kekFacts(context, newKey)];
  const unable = (key: KeyRef, what: string, problem: string | undefined): Finding =>
    block(
      `${keyInWords(boundDevice(context, key), key)} cannot ${what}${problem === undefined ? '' : `: it ${problem}`}`,
    );
  if (!old.opens.includes(mechanism) && args['can-unwrap'] !== true) {
    const others = old.opens.length === 0 ? undefined : `has only ${old.opens.join(', ')}`;
    return [unable(oldKey, `decrypt data keys with ${mechanism}`, old.problem ?? others)];
  }
  const algorithm = await newAlgorithm(context, { oldKey, newKey }, mechanism);
  if (algorithm === undefined) {
    const problem =
      next.serviceFormat === undefined
        ? 'must be a key in a PKCS#11 device, AWS KMS or Vault that may encrypt and decrypt'
        : next.problem;
    return [unable(newKey, 'encrypt data keys', problem)];
  }
  const file = await dataKeyFile(context, String(args.path), {
    key: oldKey,
    iv,
    isWhole: old.serviceFormat !== undefined,
  });
  if (file.algorithm !== null && file.algorithm !== algorithm) return [block(cmsRefusal(algorithm))];
  const { name } = boundDevice(context, newKey).settings;
  if (next.serviceFormat !== undefined)
    return [
      note(`it gets the format ${algorithm}, so applications must then call ${name} to decrypt it`),
      ...(args.aad ? [note('the new ciphertext is not bound to the additional authenticated data of the row')] : []),
    ];
  return algorithm === mechanism ? [] : [note(`applications must then decrypt it with ${algorithm} on ${name}`)];
}
