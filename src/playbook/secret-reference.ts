/**
 * References to secrets in a devices file, for example `{ env: CLASSIC_PIN }`. They say where a secret is stored. They
 * may be printed and written to the journal, but the secrets never.
 */
import type { DeviceSettings } from '../device/adapter.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import { type Problems, type SourceNode, textOf } from './source-tree.ts';

export type SecretReference =
  | { readonly env: string }
  | { readonly file: string }
  /** A program and its arguments, run without a shell. The first line of its output is the secret. */
  | { readonly command: readonly string[] }
  /** The question for the operator. */
  | { readonly prompt: string };

export const SECRET_SOURCES = ['env', 'file', 'command', 'prompt'] as const;

function isSecretReference(value: unknown): value is SecretReference {
  if (typeof value !== 'object' || value === null) return false;
  const keys = Object.keys(value);
  return keys.length === 1 && SECRET_SOURCES.some((source) => source === keys[0]);
}

/** Describes the reference for messages, without the secret. */
export function describeSecretReference(reference: SecretReference): string {
  if ('env' in reference) return `the environment variable ${reference.env}`;
  if ('file' in reference) return `the file ${reference.file}`;
  return 'command' in reference ? `the command ${reference.command[0] ?? ''}` : 'the answer';
}

const SHOW = '{ env: NAME }, { file: PATH }, { command: [PROGRAM, …] } or { prompt: QUESTION }';

/**
 * Returns undefined after reporting a problem. The message never contains the value, because it may be the secret
 * itself.
 */
export function readSecretReference(
  node: SourceNode,
  problems: Problems,
  expand: (path: string) => string,
): SecretReference | undefined {
  if (node.kind === 'broken') return undefined;
  if (node.kind !== 'map') {
    problems.add(
      node.place,
      'the devices file must not contain a secret',
      `say where keyferry finds the secret: ${SHOW}`,
    );
    return undefined;
  }
  const [entry, ...more] = node.entries;
  if (entry === undefined || more.length > 0) {
    problems.add(node.place, 'a secret needs exactly one source', SHOW);
    return undefined;
  }
  const text = textOf(entry.value);
  switch (entry.key) {
    case 'env':
      if (text !== undefined && /^[A-Za-z_][A-Za-z0-9_]*$/.test(text)) return { env: text };
      break;
    case 'file':
      if (text !== undefined && text !== '') return { file: expand(text) };
      break;
    case 'prompt':
      if (text !== undefined && text !== '') return { prompt: text };
      break;
    case 'command': {
      const words = entry.value.kind === 'list' ? entry.value.items.map(textOf) : [];
      if (words.length > 0 && words[0] !== '' && words.every((word) => word !== undefined)) return { command: words };
      problems.add(
        entry.value.place,
        'a command is a list of texts: the program and its arguments',
        'for example { command: [pass, show, hsm] }',
      );
      return undefined;
    }
    default:
      // The message must not contain this key. The author may have written the secret itself here by mistake.
      problems.add(
        entry.keyPlace,
        'keyferry does not know this source of a secret',
        suggestion(entry.key, SECRET_SOURCES) ?? SHOW,
      );
      return undefined;
  }
  problems.add(
    entry.value.place,
    entry.key === 'env' ? 'must be the name of an environment variable' : `${entry.key} must be text`,
  );
  return undefined;
}

/** Returns the names of the settings that are secrets. */
export const secretSettings = ({ values }: DeviceSettings): readonly string[] =>
  Object.keys(values).filter((name) => isSecretReference(values[name]));

/** Returns the reference in a secret setting. Throws `secret-unavailable` if the device does not have this setting. */
export function secretSettingOf(settings: DeviceSettings, setting: string): SecretReference {
  const value = Object.hasOwn(settings.values, setting) ? settings.values[setting] : undefined;
  if (isSecretReference(value)) return value;
  throw new KeyferryError('secret-unavailable', `The device ${settings.name} has no ${setting} in the devices file.`, {
    device: settings.name,
    hint: `Add it: ${setting}: { env: … }`,
  });
}
