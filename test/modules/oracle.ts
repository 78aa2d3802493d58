/** Calls oracle.py, which looks at tokens and moves keys without keyferry's code. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { installed } from '../support/runner/installed.ts';
import type { Computer, Token } from './modules.ts';

/** The keys of a source, by their labels. `fixed` is a non-exportable AES key, which needs a successor. */
export const ESTATE = ['aes', 'hmac', 'rsa', 'p256', 'fixed'] as const;
export type Label = (typeof ESTATE)[number];

export interface TokenObject {
  readonly class: string;
  readonly label: string;
  /** Only for secret and private keys. */
  readonly isSensitive?: boolean;
  /** Only for certificates. */
  readonly sha256?: string;
}

export interface Content {
  readonly objects: readonly TokenObject[];
  /** In hex: the ciphertext or the HMAC of one message, or the public key (SPKI) that has verified a signature. */
  readonly identities: Readonly<Partial<Record<Label, string>>>;
}

function ask<Answer>({ env, launcher }: Computer, request: object): Answer {
  installed('python3-pykcs11');
  const [program = '', ...args] = [...launcher, '/usr/bin/python3', join(import.meta.dirname, 'oracle.py')];
  const options = { env: { ...process.env, ...env }, input: JSON.stringify(request), stdio: 'pipe' } as const;
  return JSON.parse(execFileSync(program, args, options).toString());
}

export const fill = (computer: Computer, token: Token): Content =>
  ask(computer, { do: 'fill', token, labels: token.estate ?? ESTATE, isExportable: token.isSealed !== true });

/** Lists the objects of a token, and uses each key that has a label of the estate. */
export const look = (computer: Computer, token: Token): Content => ask(computer, { do: 'look', token });

/** Tries every wrapping mechanism, and returns the first way that works for each key. It deletes its copies. */
export const moveByHand = (
  computer: Computer,
  request: { readonly source: Token; readonly target: Token; readonly labels: readonly Label[] },
): Readonly<Partial<Record<Label, string>>> => ask(computer, { do: 'move', ...request });
