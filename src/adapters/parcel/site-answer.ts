/** Finds the newest answer of the other site about an old key. An answer is about material, never about a name. */
import { hash } from 'node:crypto';
import { ASK_AGAIN, type SiteAnswer } from '../../device/receipts.ts';
import { dayOf } from '../../primitives/encoding/quantities.ts';
import { type FingerprintMethod, sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import { type AttributeName, type KeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { type Packed, revisionOf } from './key-index.ts';
import { DENIED, type SeenAnswer } from './own-files.ts';
import type { Parcel } from './parcel.ts';
import type { Denial, Receipt } from './receipt-file.ts';
import { answerFor, askedQuestion, isAnsweredByEarlierRelease, questionIn } from './receipts.ts';

/** The use that a key needs for a fingerprint. The other methods work with retired keys too. */
const NEEDED_USE: Readonly<Partial<Record<FingerprintMethod, AttributeName>>> = {
  'encrypt-ecb': 'encrypt',
  'decrypt-ecb': 'decrypt',
  mac: 'sign',
  'wrap-kw': 'wrap',
};

/**
 * Says whether the file holds the material that the old key has now, or returns null if nothing can show it. The
 * retirement disables the use that computed the packed fingerprint. Then the check value decides. If the device
 * shows none, the step that disabled the use was the last one that could compare the key.
 */
function holds(parcel: Parcel, packed: Packed, { locator, record }: KeyRef): boolean | null {
  const fingerprint = parcel.fingerprintIn(packed);
  if (fingerprint === null) return null;
  if (fingerprint.method === locator.fingerprint?.method) return sameFingerprint(fingerprint, locator.fingerprint);
  const { bits, kcv } = packed.record;
  if (record !== undefined && record.bits !== bits) return false;
  if (kcv !== null && (record?.kcv ?? null) !== null) return record?.kcv === kcv;
  const use = NEEDED_USE[fingerprint.method];
  return use !== undefined && record?.attributes[use] !== true ? true : null;
}

/** Finds the files with the material of a key, the newest revision first, or says why there is none. */
function filesOf(parcel: Parcel, old: KeyRef): readonly Packed[] | string {
  const { folder } = parcel;
  const named = parcel.index.namesakes({ ...old.locator, serial: parcel.serial });
  const [unread] = named.length === 0 ? parcel.index.unread() : [];
  if (unread !== undefined) return `its file may be ${unread}, which cannot be read in ${folder}`;
  if (named.length === 0) return `no file of this key in ${folder}`;

  const files = named.filter((packed) => holds(parcel, packed, old) === true);
  if (files.length > 0) return files.sort((one, other) => revisionOf(other.file) - revisionOf(one.file));
  return named.every((packed) => holds(parcel, packed, old) === false)
    ? `no file of this key in ${folder}: the key that was packed under its name has other material; pack it again`
    : `it cannot be compared with its file in ${folder}, so no receipt is valid for it; ` +
        'use the state directory that packed it, or pack it again';
}

/** A public key travels in the file of its private key, which may have another name. */
export function packedKeyOf(parcel: Parcel, old: KeyRef): KeyRef {
  const { locator } = old;
  if (locator.class !== 'public' || locator.fingerprint === null) return old;
  const isPair = (packed: Packed): boolean => sameFingerprint(parcel.fingerprintIn(packed), locator.fingerprint);
  const named = parcel.index.namesakes({ ...locator, class: 'private', serial: parcel.serial });
  const pair = named.find(isPair) ?? parcel.index.pairWith(locator.fingerprint.value);
  if (pair === undefined) return old;
  const { id, label } = pair.record.locator;
  return { ...old, locator: { ...locator, class: 'private', id, label } };
}

interface Answered {
  readonly packed: Packed;
  readonly answer: Receipt | Denial;
}

/**
 * The other site answers for the newest revision, so an older one counts only until that one has an answer. A key that
 * is disabled may fit the files of several materials. The gate then compares it with the confirmed one.
 */
function newestAnswer(parcel: Parcel, files: readonly Packed[]): Answered | undefined {
  const all: Answered[] = [];
  for (const packed of files) {
    const answer = answerFor(parcel, packed);
    if (answer !== null) all.push({ packed, answer });
  }
  const byMaterial = groupBy(all, ({ packed }) => parcel.fingerprintIn(packed)?.value);
  const newest = [...byMaterial.values()].flatMap(([first]) => first ?? []);
  newest.sort((one, other) => other.answer.at - one.answer.at);
  return newest.find(({ answer }) => answer.kind === 'receipt') ?? newest[0];
}

const markOf = (text = ''): string => hash('sha256', text, 'base64url').slice(0, 12);

/** Returns a newer answer about the key that any computer has read, in any folder. Otherwise it remembers this one. */
function newerAnswer(parcel: Parcel, old: KeyRef, { packed, answer }: Answered): SeenAnswer | undefined {
  const own: SeenAnswer = {
    key: markOf(locatorName(old.locator)),
    parcel: markOf(parcel.serial),
    material: markOf(parcel.fingerprintIn(packed)?.value),
    holder: answer.kind === 'denial' ? DENIED : markOf(answer.device),
    at: answer.at,
    readAt: Date.now(),
  };
  // A key can go to several sites, whose receipts do not replace each other. A denial names no device.
  const mayBeAboutCopy = (seen: SeenAnswer): boolean =>
    (seen.parcel !== own.parcel || seen.material === own.material) && [DENIED, own.holder].includes(seen.holder);
  // The answer to a later question is newer, whatever the clock of the other site says.
  const wasAskedAfter = ({ readAt }: SeenAnswer): boolean => {
    const asked = askedQuestion(parcel);
    return asked !== null && asked.number === answer.answers && asked.askedAt > readAt;
  };
  const newer = parcel.seenAnswers
    .about(own.key)
    .find((seen) => mayBeAboutCopy(seen) && seen.at > own.at && !wasAskedAfter(seen));
  if (newer === undefined) parcel.seenAnswers.add(own);
  return newer;
}

const WAY_AFTER_NO = `if the copy is lost, roll back any retirement and hand it over again; otherwise ${ASK_AGAIN}`;

const no = (reason: string): SiteAnswer => ({ isConfirmed: false, isDenied: false, reason });
const denied = (reason: string): SiteAnswer => ({ isConfirmed: false, isDenied: true, reason });

/** Returns the end of a sentence about the key if the folder has no file with its material. */
export async function answerAbout(parcel: Parcel, old: KeyRef): Promise<SiteAnswer | string> {
  const files = filesOf(parcel, old);
  if (typeof files === 'string') return files;
  const answered = newestAnswer(parcel, files);
  const problem = (answered?.packed ?? files[0])?.problem;
  if (problem) return no(`its file in ${parcel.folder} is not accepted: ${problem}`);
  if (!parcel.hasSigners)
    return no(`receipts are valid only with a signature; add signed-by to ${parcel.name} in the devices file`);
  if (answered === undefined)
    return no(
      'no receipt with the signature of a person in signed-by; ' +
        'if the other site has the key, run handover-7-answer there',
    );

  const { packed, answer } = answered;
  const newer = newerAnswer(parcel, old, answered);
  if (answer.kind === 'denial')
    return denied(
      `the other site could not confirm its copy; ${WAY_AFTER_NO}; ` +
        `it answered on ${dayOf(answer.at)}: ${answer.reason}`,
    );
  if (newer?.holder === DENIED)
    return denied(
      `the other site could not confirm its copy on ${dayOf(newer.at)}, after this receipt; ${WAY_AFTER_NO}`,
    );
  if (newer !== undefined)
    return no(`its receipt is older than one of ${dayOf(newer.at)}; bring the newest folder, or ${ASK_AGAIN}`);

  // A question that only the folder knows can hold a key back, but only one of this side makes a receipt recent.
  const asked = askedQuestion(parcel);
  const question = asked ?? (await questionIn(parcel));
  const isUnanswered = question !== null && answer.answers !== question.number;
  if (isUnanswered && isAnsweredByEarlierRelease(parcel, question))
    return denied(`the other site has answered the newest question only for other keys; ${WAY_AFTER_NO}`);
  return {
    isConfirmed: true,
    at: answer.at,
    examined: answer.examined,
    fingerprint: parcel.fingerprintIn(packed),
    askedAt: asked === null || isUnanswered ? 0 : asked.askedAt,
    unansweredSince: isUnanswered ? question.askedAt : undefined,
    outdatedAt: parcel.index.after(packed.file).length > 0 ? answer.at : undefined,
  };
}
