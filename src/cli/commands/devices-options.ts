/** The options of the command `devices`, which its tests share. */
import type { CommonOptions } from '../shell.ts';

export interface DevicesOptions extends CommonOptions {
  /** The name of the device to test. With one more name, it is the source of the trials. */
  readonly test?: string;
  readonly yes: boolean;
  readonly out?: string;
}
