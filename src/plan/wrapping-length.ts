/**
 * Checks before the run that a key fits a wrapping key which does not exist yet. RSA-OAEP takes only a few hundred
 * bytes, depending on the length of the RSA key and on the hash. The device checks this itself for wrapping keys that
 * exist.
 */
import { blockMechanism, type Finding } from '../device/adapter.ts';
import type { KeyRecord } from '../keys/key-record.ts';
import { payloadSize } from '../keys/payload-size.ts';
import { oaepCapacity, WRAP_MECHANISMS, type WrapMechanism } from '../keys/wrap-mechanism.ts';
import type { Playbook, Scope, Step, Template } from '../playbook/model.ts';
import {
  isTemplateKnown,
  mayRun,
  previewArguments,
  stepsIn,
  templateReferences,
  templateValue,
} from './preview-arguments.ts';
import type { Route } from './routes.ts';

const MECHANISMS: Readonly<Record<string, WrapMechanism>> = WRAP_MECHANISMS;

/** Returns null if the key of the item fits, or if this is not known before the run. */
export function lengthProblem(
  { wrap, mechanism }: Route,
  { record, scope }: { readonly record: KeyRecord | null; readonly scope: Scope },
  playbook: Playbook,
): Finding | null {
  if (record === null || wrap === null || mechanism === null || wrap.spec.role?.kind !== 'wrap' || !mayRun(wrap, scope))
    return null;
  const { payload, wrappingKey } = wrap.spec.role;
  const isItem = templateReferences(wrap.with[payload] ?? NOTHING).some(({ kind }) => kind === 'key');
  if (!isItem || !isTemplateKnown(mechanism, scope)) return null;
  const { name, kind, hash = 'sha1' } = MECHANISMS[String(templateValue(mechanism, scope))] ?? { name: '', kind: null };
  const bits = modulusBits(wrap.with[wrappingKey] ?? NOTHING, [...playbook.prepare, ...playbook.each], scope);
  const bytes = payloadSize(record)?.usual;
  if (kind !== 'rsa-oaep' || bits === null || bytes === undefined || bytes <= oaepCapacity(bits, hash)) return null;
  return blockMechanism(
    `its ${bytes} bytes do not fit: ${name} takes at most ${oaepCapacity(bits, hash)} under the RSA key of ${bits} bits that the run creates`,
    'make that key longer, or wrap this key with aes-kwp under an AES key',
  );
}

const NOTHING: Template = { kind: 'literal', value: null };

/** Follows the public key of a pair back to the step that generates the pair. Returns null if there is no such step. */
function modulusBits(template: Template, steps: readonly Step[], scope: Scope): number | null {
  const [id, ...others] = stepsIn(templateReferences(template));
  const step = steps.find((candidate) => candidate.id === id);
  if (step === undefined || others.length > 0) return null;
  const bits = previewArguments(step, scope)['modulus-bits'];
  if (typeof bits === 'number') return bits;
  const [source, ...more] = Object.values(step.with).filter((value) => stepsIn(templateReferences(value)).length > 0);
  return source === undefined || more.length > 0 ? null : modulusBits(source, steps, scope);
}
