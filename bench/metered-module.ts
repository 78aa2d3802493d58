/** A PKCS#11 module that delays, counts and times the calls to SoftHSM: see metered-module.c. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import { compiled } from './compile.ts';

/**
 * Of the seeds 1 to 31, this one needs the median CPU time for an RSA-3072 pair, with the OpenSSL of Node.js 20.
 * Another search for primes may have more or less luck with it.
 */
const TYPICAL_SEED = 5;

export const METER_HEADER_BYTES = 16;
const NAME_BYTES = 24;
const ROW_BYTES = NAME_BYTES + 16;

/** Returns the path of the module in `dir`, and compiles it first if necessary. */
export function meteredModule(dir: string): string {
  const flags = ['-shared', '-fPIC', '-pthread', `-DSOFTHSM_MODULE="${SOFTHSM_MODULE}"`, '-ldl'];
  return compiled('metered-module.c', join(dir, 'metered-module.so'), flags);
}

/** The environment variables that the module needs. It writes its figures to `file`. */
export function meterSettings(file: string, delayMs = 0): Record<string, string> {
  return { CALL_COUNTS: file, CALL_DELAY_MS: String(delayMs), KEY_SEED: String(TYPICAL_SEED) };
}

export interface MeterReading {
  /** How often each PKCS#11 function was called. Functions that were never called are left out. */
  readonly counts: ReadonlyMap<string, number>;
  /** The time during which at least one call was running. It is NaN if a process has ended within a call. */
  readonly deviceSeconds: number;
  readonly deviceCpuSeconds: number;
  /** The part of `deviceCpuSeconds` that generated key pairs. */
  readonly pairCpuSeconds: number;
}

export function readMeter(file: string): MeterReading {
  const bytes = readFileSync(file);
  const numberAt = (offset: number): number => Number(bytes.readBigUInt64LE(offset));
  const counts = new Map<string, number>();
  const cpuSeconds = new Map<string, number>();
  for (let start = METER_HEADER_BYTES; start < bytes.length; start += ROW_BYTES) {
    const name = bytes.toString('latin1', start, start + NAME_BYTES).replace(/\0+$/, '');
    const count = numberAt(start + NAME_BYTES);
    if (count > 0) counts.set(name, count);
    cpuSeconds.set(name, numberAt(start + NAME_BYTES + 8) / 1e9);
  }
  const [runningCalls, busyNs] = [numberAt(0), numberAt(8)];
  return {
    counts,
    deviceSeconds: runningCalls === 0 ? busyNs / 1e9 : Number.NaN,
    deviceCpuSeconds: [...cpuSeconds.values()].reduce((sum, seconds) => sum + seconds, 0),
    pairCpuSeconds: cpuSeconds.get('C_GenerateKeyPair') ?? 0,
  };
}
