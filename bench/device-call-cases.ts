/** Counts the calls to SoftHSM tokens that each further key needs. */
import { join } from 'node:path';
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';
import { meteredModule, meterSettings, readMeter } from './metered-module.ts';
import { runEngine } from './run-engine.ts';
import type { KeyKind } from './softhsm-tokens.ts';

let runs = 0;

async function countCalls(keys: number, dir: string, kind: KeyKind): Promise<ReadonlyMap<string, number>> {
  runs += 1;
  const counts = join(dir, `calls-${runs}`);
  const env = meterSettings(counts);
  await runEngine({ keys, kind, devices: 'softhsm', parentDir: dir, module: meteredModule(dir), env });
  return readMeter(counts).counts;
}

/**
 * Two runs with different numbers of keys differ only in the calls for the further keys. Opening the devices and the
 * canary cancel out.
 */
export async function deviceCallsCase(
  { name, kind, goal }: { readonly name: string; readonly kind: KeyKind; readonly goal: number },
  { keys, dir, progress }: Omit<CaseOptions, 'rounds'>,
): Promise<CaseResult> {
  progress(`${name}: ${keys} and ${2 * keys} keys`);
  const few = await countCalls(keys, dir, kind);
  const many = await countCalls(2 * keys, dir, kind);
  const perKey = [...many].map(([call, count]): [string, number] => [call, (count - (few.get(call) ?? 0)) / keys]);
  return caseResult({
    name,
    keysPerSecond: null,
    // The timing decides how many sessions are opened, so only whole calls count.
    ratio: Math.round(perKey.reduce((sum, [, calls]) => sum + calls, 0)),
    goal,
    better: 'lower',
    unit: 'calls',
    detail: {
      keys,
      callsOfFirstKeys: [...few.values()].reduce((sum, count) => sum + count, 0),
      ...Object.fromEntries(
        perKey
          .map(([call, calls]): [string, number] => [call, round(calls, 2)])
          .filter(([, calls]) => calls !== 0)
          .sort(([, a], [, b]) => b - a),
      ),
    },
  });
}
