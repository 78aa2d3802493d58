/**
 * An open device under test. Cases change the device only through the fixture, which puts a mark on every key that it
 * creates and deletes only such keys. A faulty adapter can therefore not make the suite delete a key of somebody else.
 */
import { randomBytes } from 'node:crypto';
import type { ActionSpec } from '../device/action-spec.ts';
import {
  type ActionCall,
  type ActionResult,
  type AdapterSpec,
  type DeviceDescription,
  type KeyDevice,
  notYet,
  type Outputs,
  remainsIn,
  type SourceFingerprint,
} from '../device/adapter.ts';
import {
  carriesMark,
  isKeyRef,
  type KeyRecord,
  type KeyRef,
  labelText,
  locatorName,
} from '../primitives/keys/key-record.ts';
import { holds, NotApplicable, same, skip } from './verdicts.ts';

/** The label of every key of the suite begins with this text. */
export const TEST_LABEL = 'keyferry-test';

export const newMark = (): string => randomBytes(6).toString('hex');

export interface Case {
  readonly name: string;
  check(fixture: Fixture): Promise<void>;
}

export interface FixtureOptions {
  readonly adapter: AdapterSpec;
  readonly device: KeyDevice;
  /** Twelve hex digits. Keys with this mark belong to the suite, even if an earlier process has created them. */
  readonly mark: string;
  /** Stops a case before its next call. Keys are still deleted. */
  readonly signal?: AbortSignal;
}

type Removal = NonNullable<ActionSpec['undo']>[number];

const nameOf = ({ locator }: Pick<KeyRef, 'locator'>): string => locatorName(locator);

/** The calls of `undo` that delete a key. */
export const removalsOf = ({ undo = [], outputs }: ActionSpec): readonly Removal[] =>
  undo.filter(({ output }) => outputs[output]?.type === 'key');

/** Reads attributes only. Check values would use every key of the device. */
async function listKeys(device: KeyDevice): Promise<readonly KeyRecord[]> {
  const batches: (readonly KeyRecord[])[] = [];
  for await (const batch of device.inventory({ kcv: false })) batches.push(batch);
  return batches.flat();
}

export class Fixture {
  readonly adapter: AdapterSpec;
  readonly device: KeyDevice;
  readonly description: DeviceDescription;
  readonly mark: string;
  readonly salt: Uint8Array = randomBytes(16);
  /** The keys that the device had before, without those of the suite. */
  readonly otherKeys: readonly KeyRecord[];
  readonly #signal: AbortSignal | undefined;
  readonly #otherNames: ReadonlySet<string>;
  readonly #takenIds: Set<string>;
  readonly #created = new Map<string, KeyRef>();
  readonly #shared = new Map<string, Outputs>();
  /** The names of the keys that are still on the device after their deletion, until it ends them. */
  readonly #ending = new Set<string>();
  readonly #removals = new Map<string, Removal>();

  static async over(options: FixtureOptions): Promise<Fixture> {
    return new Fixture(options, await options.device.describe(), await listKeys(options.device));
  }

