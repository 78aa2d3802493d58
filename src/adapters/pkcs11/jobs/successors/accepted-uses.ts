/**
 * An old key may have uses that no standard mechanism of its type can perform. Its successor keeps them if the device
 * allows that, because applications search by them, and vendors have mechanisms of their own. Other devices refuse such
 * a key: an nShield generates no EC key that may wrap (https://github.com/openssl-projects/pkcs11-provider/issues/791).
 */
import type { Finding } from '../../../../device/adapter.ts';
import { note } from '../../../../device/kit/action.ts';
import { lossesIn } from '../../../../primitives/keys/allowed-losses.ts';
import type { KeyAttributes, Usage } from '../../../../primitives/keys/key-record.ts';
import type { Token } from '../../token.ts';

export interface IdleChoice {
  /** The uses of the old key that its type cannot perform. */
  readonly idle: readonly Usage[];
  /** The argument `allow-lost`. */
  readonly allowLost: string | undefined;
  /** Tries to generate the successor without these uses. Returns no finding if that works. */
  readonly trial: (dropped: readonly Usage[]) => Promise<readonly Finding[]>;
}

const isRefused = (findings: readonly Finding[]): boolean => findings.some(({ level }) => level === 'block');

/** Returns the uses that the successor does not get. Where nothing can be tried, `allow-lost` decides. */
export async function droppedUses({ idle, allowLost = '', trial }: IdleChoice): Promise<readonly Usage[]> {
  const findings = idle.length === 0 ? [] : await trial([]);
  if (findings.length === 0) return [];
  return isRefused(findings) ? idle : idle.filter((use) => lossesIn(allowLost).includes(use));
}

export async function trialFindings({ name }: Token, choice: IdleChoice): Promise<readonly Finding[]> {
  const dropped = await droppedUses(choice);
  const findings = await choice.trial(dropped);
  if (dropped.length === 0 || isRefused(findings)) return findings;
  return [
    ...findings,
    note(`its successor on ${name} lacks ${dropped.join(', ')}, which a key of this type cannot do`),
  ];
}

/** With `undefined`, a template leaves these uses out, so that they are not compared either. */
export function withUses(attributes: KeyAttributes, uses: readonly Usage[], value: false | undefined): KeyAttributes {
  return { ...attributes, ...Object.fromEntries(uses.map((use) => [use, value])) };
}
