/**
 * The interface of a simulated vendor tool. Output has the vendor's words where a source shows them. All other messages
 * are marked as keyferry's own, so that nobody takes them for the vendor's.
 */
import type { DeviceSettings } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import type { SimulatedCluster } from '../cluster/cluster.ts';
import type { Edition } from './editions.ts';

/** The output of a console, and its questions to the operator. */
export interface Terminal {
  line(text?: string): void;
  /** Writes a hint that the vendor's tool would not show. It is kept apart from the output. */
  note(text: string): void;
  /** Asks a question at the beginning of a line. Resolves with null at the end of the input. */
  ask(question: string): Promise<string | null>;
  /** Like `ask`, but the answer is not shown. */
  askSecret(question: string): Promise<string | null>;
  /** Resolves when everything has been written. */
  flush(): Promise<void>;
}

/** misused: the line is not a valid command. over: the operator has left the tool. */
export type LineEnd = 'done' | 'misused' | 'over';

export interface Console {
  /** Command names, for completion. */
  readonly names: readonly string[];
  prompt(): string;
  /** Runs one command line. Throws only because of bugs. */
  run(line: string): Promise<LineEnd>;
  /** Returns the line with its passwords replaced by asterisks. A line without passwords is returned unchanged. */
  masked(line: string): string;
  close(): Promise<void>;
}

export interface ConsoleOptions {
  readonly cluster: SimulatedCluster;
  readonly edition: Edition;
  readonly terminal: Terminal;
}

/** A device from the devices file for a console. Each tool checks whether it supports that kind of device. */
export interface ConsoleDevice {
  readonly settings: DeviceSettings;
  /** Undefined if the devices file contains no PIN. */
  readonly pin: Secret | undefined;
}

/** The kind of simulated device that a console needs. */
export interface ConsoleGround {
  /** The name of this kind in messages, such as `a simulated cluster`, in the singular and the plural. */
  readonly one: string;
  readonly several: string;
  /** Says how to configure such a device in the devices file. */
  readonly hint: string;
  fits(settings: DeviceSettings): boolean;
}

/** Throws KeyferryError `not-simulated` for a real device, and `usage` for a simulated device of another kind. */
export function requireGround(ground: ConsoleGround, settings: DeviceSettings): void {
  const { name, adapter, driver } = settings;
  if (driver !== 'simulated') {
    throw new KeyferryError('not-simulated', `The device "${name}" is real (driver ${driver}), so it was not opened.`, {
      hint: "For a real device, use the vendor's tool.",
    });
  }
  if (ground.fits(settings)) return;
  throw new KeyferryError('usage', `Device "${name}" (${adapter}) is not ${ground.one}, which this console needs.`, {
    hint: ground.hint,
  });
}
