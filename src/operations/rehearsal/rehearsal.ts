/** Describes a rehearsal for people. */

/** The first line of everything that `rehearse` writes. */
export const REHEARSAL_LIMITS =
  'A rehearsal cannot know how fast the real devices are, which changes they refuse, or what other programs do there.';

export interface RehearsedDevice {
  readonly name: string;
  readonly keys: number;
  /** Sentences about what is not as on the real device. */
  readonly differences: readonly string[];
}

export interface RehearsedMigration {
  /** The paths of its file, its lists and its playbooks in the rehearsal. */
  readonly files: readonly string[];
  /** The number of rows in the manifest, each of which has a sample file. */
  readonly samples: number;
  /** The names of the inputs that are left out, because they are paths outside the rehearsal. */
  readonly withoutInputs: readonly string[];
}

export interface Rehearsal {
  /** As the user typed it. */
  readonly dir: string;
  readonly devices: readonly RehearsedDevice[];
  /** Names of devices that the folder does not have. */
  readonly without: readonly string[];
  /** Names of the files that were copied from the operator's folder. */
  readonly playbooks: readonly string[];
  /** Absent if the operator's folder has no migration for these devices. */
  readonly migration?: RehearsedMigration | undefined;
}

/**
 * A line of JSON is valid YAML. keyferry refuses files with invisible characters, so labels that have some need
 * escapes.
 */
export const yamlOf = (value: unknown): string =>
  JSON.stringify(value).replace(/[\p{Cf}\p{Zl}\p{Zp}]/gu, (character) =>
    character
      .split('')
      .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
      .join(''),
  );
