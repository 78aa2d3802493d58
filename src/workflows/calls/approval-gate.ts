/**
 * Stops a run until enough approvers have signed. Each step needs approval once per generation. The journal records the
 * approval before the step begins, so after a crash nobody has to sign again.
 */

import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { readApproverKey } from '../../primitives/keys/signing-key.ts';
import { approvalRefused } from '../../records/approvals/signature.ts';
import { currentApprovals, readApprovals, recordApproval, requestApproval } from '../../records/approvals/state.ts';
import { type ApprovalRecord, expiryText } from '../../records/approvals/statement.ts';
import type { InboxMessage } from '../../records/journal/owned-run.ts';
import type { RunBasis } from './run-basis.ts';
import type { StopSwitch } from './stop-switch.ts';
import { Suspension, suspensionOf } from './suspension.ts';

export interface ApprovalRun extends Pick<RunBasis, 'journal' | 'generation' | 'clock' | 'observer'> {
  readonly stop: StopSwitch;
}

/** What the gate needs from the process that owns the run. */
export interface GateKeeper {
  readInbox(): Promise<void>;
  /** Shows the run as waiting, with the reason. */
  waiting(reason: string): Promise<void>;
  /** Ends the waiting state: the run shows its earlier state again. */
  passed(): Promise<void>;
}

/** The gate checks the clock at least this often, because somebody may change the system time. */
const LOOK_MS = 30_000;
/** Time between two checks for new signature files. keyferry is not notified when a file arrives. */
const LOOK_FOR_FILES_MS = 2_000;

export class ApprovalGate {
  readonly #run: ApprovalRun;
  readonly #isPatient: boolean;
  readonly #granted = new Set<string>();
  #keeper: GateKeeper | null = null;
  #turn: Promise<void> = Promise.resolve();
  #changes = 0;
  #fileNotice: string | null = null;
  #wake: () => void = () => undefined;

  /**
   * `isPatient` is true with `--wait`: the run waits for the signatures. If it is false, the run ends with
   * `approval-waiting`.
   */
  constructor(run: ApprovalRun, isPatient: boolean) {
    this.#run = run;
    this.#isPatient = isPatient;
  }

  keep(keeper: GateKeeper): void {
    this.#keeper = keeper;
  }

