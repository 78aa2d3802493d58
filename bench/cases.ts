/** The cases of the benchmark, with their sizes. */
import { type CaseOptions, type CaseResult, caseResult, SCRIPT_GOALS } from './case.ts';
import { commandCallsCases } from './command-call-cases.ts';
import { commandMemoryCase, type MemoryCaseName } from './command-memory-case.ts';
import { dataKeyCase, dataKeyGrowthCases } from './data-key-cases.ts';
import { deviceCallsCase } from './device-call-cases.ts';
import { fiveKeysCases } from './five-keys-cases.ts';
import { fiveTeamsCases } from './five-teams-cases.ts';
import { kmsQuotaCases } from './kms-quota-cases.ts';
import { deadMachineCase, machinesCase } from './machines-cases.ts';
import { memoryCase } from './memory-case.ts';
import { meteredModule } from './metered-module.ts';
import { growthCase, migrateCase } from './migrate-cases.ts';
import { networkCases } from './network-cases.ts';
import type { BenchOptions } from './options.ts';
import { otherHostCase } from './other-host-case.ts';
import { reencryptionCase } from './reencryption-case.ts';
import { startUpCase } from './start-up-case.ts';
import { transferCase } from './transfer-case.ts';
import { wholeJobCase } from './whole-job-case.ts';

export interface Base extends Pick<CaseOptions, 'dir' | 'progress'> {
  /** A folder in a file system in memory. SoftHSM writes a file for each key, so a disk would decide every ratio. */
  readonly inMemory: string;
}

type Case = (base: Base, options: BenchOptions) => Promise<CaseResult | readonly CaseResult[]>;

/** With fewer keys than sessions, each further key would also open a session. */
const MORE_THAN_SESSIONS = 100;

const commandMemory =
  (name: MemoryCaseName): Case =>
  (base, { isQuick, keys }) =>
    commandMemoryCase(name, { ...base, keys: keys ?? (isQuick ? 1_500 : 100_000) });

/** The round trip to an HSM in the same data centre. */
const SCRIPT_DELAY_MS = 2;

const againstScript = ({ isQuick, keys, rounds }: BenchOptions): Pick<CaseOptions, 'keys' | 'rounds'> => ({
  keys: keys ?? (isQuick ? 20 : 2_000),
  rounds: rounds ?? (isQuick ? 1 : 3),
});

const migrateAgainstScript =
  (delayMs: number): Case =>
  (base, options) =>
    migrateCase(meteredModule(base.dir), { ...base, ...againstScript(options), dir: base.inMemory, delayMs });

const dataKeysAgainstScript =
  (delayMs: number): Case =>
  async (base, options) =>
    dataKeyCase({ ...base, ...againstScript(options), module: meteredModule(base.dir), delayMs });

