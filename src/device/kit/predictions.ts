/** Builds the answers of `predict` in the spec of an action. An argument is absent if only the run will know it. */
import { isKeyRef, labelText } from '../../primitives/keys/key-record.ts';
import type { ActionSpec, PredictedEffect } from '../action-spec.ts';

type Predict = NonNullable<ActionSpec['predict']>;

/** `subject` is an argument: a name, a path, or a key whose label names the object. */
function nameOf(subject: unknown): string | undefined {
  if (isKeyRef(subject)) return labelText(subject.locator.label) ?? subject.locator.label;
  return typeof subject === 'string' ? subject : undefined;
}

export const creates = (what: string, subject: unknown): PredictedEffect => ({
  fate: 'created',
  what,
  name: nameOf(subject),
});

export const changes = (what: string, subject: unknown, how: string): PredictedEffect => ({
  fate: 'changed',
  what,
  name: nameOf(subject),
  how,
});

export const destroys = (what: string, subject: unknown): PredictedEffect => ({
  fate: 'destroyed',
  what,
  name: nameOf(subject),
});

/** For a file whose name follows from the path of another file. */
export const createsBeside = (path: unknown, nameFrom: (path: string) => string): PredictedEffect =>
  creates('file', typeof path === 'string' ? nameFrom(path) : undefined);

export const REWRITTEN = 'Write it, also if it exists';

/** For an action that leaves every object as it is, although the journal records its call. */
export const leavesNothing: Predict = () => [];

/** For an action that writes the file `path` for a new key, and for an existing key only if the file is missing. */
export const writesFileOfKey: Predict = ({ key, path }, { isMissing }) =>
  key === undefined || isMissing ? [creates('file', path)] : [];

/** The certificates go by the name of their file. */
export const storesCertificateFile: Predict = ({ path }) => [creates('certificate chain', path)];
