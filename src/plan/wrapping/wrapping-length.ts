/**
 * Checks before the run that a key fits a wrapping key which does not exist yet. RSA-OAEP takes only a few hundred
 * bytes, depending on the length of the RSA key and on the hash. The device checks this itself for wrapping keys that
 * exist.
 */
import { blockMechanism, type Finding } from '../../device/adapter.ts';
import type { Playbook, Scope, Step, Template } from '../../playbook/model.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { payloadSize, sizeInWords } from '../../primitives/keys/payload-size.ts';
import { mechanismNamed, oaepCapacity } from '../../primitives/keys/wrap-mechanism.ts';
import { isTemplateKnown, mayRun, stepsIn, templateReferences, templateValue } from '../steps/preview-arguments.ts';
import { type WrappingSteps, wrapsItem } from '../steps/routes.ts';

/** Returns null if the key of the item fits, or if this is not known before the run. */
export function lengthProblem(
  route: WrappingSteps,
  { record, scope }: { readonly record: KeyRecord | null; readonly scope: Scope },
  playbook: Playbook,
): Finding | null {
  const { wrap, mechanism } = route;
  if (record === null || wrap === null || mechanism === null || !mayRun(wrap, scope)) return null;
  if (!wrapsItem(route) || !isTemplateKnown(mechanism, scope)) return null;
  const { name, kind, hash = 'sha1' } = mechanismNamed(String(templateValue(mechanism, scope))) ?? {};
  const bits = wrappingPair(route, playbook, scope)?.bits ?? null;
  const bytes = payloadSize(record)?.usual;
  if (kind !== 'rsa-oaep' || bits === null || bytes === undefined || bytes <= oaepCapacity(bits, hash)) return null;
  return blockMechanism(
    `its ${sizeInWords(record, bytes)} do not fit: ${name} takes at most ${oaepCapacity(bits, hash)} under the RSA key of ${bits} bits that the run creates`,
    record.class === 'private'
      ? `rsa-aes-kwp-${hash} takes any length`
      : 'make that key longer, or wrap this key with aes-kwp under an AES key',
  );
}

const BITS = 'modulus-bits';

interface WrappingPair {
  readonly generator: Step;
  readonly bits: number;
}

/** Returns null if the route does not wrap under an RSA pair that the run generates. */
export function wrappingPair({ wrap }: WrappingSteps, { prepare, each }: Playbook, scope: Scope): WrappingPair | null {
  const key = wrap?.spec.role?.kind === 'wrap' ? wrap.with[wrap.spec.role.wrappingKey] : undefined;
  return key === undefined ? null : pairBehind(key, [...prepare, ...each], scope);
}

/** Follows the public key of a pair back to the step that generates the pair. */
function pairBehind(template: Template, steps: readonly Step[], scope: Scope): WrappingPair | null {
  const [id, ...others] = stepsIn(templateReferences(template));
  const step = steps.find((candidate) => candidate.id === id);
  if (step === undefined || others.length > 0) return null;
  const given = step.with[BITS];
  const bits =
    given === undefined
      ? step.spec.input.fields[BITS]?.default
      : isTemplateKnown(given, scope) && templateValue(given, scope);
  if (typeof bits === 'number') return { generator: step, bits };
  const [source, ...more] = Object.values(step.with).filter((value) => stepsIn(templateReferences(value)).length > 0);
  return source === undefined || more.length > 0 ? null : pairBehind(source, steps, scope);
}
