/** The input `allow_changed` names the ways in which a new certificate may differ from its request. */
import { lossesIn } from './allowed-losses.ts';

/** `unknown`: nothing shows any more what was requested. */
export const CHANGE_NAMES = ['subject', 'issuer', 'names', 'uses', 'restrictions', 'unknown'] as const;
export type ChangeName = (typeof CHANGE_NAMES)[number];

export interface CertificateChange {
  readonly name: ChangeName;
  /** The end of a sentence about the certificate, for example `lacks the name shop.example`. */
  readonly text: string;
}

export const allowedChanges = (inputs: Readonly<Record<string, string>>): readonly string[] =>
  lossesIn(inputs.allow_changed);

/** Returns each name once, in the order of `CHANGE_NAMES`. */
export const sortedChanges = (names: readonly string[]): readonly ChangeName[] =>
  CHANGE_NAMES.filter((name) => names.includes(name));

export const changesInWords = (changes: readonly CertificateChange[]): string =>
  changes.map(({ text }) => text).join('; it ');
