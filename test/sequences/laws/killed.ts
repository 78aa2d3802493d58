/** Runs a command in a process of its own, and kills it half-way. */
import { startCli } from '../../support/cli/built-cli.ts';
import type { CommandLine } from '../fixture.ts';

/** The `nth` call has reached its device, but the journal does not know that. A command without that call survives. */
export const killedAt =
  (nth: number, main: string): CommandLine =>
  async (args, { cwd }) => {
    const clock = new URL('../../support/cli/shifted-clock.mjs', import.meta.url);
    const { result } = startCli(args, {
      cwd,
      main,
      env: { NODE_OPTIONS: `${process.env.NODE_OPTIONS} --import=${clock}?now=${Date.now()}` },
      signals: [{ signal: 'SIGKILL', kind: 'outcome', nth }],
    });
    return { ...(await result), json: {} };
  };
