/** Collects what all steps of the planner share. */
import { randomBytes } from 'node:crypto';
import { GroundsCounter } from '../gate/grounds.ts';
import type { Json, Step } from '../playbook/model.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { Ledger } from '../records/ledger/ledger.ts';
import type { PlanStepLine } from '../records/plans/model.ts';
import { workSteps } from '../records/plans/work.ts';
import type { MakePlanOptions } from './plan-options.ts';
import { stepLine } from './step-lines.ts';
import { changesAttributes, destroysFoundKey, previewPreparedChanges } from './steps/preview-changes.ts';
import { routesOf } from './steps/routes.ts';
import type { PreviewContext } from './steps/step-preview.ts';
import { previewContext } from './steps/step-preview.ts';
import { Trials } from './wrapping/trials.ts';

export interface Planning {
  readonly options: MakePlanOptions;
  /** The inputs without secrets. */
  readonly inputs: Readonly<Record<string, Json>>;
  readonly salt: Uint8Array;
  readonly ledger: Ledger;
  readonly context: PreviewContext;
  readonly trials: Trials;
  /** The previews add the warnings of the gate here. */
  readonly gateWarnings: ReadonlySet<string>;
  /** The previews count here what the answers of the gate rest on. */
  readonly counter: GroundsCounter;
  linesOf(steps: readonly Step[]): readonly PlanStepLine[];
}

export async function beginPlanning(options: MakePlanOptions): Promise<Planning> {
  requireDevices(options);
  const { playbook, devices, ledger = new Ledger() } = options;
  const inputs = withoutSecrets(options);
  const salt = saltFor(options);
  const gateWarnings = new Set<string>();
  const counter = new GroundsCounter();
  const trials = new Trials(options.trials);
  const linesOf: Planning['linesOf'] = (steps) => steps.map((step) => stepLine(step, devices, playbook, inputs));
  const general = previewContext({
    work: workSteps({ each: linesOf(playbook.each) }, playbook.each),
    trials: options.skipsTrials ? undefined : trials,
    needsTrial: options.needsTrial,
    isRunning: options.isRunning,
    playbook,
    devices,
    salt: options.fingerprint ? salt : null,
    routes: routesOf(playbook),
    ledger,
    leaks: options.leaks,
    override: options.override,
    migration: options.migration,
    isSurvey: options.isSurvey,
    repeatsProofs: options.ledger !== undefined,
    openFolders: options.openFolders,
    escrows: options.escrows,
    readers: options.readers,
    fileStates: options.fileStates ?? (playbook.files ?? ledger.files.adapter)?.newOwner('once', ledger.names),
    warnings: gateWarnings,
    grounds: counter,
    ...(options.isSurvey !== true && { namesDifferences: true }),
    now: (options.now?.() ?? new Date()).getTime(),
    planScope: { inputs, steps: {} },
  });
  const isFollowed = changesAttributes(playbook) || destroysFoundKey(playbook);
  const context = isFollowed ? { ...general, prepared: await previewPreparedChanges(general) } : general;
  return { options, inputs, salt, ledger, context, trials, gateWarnings, counter, linesOf };
}

function requireDevices({ playbook, devices }: MakePlanOptions): void {
  const missing = Object.keys(playbook.devices).find((role) => !devices.has(role));
  if (missing !== undefined)
    throw new KeyferryError('device-unknown', `no device is bound to ${missing}, which the playbook needs`);
}

function saltFor({ pin, salt, devices }: MakePlanOptions): Uint8Array {
  if (pin !== undefined) return Buffer.from(pin.head.salt, 'hex');
  return salt ?? saltOf(devices) ?? randomBytes(16);
}

/** Some devices, such as folders, have one fixed salt. Returns that salt, or undefined if no device has one. */
function saltOf(devices: MakePlanOptions['devices']): Uint8Array | undefined {
  const salts = [...devices.values()].flatMap(({ description }) => description.salt ?? []);
  return salts[0] === undefined ? undefined : new Uint8Array(Buffer.from(salts[0], 'hex'));
}

/** Removes inputs that the playbook declares as secret, in case the caller passed them. */
function withoutSecrets({ inputs, playbook }: MakePlanOptions): Record<string, Json> {
  const publicInputs = Object.entries(inputs).filter(([name]) => playbook.inputs[name]?.type !== 'secret');
  return Object.fromEntries(publicInputs.map(([name, value]) => [name, value as Json]));
}
