/**
 * Asks the gate about every object of an old device, for `keyferry check`. It reads the devices as they are now, and
 * changes nothing on them.
 */

import { randomBytes } from 'node:crypto';
import type { BoundDevice, OtherObject } from '../../device/adapter.ts';
import { inOrder, keysAtOnce } from '../../device/in-parallel.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { FINGERPRINT_METHODS } from '../../keys/fingerprint.ts';
import type { KeyRecord } from '../../keys/key-record.ts';
import { type Decision, viewOf } from '../../ledger/entry.ts';
import { FINDINGS } from '../../ledger/gate/findings.ts';
import type { OpenFolders } from '../../ledger/gate/folder-pairs.ts';
import { Gate } from '../../ledger/gate/gate.ts';
import { saltBytes } from '../../ledger/gate/material.ts';
import { isPretence, pretenceOf } from '../../ledger/gate/other-ways.ts';
import type { LeaveList } from '../../ledger/leave-list.ts';
import type { Ledger } from '../../ledger/ledger.ts';
import { objectName } from '../../ledger/record-facts.ts';
import type { CheckResult, ListedObject, RecordHead } from '../../ledger/records.ts';
import { compareLocators } from '../../plan/sources.ts';
import { listedRecord } from '../../plan-model/digest.ts';
import { withRetry } from '../calls/retry.ts';
import { type CallClock, systemClock } from '../clock.ts';

export interface CheckOptions {
  readonly old: BoundDevice;
  readonly others: readonly BoundDevice[];
  /** Devices that may have a second copy of a key whose material a key service needs. They count for nothing else. */
  readonly spares: readonly BoundDevice[];
  readonly ledger: Ledger;
  readonly openFolders?: OpenFolders;
  /** Without a list, the decisions of the last check still count. */
  readonly leave: LeaveList | null;
  /** `total` is null while the keys are read. */
  readonly onProgress: (count: number, total: number | null) => void;
  readonly clock?: CallClock;
}

export type CheckedObject = ListedObject & { readonly result: CheckResult };

export interface CheckedDevice {
  readonly head: RecordHead;
  readonly objects: readonly CheckedObject[];
}

/** Rejects if a device cannot be used. A single key that cannot be read gets the finding `unreadable`. */
export async function checkDevice(options: CheckOptions): Promise<CheckedDevice> {
  const { old, others, ledger, onProgress, clock = systemClock() } = options;
  const at = clock.now();
  const { serial } = old.description;
  // A folder knows fingerprints with one salt only. The salt of the last check shows whether a decision still fits.
  const fixed = [old, ...others].flatMap(({ description }) => description.salt ?? [])[0];
  const salt = fixed ?? ledger.checks.get(serial)?.by.salt ?? randomBytes(16).toString('hex');
  const check = new Check(options, salt, clock);
  const keys = await withRetry(clock, () => check.readKeys());
  const contentSalt = randomBytes(16);
  const listOf = ({ device }: BoundDevice) =>
    withRetry(clock, async () => (await device.otherObjects?.(contentSalt)) ?? []);
  const all = await listOf(old);
  const certified = new Set(all.flatMap(({ owners }) => owners));
  const destroyed = ledger.destroyedPairs(serial);
  const isRemnant = ({ kind, id }: OtherObject): boolean => kind !== 'data' && destroyed.has(id);
  const lone = all.filter((object) => object.owners.length === 0 && !ledger.isTemporary(object) && !isRemnant(object));
  const objects: CheckedObject[] = [];
  const judge = async (record: KeyRecord): Promise<CheckedObject> => {
    const isCertified = record.class === 'private' && certified.has(record.id);
    return { key: viewOf(record), isCertified, result: await check.judgeKey(record) };
  };
  for await (const object of inOrder(keys, keysAtOnce([old, ...others]), judge))
    onProgress(objects.push(object), keys.length);
  const elsewhere = new Map<string, BoundDevice>();
  for (const other of lone.length === 0 ? [] : others.toReversed())
    for (const object of await listOf(other)) if (object.digest !== null) elsewhere.set(contentOf(object), other);
  for (const object of lone) objects.push(check.judgeObject(object, elsewhere.get(contentOf(object))));
  const named = ({ settings, description }: BoundDevice) => ({
    name: settings.name,
    adapter: description.adapter,
    serial: description.serial,
  });
  const simulated = [old, ...others].flatMap(({ settings, description }) =>
    description.trust === 'simulated' ? [settings.name] : [],
  );
  const devices = { device: named(old), others: others.map(named), simulated };
  return { head: { kind: 'check', at, ...devices, salt, isComplete: true, total: objects.length }, objects };
}

/** Applications find a data object by its name, so the name has to be the same too. */
const contentOf = ({ kind, id, label, digest }: OtherObject): string =>
  kind === 'data' ? `${id}/${label}/${digest}` : `${kind}/${digest}`;

