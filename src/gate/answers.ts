/** A need gives one of three answers. There is no default, and an error is thrown and is no answer. */
import type { Finding } from '../records/ledger/findings.ts';
import { DATA_REASONS, type KeyCause } from '../records/plans/causes.ts';
import type { Proof } from './what-stays.ts';

/** The only causes for which a need does not apply. Each text is a sentence about the object. */
export const CAUSES = {
  'no-substitute': 'it has no copy or successor of which this could be asked',
  'has-copy': 'it has a copy, so nothing changes for others',
  'is-replaced': 'it is replaced, so its material does not move',
  'not-exportable': 'it is not exportable',
  'cannot-decrypt': 'it cannot decrypt',
  'cannot-sign': 'it is no private key that signs',
  'no-fixed-hash': 'it has no copy or successor in AWS KMS that is an HMAC key',
  'no-prepared-key': 'no list names a prepared key for it in AWS KMS',
  'no-listed-usage': 'no list chooses a usage for it in AWS KMS',
  'no-later-setting': 'it has no copy in another Vault that needs a limit or an automatic rotation',
  'no-certificate': 'its device has no certificate for it',
  'certificates-stay': 'its certificates stay on the old device',
  'no-listed-file': 'no list names a file that is encrypted with it',
  'no-unconverted-file': 'no list names an unconverted file that it could decrypt',
  'no-old-version': 'the old version of no converted file needs it',
  'no-result': 'it has no re-encrypted version',
  'no-escrow': 'no migration names an escrow device for it',
  'no-import': 'neither the ledger nor an open key service shows an import of it',
  'no-backup': 'no mark, run or folder shows that it belongs to a backup',
  'no-tied-key': 'it is no trusted wrapping key that another key still needs',
  'no-token-name': 'no other key can have the name of its copy or successor',
  'not-stated': 'no statement that it is unused is in force',
  'no-objection': 'no check of another computer objects',
  reversible: 'it only loses a key usage, which a rollback enables again',
  'switched-on-again': 'this rollback enables the key usages of its source again',
  'own-object': 'keyferry has created it for its own work',
} as const;

type Cause = keyof typeof CAUSES;

export interface Met {
  readonly state: 'met';
  readonly proof: Proof;
  /** Only for the uses: those that a playbook has taken from the copy or successor, and the name of the old key. */
  readonly taken?: { readonly key: string; readonly uses: readonly string[] };
  /** Only for the key itself: the label of its copy or successor, if no list has chosen it. */
  readonly renamed?: { readonly key: string; readonly label: string } | undefined;
  /** Sentences that a plan or a check shows. They block nothing. */
  readonly warnings?: readonly string[];
}

export interface Open {
  readonly state: 'open';
  readonly finding: Finding;
  /** The end of a sentence about the object. It names the way on, unless the finding has a general one. */
  readonly reason: string;
  readonly cause?: KeyCause | undefined;
  /** The path of a listed file that needs the key. */
  readonly file?: string;
  /** The differences of a new certificate from its request, by their names in `allow_changed`. */
  readonly changed?: readonly string[];
  /** The uses that the copy lacks, if only this need knows of them. */
  readonly lost?: readonly string[];
  /** True if step 2 takes the key only with a new text in the input `unused`. */
  readonly needsNewStatement?: true;
}

export interface NotConcerned {
  readonly state: 'not-concerned';
  readonly cause: Cause;
  /** Sentences that a plan shows. They block nothing. */
  readonly warnings?: readonly string[];
}

export type Answer = Met | Open | NotConcerned;

export const met = (proof: Proof): Met => ({ state: 'met', proof });

export const open = (finding: Finding, reason: string, cause?: KeyCause): Open => ({
  state: 'open',
  finding,
  reason,
  cause,
});

export const openData = (code: keyof typeof DATA_REASONS): Open => open('open-data', DATA_REASONS[code], { code });

export const notConcerned = (cause: Cause): NotConcerned => ({ state: 'not-concerned', cause });
