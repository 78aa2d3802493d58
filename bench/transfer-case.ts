/**
 * The engine against two loops: a bare one that does only the cryptography, and one that also keeps the proofs and the
 * durable intents. The three take turns, because the speed of a computer changes from
 * minute to minute. The median of the rounds counts.
 */
import { join } from 'node:path';
import { type CaseOptions, type CaseResult, caseResult, median, PROVING_GOAL, round } from './case.ts';
import type { EngineReply } from './engine-messages.ts';
import { runProvingLoop } from './proving-loop.ts';
import { runEngine } from './run-engine.ts';

export interface TransferCase {
  readonly name: string;
  /** The path of the metered module in front of SoftHSM. Without it, the devices are simulated. */
  readonly module?: string;
  /** The goal against the bare loop. */
  readonly goal: number;
  /** Returns the keys per second of the bare loop. */
  readonly bare: () => Promise<number>;
  /** The number of keys that the proving loop moves. */
  readonly provenKeys: number;
}

/** The keys per second of each loop. */
type Loops = Readonly<Record<'bare' | 'proving', number>>;

export async function transferCases(what: TransferCase, options: CaseOptions): Promise<CaseResult[]> {
  const { keys, rounds, progress, dir } = options;
  const done: (Loops & { readonly reply: EngineReply })[] = [];
  for (let number = 1; number <= rounds; number += 1) {
    progress(`${what.name}: round ${number} of ${rounds}, ${keys} keys`);
    // Both sides of a round do the same work for their RSA keys: see metered-module.c.
    Object.assign(process.env, { KEY_SEED: `${number}1`, CALL_DELAY_MS: '0', CALL_COUNTS: join(dir, 'calls') });
    const proving = await runProvingLoop(what.module, what.provenKeys, dir);
    const devices = what.module === undefined ? 'simulated' : 'softhsm';
    // The first pair of the engine is that of the plan's trial.
    const env = { KEY_SEED: `${number}0` };
    const reply = await runEngine({ keys, devices, module: what.module, parentDir: dir, env });
    done.push({ proving, reply, bare: await what.bare() });
  }
  const typical = (value: (reply: EngineReply) => number): number => median(done.map(({ reply }) => value(reply)));
  const against = (loop: keyof Loops, name: string, goal: number, more: CaseResult['detail']): CaseResult => {
    const rates = done.map((each) => each[loop]);
    const ratios = done.map(({ reply }, at) => keys / reply.runSeconds / (rates[at] ?? Number.NaN));
    return caseResult({
      name,
      keysPerSecond: round(typical(({ runSeconds }) => keys / runSeconds)),
      ratio: median(ratios),
      goal,
      better: 'higher',
      unit: 'share',
      detail: { keys, loopKeysPerSecond: round(median(rates)), ratios: ratios.map((each) => round(each, 3)), ...more },
    });
  };
  const perKey = (seconds: (reply: EngineReply) => number): number => round((typical(seconds) * 1e6) / keys);
  return [
    against('bare', what.name, what.goal, {
      planMicrosecondsPerKey: perKey(({ planSeconds }) => planSeconds),
      runMicrosecondsPerKey: perKey(({ runSeconds }) => runSeconds),
      mainThreadMicrosecondsPerKey: perKey(({ mainThread }) => mainThread.runSeconds ?? 0),
      peakRssMb: round(typical(({ peakRssMb }) => peakRssMb)),
    }),
    against('proving', `${what.name}-proving`, PROVING_GOAL, { loopKeys: what.provenKeys }),
  ];
}
