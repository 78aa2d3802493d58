/**
 * Runs all cases on a device that holds real keys, for `keyferry devices --test`. Before the first change, a mark is
 * written to the state directory, and every key of the test carries it. The mark stays there, so each later test finds
 * the keys that a killed process has left, also if the device shows them only minutes later.
 */

import { createHash } from 'node:crypto';
import { mkdir, readFile } from 'node:fs/promises';
import type { AdapterSpec, BoundDevice } from '../device/adapter.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { type KeyRef, type Locator, labelText } from '../primitives/keys/key-record.ts';
import { syncToDisk } from '../primitives/storage/disk-sync.ts';
import { tryLock } from '../primitives/storage/lock.ts';
import { stateFolder, statePath } from '../primitives/storage/state-records.ts';
import { fileError, isNoSuchFile, writeWholeFile } from '../primitives/storage/write-file.ts';
import { casesFor } from './cases.ts';
import { type Case, Fixture, newMark, TEST_LABEL } from './fixture.ts';
import { routesOf } from './routes.ts';
import { BrokenRule } from './verdicts.ts';

export interface CaseResult {
  readonly name: string;
  readonly status: 'passed' | 'failed' | 'skipped' | 'not-run';
  /** Contains only words of keyferry and error codes, so it can be sent to others. Empty if there is nothing to say. */
  readonly reason: string;
  /** The words of the device and the compared values. They can name any key, so only the operator sees them. */
  readonly detail: string;
}

export type LeftKey = Pick<Locator, 'class' | 'id'> & { readonly label: string };

export interface DeviceTest {
  readonly cases: readonly CaseResult[];
  /** The labels of all keys of this test begin with this text. */
  readonly label: string;
  /** The number of keys that an earlier test had left, and that this test has deleted. */
  readonly deletedLeftovers: number;
  /** The keys that could not be deleted. Null: the device did not answer, so any of them may be left. */
  readonly left: readonly LeftKey[] | null;
  /** The number of keys of the test that are not deleted yet, because they expire or their deletion is scheduled. */
  readonly ending?: number;
  /** Keys of tests with another state directory. Such a test may still run, so they are not deleted. */
  readonly ofOtherTests: readonly LeftKey[];
  /** True if the device has empty objects without label and id, which nothing connects with a test. */
  readonly hasUnnamed: boolean;
}

export interface DeviceTestRequest {
  readonly adapter: AdapterSpec;
  readonly bound: BoundDevice;
  /** The state directory. It must have been checked with `openHome`. */
  readonly home: string;
  /** Ends the test before its next call. Its keys are still deleted. */
  readonly signal: AbortSignal;
  onResult(result: CaseResult, position: number, total: number): Promise<void>;
}

/** True if keys of the test stay on the device for some days after their deletion. */
export const isKeyService = (adapter: AdapterSpec, { description }: BoundDevice): boolean =>
  routesOf(adapter)[0].isService === true || description.capabilities.schedulesDeletion === true;

/** Rejects with `target-held` if another process with this state directory tests the device. */
export async function testDevice(request: DeviceTestRequest): Promise<DeviceTest> {
  const { home, bound } = request;
  const folder = stateFolder(home, 'device-test');
  const name = createHash('sha256').update(bound.description.serial).digest('hex').slice(0, 32);
  await mkdir(folder, { recursive: true, mode: 0o700 }).catch((error: unknown) => {
    throw fileError(error, `The folder ${folder} could not be created`);
  });
  await syncToDisk(home);
  const lock = tryLock(statePath(home, 'device-test-lock', name));
  if (lock === null)
    throw new KeyferryError('target-held', `Another process is testing ${bound.settings.name}; nothing was changed.`, {
      hint: 'Wait until that test has ended.',
    });
  try {
    return await runCases(request, await durableMark(statePath(home, 'device-test', name)));
  } finally {
    lock.release();
  }
}

