/** An HMAC key in AWS KMS computes one hash for ever. That must be the hash which the applications use. */
import { isKind } from '../../device/adapter.ts';
import {
  HASH_SETTINGS,
  type HashChoice,
  hashInWords,
  impliesSha256,
  isHmacKey,
  isKmsHash,
  namedHash,
} from '../../keys/hmac-hash.ts';
import type { Locator } from '../../keys/key-record.ts';
import { namedKey } from '../../plan-model/key-list.ts';
import { refOn } from '../../proof/material.ts';
import { wayToGiveUp } from '../another-kms-key.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { isFoundKey, recordOfCopy } from '../substitute.ts';

export async function hmacHash(key: KeyAtRisk): Promise<Answer> {
  const { stays, old, substitute } = key;
  if (!isHmacKey(old.record)) return notConcerned('no-fixed-hash');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (!isFoundKey(substitute) || substitute.locator === undefined) return notConcerned('no-substitute');
  const { kind, locator, on } = substitute;
  const { settings, device } = on.bound;
  if (!isKind(settings, 'kms')) return notConcerned('no-fixed-hash');

  const record = recordOfCopy(substitute) ?? (await device.read(refOn(on.bound, locator), { kcv: false }));
  const actual = hashInWords(record.hmacHash ?? 'unknown');
  const fact = `its ${kind} on ${settings.name} computes only HMACs with ${actual}`;
  const seen = met(stays.seen(on.bound, `a ${kind} for HMACs with ${actual}`));
  const named = namedHash(old.record, kind, choiceFor(key));
  if (named === undefined) {
    if (record.hmacHash === 'sha256' && impliesSha256(old.record)) return seen;
    const way = `name their hash in ${HASH_SETTINGS}`;
    return open('guessed-hash', `${fact}, and nobody has confirmed that its applications use that hash; ${way}`);
  }
  if (named.hash !== record.hmacHash) {
    const keeping = `if ${actual} is right for this key, name it in the column hmac-hash of the list of keys of a migration`;
    const difference = `${fact}, but ${named.by} names ${hashInWords(named.hash)}`;
    return open('other-hash', `${difference}; ${keeping}; otherwise ${wayToAnother(key, locator, named.hash)}`);
  }
  return named.by === 'the old device'
    ? seen
    : met(stays.statement(`the applications use ${actual}, says ${named.by}`));
}

/** The run that has created the KMS key speaks only where the operator says nothing now. */
function choiceFor({ context, question, old, substitute }: KeyAtRisk): HashChoice {
  const migrations = context.ledger.consentsOf(old.record.locator.serial);
  const [listed] = migrations.flatMap((choices) => choices.listedHashOf(namedKey(old.record)) ?? []);
  const [written] = migrations.flatMap((choices) => choices.hmacHash ?? []);
  const serial = isFoundKey(substitute) ? substitute.locator?.serial : undefined;
  const arrival = question.fresh ?? old.entry?.arrivals.find(({ locator }) => locator.serial === serial);
  return {
    listed: migrations.some(({ keys }) => keys !== undefined) ? listed : old.entry?.listedHash,
    input: question.hmacHash ?? written ?? arrival?.by.hmacHash,
  };
}

function wayToAnother(key: KeyAtRisk, locator: Locator, hash: string): string {
  const { old, substitute } = key;
  const { bits } = old.record;
  const isTooShort = substitute.kind === 'copy' && bits > 0 && bits < Number(hash.slice('sha'.length));
  if (!isKmsHash(hash) || isTooShort)
    return `keep the old key, or move it to another device, because AWS KMS cannot use it with ${hashInWords(hash)}`;
  const option = substitute.kind === 'successor' ? ' with -i replace_alias=true' : '';
  return `${wayToGiveUp(key, locator)}, and migrate the key again${option}, which moves the alias to a new KMS key`;
}
