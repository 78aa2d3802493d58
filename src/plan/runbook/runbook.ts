/**
 * A runbook describes a plan as work for people, in parts. Each part is done at one device with one tool. A part
 * contains all keys that can be processed in it, so a ceremony with a hundred keys has as many parts as one with a
 * single key.
 */

import type { RunbookLine, RunbookTool } from '../../device/runbook.ts';
import type { PlanDevice, PlanHead, PlanItem } from '../../records/plans/model.ts';

/** One step of the playbook. Steps of `each` have an entry for each key. */
export interface RunbookEntry {
  /** For example `pair: Generate an RSA key pair for wrapping on the device`. */
  readonly title: string;
  readonly lines: readonly RunbookLine[];
}

export interface RunbookBlock {
  /** The name of the key, or a heading such as `Before the keys`. */
  readonly heading: string;
  readonly entries: readonly RunbookEntry[];
}

export interface RunbookPart {
  /** Starts at 1. */
  readonly number: number;
  /** Null: the part is done on the computer with the files. */
  readonly device: PlanDevice | null;
  /** The tool, with its name in `keyferry console`. Null: the part has no commands, only descriptions. */
  readonly tool: { readonly name: string; readonly lines: RunbookTool } | null;
  readonly blocks: readonly RunbookBlock[];
}

export interface Runbook {
  readonly head: PlanHead;
  readonly parts: readonly RunbookPart[];
  /** Items that will not be moved, with the reason from the plan. */
  readonly left: readonly Pick<PlanItem, 'key' | 'label' | 'action' | 'reason'>[];
}

/** For example `Part 2: lunacm, on source (classic)`. */
export function partTitle({ number, device, tool }: RunbookPart): string {
  const place = device === null ? 'on the computer with the files' : `on ${device.role} (${device.name})`;
  return `Part ${number}: ${tool === null ? 'in words' : tool.name}, ${place}`;
}