async function durableMark(path: string): Promise<string> {
  const stored = await readFile(path, 'utf8').catch((error: unknown) => {
    if (isNoSuchFile(error)) return '';
    throw fileError(error, `The file ${path} could not be read`);
  });
  // A shorter text would be the beginning of other ids too.
  if (/^[0-9a-f]{12}$/.test(stored)) return stored;
  const mark = newMark();
  await writeWholeFile(path, mark);
  return mark;
}

const leftKey = ({ locator }: Pick<KeyRef, 'locator'>): LeftKey => ({
  class: locator.class,
  id: locator.id,
  label: labelText(locator.label) ?? locator.label,
});

async function runCases({ adapter, bound, signal, onResult }: DeviceTestRequest, mark: string): Promise<DeviceTest> {
  const { device } = bound;
  const fixture = await Fixture.over({ adapter, device, mark, signal });
  const { deleted } = await fixture.clear();
  const all = casesFor(adapter);
  const cases: CaseResult[] = [];
  let left: DeviceTest['left'];
  try {
    let isAnswering = true;
    for (const each of all) {
      const result = isAnswering && !signal.aborted ? await resultOf(fixture, each, signal) : notRun(each);
      cases.push(result);
      if (result.status !== 'not-run') await onResult(result, cases.length, all.length);
      // Without this check, every further case would wait for the timeouts of a device that is gone.
      if (result.status === 'failed') isAnswering = await succeeds(device.ping());
    }
  } finally {
    left = await fixture.clear().then(
      (result) => result.left.map(leftKey),
      () => null,
    );
  }
  const ofOtherTests = fixture.otherKeys
    .filter(({ label, unusableState }) => label.startsWith(`${TEST_LABEL} `) && unusableState === undefined)
    .map(leftKey);
  const hasUnnamed = (await device.hasUnnamed?.().catch(() => false)) === true;
  const isScheduling = bound.description.capabilities.schedulesDeletion === true && fixture.endingCount === 0;
  const kept = isScheduling ? await fixture.newKeys().catch(() => []) : [];
  const endingCount = fixture.endingCount + kept.filter(({ unusableState }) => unusableState !== undefined).length;
  const ending = endingCount === 0 ? {} : { ending: endingCount };
  return {
    cases,
    label: `${TEST_LABEL} ${mark}`,
    deletedLeftovers: deleted,
    left,
    ...ending,
    ofOtherTests,
    hasUnnamed,
  };
}

const succeeds = async (work: Promise<unknown>): Promise<boolean> =>
  (await Promise.allSettled([work]))[0].status === 'fulfilled';

const notRun = ({ name }: Case): CaseResult => ({ name, status: 'not-run', reason: '', detail: '' });

async function resultOf(fixture: Fixture, each: Case, signal: AbortSignal): Promise<CaseResult> {
  const { name } = each;
  try {
    const skipped = await fixture.run(each);
    if (skipped === null) return { name, status: 'passed', reason: '', detail: '' };
    return { name, status: 'skipped', reason: skipped.message, detail: skipped.detail };
  } catch (error) {
    if (signal.aborted && error === signal.reason) return notRun(each);
    return { name, status: 'failed', ...explanationOf(error) };
  }
}

function explanationOf(error: unknown): Pick<CaseResult, 'reason' | 'detail'> {
  if (error instanceof BrokenRule) {
    const values = `Expected ${JSON.stringify(error.expected)}, got ${JSON.stringify(error.actual)}.`;
    return { reason: error.rule, detail: error.operator === 'deepStrictEqual' ? values : '' };
  }
  if (!(error instanceof KeyferryError))
    return { reason: 'The adapter has thrown something else than a KeyferryError.', detail: String(error) };
  const code = error.native === undefined ? error.code : `${error.code} (${error.native.name})`;
  return { reason: `A call has failed with ${code} and the outcome ${error.outcome}.`, detail: error.message };
}