class Check {
  readonly #options: CheckOptions;
  readonly #salt: string;
  readonly #clock: CallClock;
  readonly #gate: Gate;
  readonly #gateWithSpares: Gate;

  constructor(options: CheckOptions, salt: string, clock: CallClock) {
    const { old, others, spares, ledger, openFolders } = options;
    const gateOver = (devices: readonly BoundDevice[]): Gate =>
      new Gate({
        ledger,
        openFolders,
        salt,
        devices: new Map(devices.map((bound) => [bound.role, bound])),
        now: () => clock.now(),
      });
    this.#options = options;
    this.#salt = salt;
    this.#clock = clock;
    this.#gate = gateOver([old, ...others]);
    this.#gateWithSpares = gateOver([old, ...others, ...spares]);
  }

  /** Returns the keys that somebody may need, sorted by label. Two copies of one key count once. */
  async readKeys(): Promise<readonly KeyRecord[]> {
    const { old, others, ledger, onProgress } = this.#options;
    const knows = ({ description }: BoundDevice) => description.capabilities.fingerprints;
    const own = FINGERPRINT_METHODS.filter((method) => knows(old).includes(method));
    const common = own.filter((method) => others.some((other) => knows(other).includes(method)));
    const fingerprint = { salt: saltBytes(this.#salt), methods: [...new Set([...common, ...own])] };
    const keys: KeyRecord[] = [];
    const isNeeded = ({ isLogin, locator }: KeyRecord): boolean =>
      isLogin !== true && (ledger.isCounted(locator) || ledger.folders.opensBackup(locator));
    for await (const batch of old.device.inventory({ classes: ['secret', 'private'], fingerprint }))
      onProgress(keys.push(...batch.filter(isNeeded).map(listedRecord)), null);
    keys.sort((a, b) => compareLocators(a.locator, b.locator));
    return keys.filter(({ locator }, at) => {
      const before = keys[at - 1];
      return before === undefined || locator.fingerprint === null || compareLocators(before.locator, locator) !== 0;
    });
  }

  async judgeKey(record: KeyRecord): Promise<CheckResult> {
    const result = await this.#ask(record).catch((error: unknown): CheckResult => {
      if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
      return { finding: 'unreadable', reason: error.message.replace(/\.$/, '') };
    });
    const earlier = this.#options.ledger.find(record)?.decision;
    const [then, now] = [earlier?.fingerprint, record.locator.fingerprint];
    const isAboutOther = then && now && then.method === now.method && then.value !== now.value;
    return this.#decided(result, record.locator, isAboutOther ? undefined : earlier);
  }

  judgeObject({ owners: _owners, ...object }: OtherObject, holder: BoundDevice | undefined): CheckedObject {
    const { old, ledger } = this.#options;
    const result = ((): CheckResult => {
      if (object.digest === null) return { finding: 'unreadable', reason: 'the device does not show its content' };
      if (holder === undefined) return { finding: 'only-here', reason: 'no other device has the same content' };
      if (isPretence(old, holder)) return { finding: 'simulated', reason: pretenceOf(holder) };
      return { finding: 'same', reason: `the same content is on ${holder.settings.name}` };
    })();
    const earlier = ledger.objects.get(objectName(old.description.serial, object))?.decision;
    // With its salt, the digest of a data object would let people guess a short secret.
    const other = object.kind === 'data' ? { ...object, digest: null } : object;
    return { other, result: this.#decided(result, object, earlier) };
  }

  async #ask(record: KeyRecord): Promise<CheckResult> {
    if (record.isUnclear) return { finding: 'unreadable', reason: record.reason ?? 'the device cannot read it' };
    const question = { device: this.#options.old.role, record, loss: 'device', isClaimed: true } as const;
    const { finding, reason, copy, salt, file } = await withRetry(this.#clock, () => this.#gate.judgeKey(question));
    const found = copy === undefined ? {} : { copy: salt === this.#salt ? copy : { ...copy, fingerprint: null } };
    if (finding !== 'service-need' || copy === undefined || this.#options.spares.length === 0)
      return { finding, reason, ...found, ...(file === undefined ? {} : { file }) };
    const spare = await withRetry(this.#clock, () => this.#gateWithSpares.judgeKey(question));
    return {
      ...(spare.finding === 'same' ? { finding: spare.finding, reason: spare.reason } : { finding, reason }),
      ...found,
    };
  }

  #decided(result: CheckResult, object: Parameters<LeaveList['find']>[0], earlier: Decision | undefined): CheckResult {
    const { leave } = this.#options;
    const decision = leave === null ? earlier : leave.find(object);
    if (decision === undefined || FINDINGS[result.finding].mayGo) return result;
    return { ...result, decision: { by: decision.by, reason: decision.reason } };
  }
}
