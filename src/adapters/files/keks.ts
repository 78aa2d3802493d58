/** Asks devices what their keys can do with data keys in plaintext, and chooses the algorithm of each result. */

import type { KekFacts } from '../../device/abilities.ts';
import { type BoundDevice, isKind } from '../../device/adapter.ts';
import { boundDevice, type FilesConnection } from '../../device/built-in/connection.ts';
import { type KeyRecord, type KeyRef, labelText, locatorName } from '../../primitives/keys/key-record.ts';

export type KekRun = Pick<FilesConnection, 'devices' | 'names' | 'keys' | 'certificateFolders' | 'fileStates'>;

const NO_USE: KekFacts = { opens: [], seals: [] };

/** Thousands of files share a few keys. An answer lasts as long as the connection's records of keys. */
const ANSWERS = new WeakMap<KekRun['keys'], Map<string, Promise<unknown>>>();

/** Asks each question once in a plan or a run. A failed call is no answer, so the next file asks again. */
export function askOnce<Answer>(run: KekRun, question: string, ask: () => Promise<Answer>): Promise<Answer> {
  const known = ANSWERS.get(run.keys) ?? new Map<string, Promise<unknown>>();
  ANSWERS.set(run.keys, known);
  let answer = known.get(question) as Promise<Answer> | undefined;
  if (answer === undefined) {
    answer = ask();
    known.set(question, answer);
    answer.catch(() => known.delete(question));
  }
  return answer;
}

export const kekName = ({ device, locator }: KeyRef): string => `${device}/${locatorName(locator)}`;

export const kekFacts = (run: KekRun, key: KeyRef): Promise<KekFacts> =>
  askOnce(run, `facts ${kekName(key)}`, async () => (await boundDevice(run, key).device.describeKek?.(key)) ?? NO_USE);

export const kekRecord = (run: KekRun, key: KeyRef): Promise<KeyRecord> =>
  askOnce(run, `record ${kekName(key)}`, () => boundDevice(run, key).device.read(key, { kcv: false }));

const isToken = (run: KekRun, key: KeyRef): boolean => isKind(boundDevice(run, key).settings, 'pkcs11');

/** Between PKCS#11 devices, a data key keeps its algorithm unless its row chooses another one. */
export const isBetweenTokens = (run: KekRun, ...keys: readonly KeyRef[]): boolean =>
  keys.every((key) => isToken(run, key));

/** Returns undefined unless the key belongs to a service that has a format of its own. */
export const serviceFormatOf = async (run: KekRun, key: KeyRef): Promise<string | undefined> =>
  !run.devices.has(key.device) || isToken(run, key) ? undefined : (await kekFacts(run, key)).serviceFormat;

/**
 * Returns the algorithm that the row has chosen, or else the old one if the new key has it. Returns undefined if the
 * new key cannot encrypt data keys.
 */
export async function newAlgorithm(
  run: KekRun,
  { oldKey, newKey }: Readonly<Record<'oldKey' | 'newKey', KeyRef>>,
  old: string,
  chosen: unknown,
): Promise<string | undefined> {
  if (chosen) return String(chosen);
  if (isBetweenTokens(run, oldKey, newKey)) return old;
  const { seals } = await kekFacts(run, newKey);
  return seals.includes(old) ? old : seals[0];
}

export const keyInWords = ({ settings }: BoundDevice, { locator }: KeyRef): string =>
  `the key "${labelText(locator.label) || locator.id}" on ${settings.name}`;
