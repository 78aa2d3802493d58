/**
 * The canary of a playbook is one key, but a device can accept that kind of key and refuse another. So a run sends one
 * more canary for each other kind in its plan. This file has the kinds, and the steps that generate them.
 */
import type { AdapterSpec } from '../device/adapter.ts';
import { CURVES, type Curve, type KeyRecord } from '../primitives/keys/key-record.ts';
import type { Json, Playbook, Scope, Step } from './model.ts';

export type CanaryKind =
  | { readonly type: 'aes' | 'des3' | 'generic-secret' | 'rsa'; readonly bits: number }
  | { readonly type: 'ec'; readonly curve: Curve };

/** The canary of a parsed playbook. It knows the other actions of its device. */
export interface CanaryStep extends Step {
  readonly deviceActions?: AdapterSpec['actions'];
}

/** Playbooks wrap longer secrets with another mechanism, because RSA-OAEP takes no more under a key of 3072 bits. */
const MAX_SHORT_BITS = 2032;

/** Null if keyferry generates no such keys. */
export function canaryKindOf({ class: keyClass, type, bits, curve }: KeyRecord): CanaryKind | null {
  if (keyClass === 'public' || type === 'other') return null;
  if (type === 'generic-secret') return { type, bits: bits > MAX_SHORT_BITS ? bits : 256 };
  if (type !== 'ec') return { type, bits: { aes: 256, des3: 192, rsa: 2048 }[type] };
  const known = CURVES.find((each) => each === curve);
  return known === undefined ? null : { type, curve: known };
}

/** Keys with the same name need only one canary. Journals store these names. */
export function canaryName(kind: CanaryKind): string {
  if (kind.type === 'ec') return `ec ${kind.curve}`;
  return kind.type === 'generic-secret' && kind.bits > MAX_SHORT_BITS ? 'long generic-secret' : kind.type;
}

/** Returns the name of the kind of the playbook's own canary, or null if the playbook has no canary. */
export function ownCanaryName({ canary }: Pick<Playbook, 'canary'>, inputs: Scope['inputs']): string | null {
  const type = canary?.with.type;
  if (type?.kind === 'literal') return String(type.value);
  if (type?.kind === 'expression' && type.expression.references.every(({ kind }) => kind === 'input'))
    return String(type.expression.evaluate({ inputs, steps: {} }));
  return canary === null ? null : 'own';
}

/** Returns the step that generates such a canary, or null if the playbook's canary cannot stand for other kinds. */
export function canaryStep({ canary, each }: Playbook, kind: CanaryKind): Step | null {
  if (canary?.action !== 'generate-key' || each.some(({ spec }) => spec.role?.kind === 'retire')) return null;
  const { deviceActions }: CanaryStep = canary;
  const [action, args] = generation(kind);
  const spec = deviceActions?.[action];
  const { label } = canary.with;
  if (spec === undefined || label === undefined) return null;
  const literals = Object.entries({ ...args, extractable: true }).map(([name, value]) => [
    name,
    { kind: 'literal', value },
  ]);
  const id = `${canary.id}_${canaryName(kind).toLowerCase().replace(/\W/g, '_')}`;
  return { ...canary, id, action, spec, with: { ...Object.fromEntries(literals), label } };
}

function generation(kind: CanaryKind): readonly [action: string, args: Readonly<Record<string, Json>>] {
  if (kind.type === 'ec') return ['generate-ec-key-pair', { curve: kind.curve }];
  if (kind.type === 'rsa') return ['generate-rsa-key-pair', { purpose: 'signing', 'modulus-bits': kind.bits }];
  return ['generate-key', { type: kind.type, bits: kind.bits }];
}
