/** Chooses the key spec for the copy or successor of an HMAC key. The spec fixes the hash for ever. */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import { type Difference, FIXED_HASH, settingDifference } from '../../device/properties/differences.ts';
import {
  HASH_SETTINGS,
  hashInWords,
  hashOfSource,
  isHmacKey,
  isKmsHash,
  KMS_HASHES,
  type KmsHash,
  type NamedHash,
  namedHash,
  readHash,
} from '../../primitives/keys/hmac-hash.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { type ImportableSpec, importableSpec } from './key-model.ts';
import { type Derivation, derive, noSpec, noValue, specMismatch } from './routes.ts';

const SPECS: Readonly<Record<KmsHash, ImportableSpec>> = {
  sha224: 'HMAC_224',
  sha256: 'HMAC_256',
  sha384: 'HMAC_384',
  sha512: 'HMAC_512',
};

interface HashArguments {
  readonly like?: KeyRef | undefined;
  readonly 'hmac-hash'?: string | undefined;
}

export const isHmacSource = ({ record, locator }: KeyRef): boolean => isHmacKey(record ?? locator);

function hashFor({ like, 'hmac-hash': input }: HashArguments, fate: 'copy' | 'successor'): NamedHash | undefined {
  if (like === undefined || !isHmacSource(like)) return undefined;
  const key = like.record ?? { type: like.locator.type, bits: 0 };
  return namedHash(key, fate, { listed: like.listedHash, input: readHash(input) });
}

/** A KMS key from an earlier run keeps its hash, unless somebody names another one. */
export function withHashOf<Args extends HashArguments>(existing: KeyMetadata | undefined, args: Args): Args {
  const hash = readHash(args['hmac-hash']) ?? readHash(existing?.KeySpec);
  return hash === undefined ? args : { ...args, 'hmac-hash': hash };
}

function specOfHash({ hash, by }: NamedHash): Derivation<ImportableSpec> {
  if (isKmsHash(hash)) return derive(SPECS[hash]);
  return noValue(`${by} names ${hashInWords(hash)} for it, and AWS KMS has no HMAC with that hash`);
}

export function hmacSpecOfCopy(like: KeyRef, input: string | undefined, region: string): Derivation<ImportableSpec> {
  const named = hashFor({ like, 'hmac-hash': input }, 'copy');
  if (named === undefined) return specByLength(like, region);
  const { value: spec, problem } = specOfHash(named);
  // The type of a key allows no other hash.
  const way =
    like.locator.type === 'other'
      ? ''
      : '; if its applications use another hash, name it in the column hmac-hash of a list of keys';
  const refuse = way === '' ? noSpec : noValue;
  if (spec === null) return refuse(`${problem}${way}`);
  const mismatch = specMismatch(spec, like, region);
  if (mismatch === null) return derive(spec);
  return refuse(`${named.by} names ${hashInWords(named.hash)} for it, but ${mismatch}${way}`);
}

function specByLength(like: KeyRef, region: string): Derivation<ImportableSpec> {
  const bits = like.record?.bits ?? 0;
  const spec = importableSpec(`HMAC_${bits}`);
  if (spec !== undefined) return derive(spec);
  const fitting = KMS_HASHES.filter((hash) => specMismatch(SPECS[hash], like, region) === null);
  if (fitting.length === 0)
    return noSpec(`AWS KMS imports HMAC keys of 224 to 1024 bits, not ${bits}, whatever the input hmac_hash says`);
  const length = bits === 0 ? 'unknown length' : `${bits} bits`;
  return noValue(
    `no HMAC spec follows from a secret of ${length}; name the hash that its applications use (${fitting.join(', ')}) in ${HASH_SETTINGS}`,
    { cause: 'lacks-hash' },
  );
}

/** Returns undefined if nobody names a hash. */
export function hmacSpecOfSuccessor(args: HashArguments): Derivation<ImportableSpec> | undefined {
  const named = hashFor(args, 'successor');
  return named && specOfHash(named);
}

/** Says which hash the new key gets, unless the old key has the same one. */
export function hashDifferences(
  args: HashArguments,
  fate: 'copy' | 'successor',
  spec: ImportableSpec,
): readonly Difference[] {
  const [key, hash] = [args.like?.record, readHash(spec)];
  if (key === undefined || hash === undefined) return [];
  const own = hashOfSource(key);
  if (hash === own) return [];
  const named = hashFor(args, fate);
  const instead = own === undefined ? '' : ` instead of ${hashInWords(own)}`;
  const fact = `AWS KMS will always compute only ${hashInWords(hash)}${instead}`;
  const reason =
    named === undefined
      ? `${fact}, which is a guess from the length. Name the hash that the applications use in ${HASH_SETTINGS}`
      : `${fact}, as ${named.by} says`;
  return [settingDifference(FIXED_HASH, reason)];
}
