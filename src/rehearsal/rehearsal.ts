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

export interface Rehearsal {
  /** As the user typed it. */
  readonly dir: string;
  readonly devices: readonly RehearsedDevice[];
  /** Names of devices that the folder does not have. */
  readonly without: readonly string[];
  /** Names of the files that were copied from the operator's folder. */
  readonly playbooks: readonly string[];
}