  private constructor(options: FixtureOptions, description: DeviceDescription, keys: readonly KeyRecord[]) {
    this.adapter = options.adapter;
    this.device = options.device;
    this.description = description;
    this.mark = options.mark;
    this.#signal = options.signal;
    this.otherKeys = keys.filter((key) => !this.#hasMark(key));
    this.#otherNames = new Set(this.otherKeys.map(nameOf));
    this.#takenIds = new Set(keys.map(({ id }) => id));
  }

  get endingCount(): number {
    return this.#ending.size;
  }

  isEnding(key: Pick<KeyRef, 'locator'>): boolean {
    return this.#ending.has(nameOf(key));
  }

  /** Returns a new label. It has 33 bytes, and the shortest limit of a device is 40. */
  label(): string {
    return `${TEST_LABEL} ${this.mark} ${randomBytes(3).toString('hex')}`;
  }

  /** Returns an unused id. It has two bytes if possible, because some devices have no longer ids. */
  id(): string {
    for (let attempt = 0; ; attempt += 1) {
      const id = randomBytes(attempt < 100 ? 2 : 8).toString('hex');
      if (this.#takenIds.has(id) || /^(00|ff)/.test(id)) continue;
      this.#takenIds.add(id);
      return id;
    }
  }

  action(name: string): ActionSpec {
    return this.adapter.actions[name] ?? skip(`The adapter has no action ${name}.`);
  }

  /** Returns a call with those of the offered arguments that the action declares. */
  call(spec: ActionSpec, offered: Outputs): ActionCall {
    // A YubiHSM asks for the domains of a copy, and the keys of the suite protect nothing.
    const hasDomains = spec.establishes === 'copy' && 'domains' in spec.input.fields;
    const args: Record<string, unknown> = hasDomains ? { domains: 'all' } : {};
    for (const [name, field] of Object.entries(spec.input.fields)) {
      if (offered[name] !== undefined) args[name] = offered[name];
      else if (field.required === true) skip(`The suite has no value for the argument ${name} of ${spec.name}.`);
    }
    if (spec.effect !== 'create') return { action: spec.name, args, salt: this.salt };
    if (removalsOf(spec).length === 0) skip(`${spec.name} declares no undo, so the suite could not delete its key.`);
    // The label has the mark already. For a temporary object, the adapter would append it again.
    return { action: spec.name, args, salt: this.salt, mark: { text: this.mark, isTemporary: false } };
  }

  /** A plan has no artifacts yet, and a call that is reconciled after a crash has lost them. */
  withoutArtifacts(call: ActionCall): ActionCall {
    const { fields } = this.action(call.action).input;
    const args = Object.entries(call.args).map(([name, value]) => {
      const shape = fields[name]?.shape;
      return [name, shape?.kind === 'opaque' && shape.type !== 'key' ? notYet(shape.type) : value];
    });
    return { ...call, args: Object.fromEntries(args) };
  }

  /** Returns the reason with which a plan would block the call. Without a salt, a preview uses no key. */
  async blockOf(call: ActionCall): Promise<string | undefined> {
    const [findings = []] = await this.device.preview(call.action, [this.withoutArtifacts(call).args], null);
    return findings.find(({ level }) => level === 'block')?.reason;
  }

  async skipIfBlocked(call: ActionCall): Promise<void> {
    const block = await this.blockOf(call);
    if (block !== undefined) skip(`The preview of ${call.action} blocks this call.`, block);
  }

  /** Ends a case whose search would compute fingerprints of keys that do not belong to the suite. */
  skipIfOtherKeys(): void {
    if (this.otherKeys.some((key) => key.isLogin !== true && key.unusableState === undefined))
      skip('The search would use the other keys of the device. Test an empty device to include this case.');
  }

  /** Adds the expectation, as a run does before it creates something. */
  async intent(call: ActionCall, source: SourceFingerprint | null = null): Promise<ActionCall> {
    if (this.action(call.action).effect !== 'create' || call.expectation !== undefined) return call;
    return { ...call, expectation: (await this.device.expect(call, source)).expectation };
  }

  async attempt(call: ActionCall): Promise<ActionResult> {
    this.#signal?.throwIfAborted();
    const result = await this.device.perform(await this.intent(call));
    this.#noteRemains(result);
    const keys = removalsOf(this.action(call.action)).flatMap((removal) => {
      const key = result.outputs[removal.output];
      return isKeyRef(key) ? [{ key, removal }] : [];
    });
    for (const { key, removal } of keys.filter(({ key }) => !this.#otherNames.has(nameOf(key)))) {
      this.#created.set(nameOf(key), key);
      this.#removals.set(nameOf(key), removal);
    }
    holds(
      keys.every(({ key }) => this.#hasMark(key)),
      `${call.action} must return the new key, with the requested label.`,
    );
    return result;
  }

  /** Like `attempt`, for calls that must do exactly what was asked. */
  async perform(call: ActionCall): Promise<Outputs> {
    const { outputs, violations } = await this.attempt(call);
    same(violations, [], `${call.action} must report no violations.`);
    return outputs;
  }

  /** Carries an action out with a new label, unless its preview blocks it. */
  async create(action: string, offered: Outputs): Promise<Outputs> {
    const call = this.call(this.action(action), { label: this.label(), ...offered });
    await this.skipIfBlocked(call);
    return await this.perform(call);
  }

  /** Like `create`, but later cases get the same keys, because some devices take many seconds for an RSA pair. */
  async shared(action: string, offered: Outputs): Promise<Outputs> {
    const outputs = this.#shared.get(action) ?? (await this.create(action, offered));
    this.#shared.set(action, outputs);
    return outputs;
  }

  /** Lists the keys that were not there before. Keys that only wait for their deletion are included. */
  async newKeys(): Promise<readonly KeyRecord[]> {
    return (await listKeys(this.device)).filter((key) => !this.#otherNames.has(nameOf(key)));
  }

  deletion(key: KeyRef): ActionCall {
    const removal =
      this.#removals.get(nameOf(key)) ??
      Object.values(this.adapter.actions).flatMap(removalsOf)[0] ??
      skip('No action of the adapter declares how its key is deleted.');
    const args = { [removal.argument]: key, ...removal.with, ...removal.rollback };
    return { action: removal.action, args, salt: this.salt };
  }

  /** Returns null if the case has passed, and rejects if it has failed. Deletes the keys of the case. */
  async run({ check }: Case): Promise<NotApplicable | null> {
    try {
      await check(this);
      return null;
    } catch (error) {
      if (error instanceof NotApplicable) return error;
      throw error;
    } finally {
      const shared = [...this.#shared.values()].flatMap((outputs) => Object.values(outputs).filter(isKeyRef));
      const kept = new Set(shared.map(nameOf));
      await this.#delete([...this.#created.values()].filter((key) => !kept.has(nameOf(key))));
    }
  }

  /** Deletes all keys of the suite, also those of lost replies. Returns their number, and the keys that are left. */
  async clear(): Promise<{ readonly deleted: number; readonly left: readonly KeyRef[] }> {
    this.#shared.clear();
    await this.#delete([...this.#created.values()]);
    const keys = await this.#ownKeys();
    await this.#delete(keys);
    const left = keys.length === 0 ? [] : await this.#ownKeys();
    return { deleted: keys.filter((key) => !this.isEnding(key)).length - left.length, left };
  }

  #noteRemains({ outputs }: ActionResult): void {
    const remains = remainsIn(outputs);
    if (remains !== undefined) this.#ending.add(nameOf(remains.key));
  }

  #hasMark({ locator }: Pick<KeyRef, 'locator'>): boolean {
    return carriesMark(locator, this.mark) && labelText(locator.label)?.startsWith(TEST_LABEL) === true;
  }

  /** Asks in two ways, because either may be faulty. Only `marked` tells empty keys from those that await deletion. */
  async #ownKeys(): Promise<readonly KeyRef[]> {
    const listed = (await this.newKeys())
      .filter(({ unusableState }) => unusableState === undefined)
      .map(({ locator }): KeyRef => ({ kind: 'key', device: this.description.name, locator }));
    const marked = await this.device.marked(this.mark).catch(() => []);
    const keys = [...listed, ...marked].filter((key) => this.#hasMark(key) || this.#removals.has(nameOf(key)));
    return [...new Map(keys.map((key) => [nameOf(key), key])).values()].filter((key) => !this.isEnding(key));
  }

  /** One failure must not keep the other keys on the device. `clear` finds the keys that stay. */
  async #delete(keys: readonly KeyRef[]): Promise<void> {
    for (const key of keys) {
      this.#created.delete(nameOf(key));
      await this.device.perform(this.deletion(key)).then(
        (result) => this.#noteRemains(result),
        () => undefined,
      );
    }
  }
}

export function keyIn(outputs: Outputs, name: string): KeyRef {
  const key = outputs[name];
  holds(isKeyRef(key), `The output ${name} must be a key.`);
  return key;
}

export const namesOf = (keys: readonly Pick<KeyRef, 'locator'>[]): readonly string[] => keys.map(nameOf).sort();
