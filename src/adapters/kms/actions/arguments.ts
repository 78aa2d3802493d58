/**
 * The shapes of arguments that several actions of AWS KMS share, and the meaning of values that people may also write
 * as text.
 */

import { optionalKey } from '../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { plainLabel } from '../../../primitives/keys/plain-label.ts';
import type { Shape } from '../../../primitives/schema/shape.ts';
import { optional } from '../../../primitives/schema/shape.ts';

export const aliasShape = {
  kind: 'string',
  pattern: '^alias/(?!aws/)[a-zA-Z0-9:/_-]{1,250}$',
  description: 'The alias, for example alias/payments',
} as const;

export const earlierAliasField = optional({
  kind: 'string',
  description: 'Another alias that an earlier run may have given to the key. It is used if `alias` does not exist',
});

interface AliasArguments extends Partial<Record<'alias' | 'earlier-alias', string | undefined>> {
  readonly like?: KeyRef | undefined;
  readonly 'successor-of'?: KeyRef | undefined;
}

/**
 * Returns the other aliases that an earlier run may have given to the key. Earlier releases named a key without a label
 * after its id, behind the same prefix.
 */
export function earlierAliasesIn(args: AliasArguments): readonly string[] {
  const { alias, 'earlier-alias': earlier = '' } = args;
  const old = args.like ?? args['successor-of'];
  const name = plainLabel(old?.newName?.label === undefined ? (old?.record?.certificateLabel ?? '') : '');
  const isUnlabelled = old?.locator.label === '' && name !== '' && alias?.endsWith(name) === true;
  const byId = isUnlabelled ? [alias.slice(0, -name.length) + old.locator.id] : [];
  return [...byId, earlier].filter((each) => each !== alias && RegExp(aliasShape.pattern).test(each));
}

export const likeField = optionalKey('The source key. With it, the plan reports keys that KMS does not support');

export const text = (description: string) => ({ kind: 'string', description }) as const;

/** Accepts several values, or one text with commas: an input of a playbook can only be text. */
export const textOr = <const Several extends Shape>(several: Several, description: string) =>
  ({ kind: 'union', of: [several, { kind: 'string' }], description }) as const;

/** Splits a text at the separator `next`. ARNs may contain commas, so not every comma separates two parts. */
const partsOf = (value: string, next: RegExp): string[] =>
  value
    .split(next)
    .map((part) => part.trim())
    .filter((part) => part !== '');

export const arnsOf = (value: string | readonly string[] = []): readonly string[] =>
  typeof value === 'string' ? partsOf(value, /,(?=\s*(?:arn:|[a-z0-9.-]+\.amazonaws\.com(?:\.cn)?\s*(?:,|$)))/) : value;

/** Throws `argument-invalid` if a text is not like `team=payments, stage=test`. */
export function textMapOf(value: string | Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
  if (typeof value !== 'string') return value;
  return Object.fromEntries(
    partsOf(value, /,/).map((part) => {
      const [, name, text] = /^([^=]+)=(.*)$/s.exec(part) ?? [];
      if (name === undefined || text === undefined)
        throw new KeyferryError('argument-invalid', `"${part}" must be like team=payments.`);
      return [name.trim(), text.trim()];
    }),
  );
}