  /**
   * Resolves when all of these steps may begin. Rejects with a Suspension: `approval.missing` if the run does not wait
   * for signatures, `cancel` or `stopped` if the operator ended the wait.
   */
  async pass(steps: readonly Step[]): Promise<void> {
    const guardedSteps = steps.filter((step) => step.approval !== null && !this.#granted.has(step.id));
    if (guardedSteps.length === 0) return;
    // One caller at a time. Otherwise two callers for the same step would both request its approval.
    const turn = this.#turn.then(() => this.#pass(guardedSteps));
    this.#turn = turn.catch(() => undefined);
    await turn;
  }

  /**
   * Records a signature from another process. If the signature does not count, the operator sees why, and the run
   * continues.
   */
  async take(message: Extract<InboxMessage, { kind: 'approve' }>): Promise<void> {
    const { journal, clock, observer } = this.#run;
    const { approver } = message;
    try {
      const key = readApproverKey(Buffer.from(message.publicKey, 'base64'));
      if (key === null)
        throw approvalRefused({ approver }, 'the public key that was sent with the signature cannot be read');
      const signature = new Uint8Array(Buffer.from(message.signature, 'base64'));
      const record = await recordApproval({ approver, key, signature }, { journal, now: clock.now() });
      const { request, approvers } = record;
      observer.notice(`${approver} approved step ${request.step}: ${approvers.length} of ${request.quorum}`);
      this.wake();
    } catch (error) {
      if (!(error instanceof KeyferryError) || error.code !== 'approval-refused') throw error;
      observer.notice(error.message);
    }
  }

  /** Ends the current sleep, so that the gate checks for signatures at once. */
  wake(): void {
    this.#changes += 1;
    this.#wake();
  }

  /**
   * Waits for signatures that arrive as files, such as the quorum token of a cluster. Resolves with true when it is
   * time to call the device again. Resolves with false at once if the run does not wait, or if the operator has ended
   * the wait.
   */
  async waitForFiles(missing: KeyferryError): Promise<boolean> {
    if (!this.#isPatient || this.abandonedWait() !== null) return false;
    const seen = this.#changes;
    if (this.#fileNotice === null) await this.#keeper?.waiting(missing.message);
    // A hint may list commands, one on each line.
    const lines = `${missing.message} ${missing.hint}`.split('\n');
    if (this.#fileNotice !== missing.message) for (const line of lines) this.#run.observer.notice(line);
    this.#fileNotice = missing.message;
    await this.#sleep(LOOK_FOR_FILES_MS, seen);
    return this.abandonedWait() === null;
  }

  /**
   * Returns the result of a device call. If the device lacks signatures, the call has changed nothing. A run that waits
   * for signatures then repeats the call.
   */
  async untilSigned<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const result = await call();
        await this.endFileWait();
        return result;
      } catch (error) {
        const isWaiting = error instanceof KeyferryError && error.code === 'approval-waiting';
        if (isWaiting && (await this.waitForFiles(error))) continue;
        if (!isWaiting) await this.endFileWait();
        throw error;
      }
    }
  }

  /** Ends the wait for signature files, because the device no longer reports missing signatures. */
  async endFileWait(): Promise<void> {
    if (this.#fileNotice === null) return;
    this.#fileNotice = null;
    await this.#keeper?.passed();
  }

  /**
   * If the operator has stopped or cancelled the run, returns the Suspension that ends the wait for signature files.
   * Otherwise returns null.
   */
  abandonedWait(): Suspension | null {
    const { stop } = this.#run;
    if (stop.isInterrupted) return new Suspension('stopped', null);
    return stop.isDraining ? new Suspension('cancel', null) : null;
  }

  async #pass(steps: readonly Step[]): Promise<void> {
    // Signatures may have arrived while no process owned the run.
    await this.#keeper?.readInbox();
    const { stop } = this.#run;
    const mayBeCancelled = steps.some((step) => step.block !== 'finally');
    let lastNotice: string | null = null;
    for (;;) {
      const seen = this.#changes;
      if (stop.isInterrupted) throw new Suspension('stopped', null);
      if (stop.isDraining && mayBeCancelled) throw new Suspension('cancel', null);
      const open = await this.#open(steps);
      if (open.every(({ state }) => state === 'approved')) {
        await this.#grant(open);
        if (lastNotice !== null) await this.#keeper?.passed();
        return;
      }
      const waiting = approvalWaiting(this.#run.journal.run, open);
      if (!this.#isPatient) throw suspensionOf(waiting);
      if (lastNotice === null) await this.#keeper?.waiting(waiting.message);
      if (lastNotice !== waiting.message) this.#run.observer.notice(`${waiting.message}. ${waiting.hint}`);
      lastNotice = waiting.message;
      const end = Math.min(...open.map(({ request }) => request.expiresAt));
      await this.#sleep(Math.min(LOOK_MS, Math.max(0, end - this.#run.clock.now())), seen);
    }
  }

  /** Returns the open requests of these steps. Steps without a request, or with an expired one, get a new request. */
  async #open(steps: readonly Step[]): Promise<ApprovalRecord[]> {
    const { journal, generation, clock } = this.#run;
    const read = (): readonly ApprovalRecord[] => currentApprovals(readApprovals(journal, clock.now()));
    const recordFor = (records: readonly ApprovalRecord[], step: Step): ApprovalRecord | undefined =>
      records.find(({ request }) => request.step === step.id);
    let records = read();
    for (const step of steps) {
      const record = recordFor(records, step);
      if (record !== undefined && record.state !== 'expired') continue;
      if (record !== undefined)
        this.#run.observer.notice(
          `The request to approve step ${step.id} expired at ${expiryText(record.request.expiresAt)}. keyferry made a new request. Signatures for the old request no longer count.`,
        );
      await requestApproval(step, { journal, generation, now: clock.now() });
      records = read();
    }
    const open: ApprovalRecord[] = [];
    for (const step of steps) {
      const record = recordFor(records, step);
      if (record === undefined) throw new Error(`no request for step ${step.id}`);
      if (record.state === 'granted') this.#granted.add(step.id);
      else open.push(record);
    }
    return open;
  }

  async #grant(records: readonly ApprovalRecord[]): Promise<void> {
    for (const { request, approvers } of records) {
      const { generation, step, nonce } = request;
      await this.#run.journal.append({ kind: 'approval', generation, step, event: 'granted', nonce, approvers });
      this.#granted.add(step);
      this.#run.observer.notice(`Approved by ${approvers.join(' and ')}.`, 'routine');
    }
  }

  /**
   * Sleeps for `sleepMs`, or until a message arrives or the run is interrupted. Returns at once if something has
   * changed since `#changes` had the value `seen`.
   */
  async #sleep(sleepMs: number, seen: number): Promise<void> {
    if (seen !== this.#changes) return;
    let timer: NodeJS.Timeout | undefined;
    const woken = new Promise<void>((resolve) => {
      this.#wake = resolve;
      timer = setTimeout(resolve, sleepMs);
    });
    await Promise.race([woken, this.#run.stop.interruption]).finally(() => clearTimeout(timer));
  }
}

function approvalWaiting(run: string, open: readonly ApprovalRecord[]): KeyferryError {
  const parts = open
    .filter(({ state }) => state !== 'approved')
    .map(({ request, approvers }) => {
      const signers = approvers.length === 0 ? 'nobody has signed yet' : `${approvers.join(' and ')} signed`;
      const { step, quorum, expiresAt } = request;
      return `step ${step} waits for ${quorum} approval${quorum === 1 ? '' : 's'} until ${expiryText(expiresAt)} (${signers})`;
    });
  return new KeyferryError('approval-waiting', parts.join('; '), {
    hint: `Show what is to be signed: keyferry approval-request ${run}`,
  });
}
