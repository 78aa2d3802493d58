/** Declares what the built-in actions get from a plan or a run: its open devices, and services of the engine. */

import { createHash } from 'node:crypto';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord, KeyRef } from '../../primitives/keys/key-record.ts';
import type { ObjectShape } from '../../primitives/schema/shape.ts';
import type { BoundDevice } from '../adapter.ts';
import type { ActingConnection } from '../kit/acting-device.ts';
import type { Action } from '../kit/action.ts';
import type { NamesOfKeys } from './file-record.ts';
import type { FileHistory, FileStates, OpenDevices } from './file-states.ts';

export interface RetirementVerdict {
  readonly isReady: boolean;
  readonly reason: string;
  /** The end of the waiting time, in milliseconds since the epoch. 0 if it has not begun. */
  readonly end: number;
}

/** A run offers all services. A plan changes nothing, so it offers only `devices` and `judgeRetirement`. */
export interface FileServices {
  readonly devices: OpenDevices;
  readonly names: NamesOfKeys;
  /** Decides whether a retired key has been unused for `days`. The reason is the end of a sentence about the key. */
  judgeRetirement(key: KeyRecord, days: number): RetirementVerdict;
  /** Only in a run: records that a retired key has a use again, so that its waiting time ends. */
  noteIfWorking?(key: KeyRecord, holder: BoundDevice): Promise<void>;
  /** Returns the folders with the certificates of the successors, for the old device with this serial number. */
  certificateFolders?(serial: string): readonly string[];
  /** True if an earlier run has read these cells for the file, and has left it unconverted. */
  readonly wasListedAs?: FileHistory['wasListedAs'] | undefined;
  /** Only a plan shares an owner between its steps. */
  readonly fileStates?: FileStates | undefined;
  /** Throws if the run has to stop. */
  requireRunning(): void;
  /** Counts the bytes of a large file while it is re-encrypted. */
  readonly progress: FileProgress;
  readonly writtenFiles: FileOwner;
  /** Shows one line of text to the operator. */
  notice(text: string): void;
}

export interface FileProgress {
  /** Resets the count of a file. A retry calls it again, for example after a device was busy. */
  begin(path: string): void;
  add(path: string, bytes: number): void;
}

/** Knows which files a run has written, so that it can write them again after a crash or a retry. */
export interface FileOwner {
  readonly run: string;
  hasWritten(path: string, bytes: Uint8Array): boolean;
}

export interface FilesConnection extends ActingConnection, FileServices {
  salt: Uint8Array | null;
  /** Caches the record or the read error of each key, because thousands of files share a few keys. */
  readonly keys: Map<string, Promise<KeyRecord | string>>;
  /** True if the playbook writes a file and reads one later. A plan can then not know which files the run will find. */
  readonly isWriting: boolean;
}

/** An action of the role `file` or `verify`. */
export interface FileAction<Input extends ObjectShape = ObjectShape> extends Action<FilesConnection, Input> {
  /** Says in sentences what a person does instead of keyferry. Absent: the summary says it. */
  readonly byHand?: (args: Readonly<Record<string, unknown>>) => readonly string[];
}

export const fileAction = <Input extends ObjectShape>(action: FileAction<Input>): FileAction<Input> => action;

export function boundDevice({ devices }: Pick<FileServices, 'devices'>, { device: role }: KeyRef): BoundDevice {
  const device = devices.get(role);
  if (device === undefined) throw new KeyferryError('device-unknown', `no device is bound to ${role}`);
  return device;
}

/** Identifies one version of a file in the journal. */
export const versionOf = ({ path, bytes }: { readonly path: string; readonly bytes: Uint8Array }): string =>
  `${createHash('sha256').update(bytes).digest('hex')} ${path}`;
