/**
 * The engine against a loop that keeps the proofs and the durable intents. The two take turns, because the speed of a
 * computer changes from minute to minute. The median of the rounds counts.
 */
import { join } from 'node:path';
import { type CaseOptions, type CaseResult, caseResult, median, PROVING_GOAL, round } from './case.ts';
import type { EngineReply } from './engine-messages.ts';
import { meterSettings } from './metered-module.ts';
import { runProvingLoop } from './proving-loop.ts';
import { runEngine } from './run-engine.ts';

export interface TransferCase {
  readonly name: string;
  /** The path of the metered module in front of SoftHSM. Without it, the devices are simulated. */
  readonly module?: string;
  /** The number of keys that the proving loop moves. */
  readonly provenKeys: number;
}

export async function transferCase(what: TransferCase, options: CaseOptions): Promise<CaseResult> {
  const { keys, rounds, progress, dir } = options;
  const devices = what.module === undefined ? 'simulated' : 'softhsm';
  // The loop loads the module into this process.
  Object.assign(process.env, meterSettings(join(dir, 'calls')));
  const done: { readonly loopKeysPerSecond: number; readonly reply: EngineReply }[] = [];
  for (let number = 1; number <= rounds; number += 1) {
    progress(`${what.name}: round ${number} of ${rounds}, ${keys} keys`);
    const loopKeysPerSecond = await runProvingLoop(what.module, what.provenKeys, dir);
    done.push({ loopKeysPerSecond, reply: await runEngine({ keys, devices, module: what.module, parentDir: dir }) });
  }
  const typical = (value: (reply: EngineReply) => number): number => median(done.map(({ reply }) => value(reply)));
  const perKey = (seconds: (reply: EngineReply) => number): number => round((typical(seconds) * 1e6) / keys);
  const ratios = done.map(({ reply, loopKeysPerSecond }) => keys / reply.runSeconds / loopKeysPerSecond);
  return caseResult({
    name: `${what.name}-proving`,
    keysPerSecond: round(typical(({ runSeconds }) => keys / runSeconds)),
    ratio: median(ratios),
    goal: PROVING_GOAL,
    better: 'higher',
    unit: 'share',
    detail: {
      keys,
      loopKeys: what.provenKeys,
      loopKeysPerSecond: round(median(done.map(({ loopKeysPerSecond }) => loopKeysPerSecond))),
      ratios: ratios.map((ratio) => round(ratio, 2)),
      planMicrosecondsPerKey: perKey(({ planSeconds }) => planSeconds),
      runMicrosecondsPerKey: perKey(({ runSeconds }) => runSeconds),
      mainThreadMicrosecondsPerKey: perKey(({ mainThread }) => mainThread.runSeconds ?? 0),
      peakRssMb: round(typical(({ peakRssMb }) => peakRssMb)),
    },
  });
}
