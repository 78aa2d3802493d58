/** The input `allow_changed` names the ways in which a new certificate may differ from its request. */
import { lossesIn } from './allowed-losses.ts';

/**
 * `issuer-key`: the issuer has the old name, but another key. `validity`: the certificate or its chain is not valid
 * today. `unknown`: nothing shows any more what was requested.
 */
export const CHANGE_NAMES = [
  'subject',
  'issuer',
  'issuer-key',
  'names',
  'uses',
  'restrictions',
  'validity',
  'unknown',
] as const;

/** `issuer:NAME` stands for one new issuer, and `issuer` for all of them. */
export type ChangeName = (typeof CHANGE_NAMES)[number] | `issuer:${string}`;

const isNamedIssuer = (name: string): name is `issuer:${string}` => /^issuer:./.test(name);

/** Commas and spaces separate the names in the input, so hyphens take the place of all punctuation. */
export function namedIssuer(commonName: string): ChangeName {
  const words = commonName
    .normalize('NFKC')
    .toLowerCase()
    .match(/[\p{L}\p{N}]+/gu);
  return `issuer:${words?.join('-') ?? 'unnamed'}`;
}

export interface CertificateChange {
  readonly name: ChangeName;
  /** The end of a sentence about the certificate, for example `lacks the name shop.example`. */
  readonly text: string;
}

export function allowedChanges({ allow_changed: text = '' }: Readonly<Record<string, string>>): readonly string[] {
  return text.split(',').flatMap((part) => {
    const issuer = /^issuer:\s*(?:CN=)?(.+)/i.exec(part.trim())?.[1];
    return issuer === undefined ? lossesIn(part) : namedIssuer(issuer);
  });
}

export function isAllowedChange(name: string, allowed: readonly string[]): boolean {
  const isAboutIssuer = name === 'issuer-key' || isNamedIssuer(name);
  return allowed.includes(name) || (isAboutIssuer && allowed.includes('issuer'));
}

/** Returns each known name once, in the order of `CHANGE_NAMES`, and then the named issuers. */
export const sortedChanges = (names: readonly string[]): readonly ChangeName[] => [
  ...CHANGE_NAMES.filter((name) => names.includes(name)),
  ...new Set(names.filter(isNamedIssuer).sort()),
];

export const changesInWords = (changes: readonly CertificateChange[]): string =>
  changes.map(({ text }) => text).join('; it ');