export const CASES: Readonly<Record<string, Case>> = {
  migrate: migrateAgainstScript(0),
  'migrate-network': migrateAgainstScript(SCRIPT_DELAY_MS),
  'few-keys-network': async (base, options) => {
    const few = { ...againstScript({ ...options, keys: options.isQuick ? 20 : 600 }), delayMs: SCRIPT_DELAY_MS };
    const result = await migrateCase(meteredModule(base.dir), { ...base, ...few, dir: base.inMemory });
    return caseResult({ ...result, name: 'few-keys-network', goal: SCRIPT_GOALS.fewKeys });
  },
  'five-keys': (base, { isQuick, baseline, rounds }) =>
    fiveKeysCases(meteredModule(base.dir), {
      ...base,
      dir: base.inMemory,
      baseline,
      rounds: rounds ?? (isQuick ? 1 : 7),
    }),
  'five-teams': (base, { isQuick, baseline, rounds }) =>
    fiveTeamsCases(meteredModule(base.dir), {
      ...base,
      dir: base.inMemory,
      baseline,
      rounds: rounds ?? (isQuick ? 1 : 3),
    }),
  'whole-job': (base, { isQuick, keys }) =>
    wholeJobCase(meteredModule(base.dir), { ...base, dir: base.inMemory, keys: keys ?? (isQuick ? 100 : 5_000) }),
  growth: (base, { isQuick }) => growthCase({ ...base, keys: isQuick ? 500 : 10_000 }),
  'rsa-oaep-simulators': (base, { isQuick, keys }) =>
    transferCase(
      { name: 'rsa-oaep-simulators', provenKeys: isQuick ? 500 : 2_000 },
      { ...base, keys: keys ?? (isQuick ? 500 : 4_000), rounds: isQuick ? 1 : 3 },
    ),
  softhsm: (base, { isQuick }) => {
    const keys = isQuick ? 60 : 400;
    return transferCase(
      { name: 'softhsm', module: meteredModule(base.dir), provenKeys: keys },
      { ...base, dir: base.inMemory, keys, rounds: isQuick ? 1 : 3 },
    );
  },
  network: (base, { isQuick }) =>
    networkCases(meteredModule(base.dir), {
      ...base,
      dir: base.inMemory,
      keys: isQuick ? 30 : 400,
      rounds: isQuick ? 1 : 3,
    }),
  'other-host': (base, { isQuick }) => otherHostCase({ ...base, keys: isQuick ? 30 : 300, rounds: 1 }),
  'kms-quota': (base, { isQuick }) => kmsQuotaCases({ ...base, seconds: isQuick ? 12 : 360 }),
  'device-calls': (base) =>
    deviceCallsCase({ name: 'device-calls', kind: 'aes', goal: 10 }, { ...base, keys: MORE_THAN_SESSIONS }),
  'device-calls-pair': (base) =>
    deviceCallsCase({ name: 'device-calls-pair', kind: 'ec-pair', goal: 14 }, { ...base, keys: MORE_THAN_SESSIONS }),
  'device-calls-stray': (base) =>
    deviceCallsCase({ name: 'device-calls-stray', kind: 'stray', goal: 14 }, { ...base, dir: base.inMemory, keys: 20 }),
  'command-calls': (base) => commandCallsCases({ ...base, dir: base.inMemory, keys: 10 }),
  'long-command-calls': (base, { isQuick }) =>
    commandCallsCases({ ...base, dir: base.inMemory, keys: isQuick ? 10 : 100, delayMs: isQuick ? 1 : 100 }),
  reencryption: (base, { isQuick }) =>
    reencryptionCase({ ...base, dir: base.inMemory, megabytes: isQuick ? 8 : 128, rounds: isQuick ? 1 : 3 }),
  'data-keys': dataKeysAgainstScript(0),
  'data-keys-network': dataKeysAgainstScript(SCRIPT_DELAY_MS),
  'data-keys-memory': async (base, { isQuick, keys }) =>
    dataKeyGrowthCases({
      ...base,
      module: meteredModule(base.dir),
      keys: keys ?? (isQuick ? 5 : 2_000),
      rounds: 1,
      delayMs: 0,
    }),
  machines: (base, { isQuick }) => machinesCase({ ...base, keys: isQuick ? 200 : 300, rounds: 1 }),
  'dead-machine': (base, { isQuick }) => deadMachineCase({ ...base, keys: isQuick ? 200 : 300 }),
  memory: (base, { isQuick, keys }) => memoryCase({ ...base, keys: keys ?? (isQuick ? 1_500 : 100_000) }),
  'retirement-memory': commandMemory('retirement-memory'),
  'backup-memory': commandMemory('backup-memory'),
  'command-memory': commandMemory('command-memory'),
  'migration-memory': commandMemory('migration-memory'),
  'handover-memory': commandMemory('handover-memory'),
  'trial-memory': commandMemory('trial-memory'),
  'start-up': (base, { isQuick }) => startUpCase({ ...base, rounds: isQuick ? 5 : 21 }),
};
