/** Declares what travels back from the receiving site of a handover: an examined copy, or a "no". */
import { dayOf } from '../primitives/encoding/quantities.ts';
import type { Fingerprint } from '../primitives/keys/fingerprint.ts';
import type { KeyRef, Usage } from '../primitives/keys/key-record.ts';
import type { Restrictions } from '../primitives/keys/restrictions.ts';
import type { DeviceConventions } from './conventions.ts';
import { recordedConventions } from './migration-abilities.ts';

/** All that the gate asks of a copy, as the other site has found it. Nothing here is a judgement. */
export interface ExaminedCopy {
  readonly adapter: string;
  readonly isSimulated: boolean;
  readonly uses: readonly Usage[];
  readonly restrictions: Restrictions;
  /** See KeyRecord. */
  readonly unusableState?: string | undefined;
  readonly isExportable: boolean;
  /** The users of a cluster who own or share the copy. */
  readonly users: readonly string[];
  /** The SHA-256 of its certificates and of those of their issuers, in hex. */
  readonly certificates: readonly string[];
  /** True if one of these certificates has the public key of the copy. */
  readonly isCertified: boolean;
  /** True if the device has shown that it cannot store a certificate. */
  readonly refusesCertificates: boolean;
  /** The RSA paddings in which the device has opened a sample. */
  readonly paddings: readonly string[];
  /** True if a key from elsewhere has the label and id of the copy. */
  readonly hasForeignNamesake: boolean;
  /** Receipts of release 0.6 lack this field and the following ones. */
  readonly conventions?: DeviceConventions | undefined;
  /** Its label and id in hex. The id is absent if the device has chosen it. */
  readonly name?: { readonly label: string; readonly id?: string | undefined } | undefined;
  /** The id of a key from elsewhere that has its label, or null if there is none. */
  readonly foreignId?: string | null | undefined;
  /** The uses of the objects that hold its public key, or null if the device has none. */
  readonly publicUses?: readonly Usage[] | null | undefined;
  /** Set if a public key from elsewhere has the label of such an object: the id of that key. */
  readonly foreignPublicId?: string | undefined;
  /** The hash and the usage of a key that has only one. */
  readonly hash?: string | undefined;
  readonly usage?: string | undefined;
}

export const conventionsIn = (copy: ExaminedCopy): DeviceConventions => copy.conventions ?? recordedConventions(copy);

/** A run adds these fields to its calls to a folder. They are no arguments, so that no playbook can leave them out. */
export interface Examination {
  readonly action: string;
  /** For the step that writes a receipt. */
  readonly examined?: ExaminedCopy;
  /** For the step that signs the receipts: the keys of the folder that the run could not confirm. */
  readonly unconfirmed?: readonly { readonly key: KeyRef; readonly reason: string }[];
}

export interface Confirmation {
  readonly isConfirmed: true;
  /** Undefined if keyferry 0.5.0 or earlier has written the receipt. */
  readonly examined: ExaminedCopy | undefined;
  /** Identifies the material that the receipt is about. It has the salt of the folder. */
  readonly fingerprint: Fingerprint | null;
  /** When the other site wrote the receipt, by its own clock, in milliseconds since the epoch. */
  readonly at: number;
  /** When this side asked the question that the receipt answers, in milliseconds since the epoch, or else 0. */
  readonly askedAt: number;
  /** The time of a question that the receipt does not answer. */
  readonly unansweredSince: number | undefined;
  /** Set if the key was packed again after the receipt: the time of the receipt. */
  readonly outdatedAt: number | undefined;
}

interface NoConfirmation {
  readonly isConfirmed: false;
  /** True if the other site has answered "no". False if no answer counts. */
  readonly isDenied: boolean;
  /** The end of a sentence about the key. */
  readonly reason: string;
}

/** The newest answer of the other site about a key. */
export type SiteAnswer = Confirmation | NoConfirmation;

/** This way needs no key pair, so it also works after the handover was closed. */
export const ASK_AGAIN = 'run handover-6-ask here, and handover-7-answer at the other site';

const IF_OLDER_FOLDER = 'if this folder lacks that question, ask again first';

/**
 * Says why a receipt is not enough for the loss of the old key, or returns null. A copy can be lost after its receipt,
 * so the other site must have looked at it after `since`. It cannot have looked before `packedAt`.
 */
export function whyStale(receipt: Confirmation, since: number, packedAt = 0): string | null {
  const { examined, askedAt, unansweredSince, outdatedAt = packedAt } = receipt;
  const isAwaited = unansweredSince !== undefined && unansweredSince >= since;
  const way = isAwaited ? 'run handover-7-answer at the other site' : ASK_AGAIN;
  if (examined === undefined)
    return (
      'its receipt is from an earlier version of keyferry, and does not say what the copy can do; ' +
      `upgrade keyferry at the other site, then ${way}`
    );
  if (isAwaited)
    return `the question of ${dayOf(unansweredSince)} has no answer for it yet; ${way}; ${IF_OLDER_FOLDER}`;
  if (unansweredSince === undefined && Math.max(askedAt, Math.min(packedAt, outdatedAt)) >= since) return null;
  return `nobody was asked since ${dayOf(since)} whether its copy still exists; ${way}`;
}
