/**
 * A simulated cluster with users, and the consoles that work with it, for tests that type commands and read the output.
 */
import type { SimulatedCluster } from '../../../src/simulators/cluster/cluster.ts';
import { openCluster } from '../../../src/simulators/cluster/open-cluster.ts';
import type { Console, ConsoleOptions, LineEnd } from '../../../src/simulators/consoles/console.ts';
import { EDITIONS, type EditionName } from '../../../src/simulators/consoles/editions.ts';

import { RecordingTerminal } from './console-transcript.ts';

export const PASSWORDS = { officer: 'officer-password', user: 'user-password' } as const;

export const consoleCluster = (nodes = 2): Promise<SimulatedCluster> =>
  openCluster({
    stateDir: null,
    hsmType: 'hsm1.medium',
    nodes: Array.from({ length: nodes }, (_, server) => ({ id: server + 1, address: `10.0.0.${server + 1}` })),
    users: [
      { type: 'PCO', name: 'admin', password: PASSWORDS.officer },
      { type: 'CO', name: 'officer', password: PASSWORDS.officer },
      { type: 'CU', name: 'auditor', password: PASSWORDS.user },
      { type: 'CU', name: 'custodian', password: PASSWORDS.user },
    ],
  });

export interface Fixture {
  readonly console: Console;
  readonly terminal: RecordingTerminal;
  /** What one line shows; `answers` to what it asks. */
  type(line: string, ...answers: readonly string[]): Promise<string>;
  /** How the last line ended. */
  end(): LineEnd | null;
}

export function aFixture(
  open: (options: ConsoleOptions) => Console,
  cluster: SimulatedCluster,
  edition: EditionName = '2019',
): Fixture {
  const terminal = new RecordingTerminal();
  const console = open({ cluster, edition: EDITIONS[edition], terminal });
  terminal.take();
  let last: LineEnd | null = null;
  return {
    console,
    terminal,
    async type(line, ...answers) {
      terminal.answers = [...answers];
      last = await console.run(line);
      return terminal.take();
    },
    end: () => last,
  };
}

export const keyHandleIn = (shown: string): string => /Key Handle: (\d+)/.exec(shown)?.[1] ?? `no handle in: ${shown}`;
