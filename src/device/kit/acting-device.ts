/**
 * ActingDevice implements the methods of a Device that carry out actions. It looks up each action by name, checks the
 * arguments and passes the call on. No other code of an adapter sees unchecked arguments.
 */

import { uptime } from 'node:os';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import {
  carriesMark,
  isKeyRef,
  isObjectClass,
  type KeyRef,
  labelText,
  renamed,
} from '../../primitives/keys/key-record.ts';
import { arrivalOf } from '../action-spec.ts';
import type { ActionCall, ActionResult, Device, Finding, Forecast, Mark, Reconciliation } from '../adapter.ts';
import { inParallel } from '../in-parallel.ts';
import type { Difference } from '../properties/differences.ts';
import { type Action, type ActionTable, type Arguments, blocksOnError, type Source } from './action.ts';
import { checkedArguments, type Purpose } from './check-arguments.ts';
import {
  differencesWithout,
  type KeepingDevice,
  lossesWithout,
  lostAbilities,
  servicePaddings,
} from './lost-restrictions.ts';

/** The part of a connection that ActingDevice needs. */
export interface ActingConnection extends KeepingDevice {
  /** Creates an error that names the device. */
  fail(code: ErrorCode, message: string): KeyferryError;
  /** How many calls may be previewed at the same time. Absent: one. */
  readonly parallel?: number;
  /**
   * The latest salt of a call. Devices that distinguish keys with the same name by fingerprint have this field. A
   * parallel call can replace it at any time, so it serves only for a key that has no `salt` of its own.
   */
  salt?: Uint8Array | null;
  /**
   * True if the device recognises its copies by the names of their sources. A new name then goes only into an alias.
   */
  readonly keepsSourceNames?: boolean;
}

export class ActingDevice<Connection extends ActingConnection>
  implements Pick<Device, 'preview' | 'differences' | 'expect' | 'perform' | 'reconcile'>
{
  readonly #connection: Connection;
  #actions: ActionTable<Connection>;
  readonly #loadAll: (() => Promise<ActionTable<Connection>>) | undefined;

  /** `loadAll` returns the actions together with those of jobs. It is called for a name that `actions` lacks. */
  constructor(
    connection: Connection,
    actions: ActionTable<Connection>,
    loadAll?: () => Promise<ActionTable<Connection>>,
  ) {
    this.#connection = connection;
    this.#actions = actions;
    this.#loadAll = loadAll;
  }

  async preview(
    name: string,
    calls: readonly Arguments[],
    salt: Uint8Array | null,
  ): Promise<readonly (readonly Finding[])[]> {
    this.keepSalt(salt);
    const action = this.#actions.get(name) ?? (await this.action(name));
    const connection = this.#connection;
    const parallel = connection.parallel ?? 1;
    const findings: (readonly Finding[])[] = [];
    const checked: { readonly index: number; readonly args: Arguments }[] = [];
    for (const [index, args] of calls.entries()) {
      findings.push(
        await blocksOnError(() => {
          checked.push({ index, args: this.#salted(this.#checked(action, args, 'preview'), salt) });
          return [];
        }),
      );
    }
    const all = checked.map(({ args }) => args);
    const results =
      (await action.previewAll?.(connection, all, salt)) ??
      (await inParallel(all, parallel, (args) => blocksOnError(() => action.preview?.(connection, args, salt) ?? [])));
    for (const [position, { index, args }] of checked.entries()) {
      const own = results[position] ?? [];
      // A key that the device has already gets no new copy.
      const isThere = own.some(({ level }) => level === 'duplicate');
      findings[index] = isThere ? own : [...lossesWithout(action.spec, args, connection), ...own];
    }
    return findings;
  }

  async differences(name: string, calls: readonly Arguments[]): Promise<readonly (readonly Difference[])[]> {
    const action = this.#actions.get(name) ?? (await this.action(name));
    const connection = this.#connection;
    return await inParallel(calls, connection.parallel ?? 1, async (given) => {
      const args = this.#checked(action, given, 'preview');
      const own =
        (await action.differences?.(connection, args)) ??
        (connection.keepsRestrictions === true ? [] : differencesWithout(action.spec, args, connection.name));
      return [
        ...own,
        ...lostAbilities(action.spec, args, connection),
        ...servicePaddings(action.spec, args, connection, own),
      ];
    });
  }

  async expect(call: ActionCall, source: Source): Promise<Forecast> {
    this.keepSalt(source?.salt ?? call.salt);
    const action = this.#actions.get(call.action) ?? (await this.action(call.action));
    if (action.expect === undefined) throw this.#connection.fail('argument-invalid', `${call.action} creates nothing.`);
    return markedForecast(
      await action.expect(this.#connection, this.#prepared(action, call, 'perform'), source),
      call.mark,
    );
  }

  async perform(call: ActionCall): Promise<ActionResult> {
    this.keepSalt(call.salt);
    const action = this.#actions.get(call.action) ?? (await this.action(call.action));
    // The process that sent the call may have been stopped for a while.
    if (call.until !== undefined && uptime() >= call.until)
      throw this.#connection.fail(
        'run-taken',
        'the call came too late, because another machine may have taken over this work.',
      );
    return await action.perform(this.#connection, this.#prepared(action, call, 'perform'));
  }

  async reconcile(call: ActionCall, source: Source): Promise<Reconciliation> {
    this.keepSalt(source?.salt ?? call.salt);
    const action = this.#actions.get(call.action) ?? (await this.action(call.action));
    if (action.reconcile === undefined)
      throw this.#connection.fail('argument-invalid', `${call.action} changes nothing.`);
    return await action.reconcile(this.#connection, this.#prepared(action, call, 'reconcile'), source);
  }

  protected keepSalt(salt: Uint8Array | null | undefined): void {
    if (salt && this.#connection.salt !== undefined) this.#connection.salt = salt;
  }

  /** True if the id of the new object will carry the mark. If not, the mark goes into the label. */
  protected hasMarkedId(_args: Arguments, _mark: Mark): boolean {
    return true;
  }

  #checked(action: Action<Connection>, args: Arguments, purpose: Purpose): Arguments {
    const { name, takesObjects } = action.spec;
    if (
      takesObjects !== true &&
      Object.values(args).some((each) => isKeyRef(each) && isObjectClass(each.locator?.class))
    )
      throw this.#connection.fail('argument-invalid', `${name} takes keys, and no other objects.`);
    const { like } = args;
    const isNaming = arrivalOf(action.spec) !== null || action.spec.followsNewName === true;
    const isRenamed = isNaming && isKeyRef(like) && like.newName !== undefined && !this.#connection.keepsSourceNames;
    return checkedArguments(
      action.spec.input,
      isRenamed ? { ...args, like: renamed(like) } : args,
      purpose,
      (message) => this.#connection.fail('argument-invalid', message),
    );
  }

  /** Gives each key the salt of its call, because calls with other salts run at the same time. */
  #salted(args: Arguments, salt: Uint8Array | null | undefined): Arguments {
    if (!salt || this.#connection.salt === undefined) return args;
    const salted: Record<string, Arguments[string]> = {};
    for (const [name, value] of Object.entries(args)) salted[name] = isKeyRef(value) ? withSalt(value, salt) : value;
    return salted;
  }

  /** Checks the arguments and puts the mark into the label if the new object's id cannot carry it. */
  #prepared(action: Action<Connection>, call: ActionCall, purpose: Purpose): ActionCall {
    const { mark } = call;
    const args = this.#salted(this.#checked(action, call.args, purpose), call.salt);
    const needsLabel =
      mark?.isTemporary === true && !this.hasMarkedId(args, mark) && 'label' in action.spec.input.fields;
    return { ...call, args: needsLabel ? withMarkedLabel(args, mark.text) : args };
  }

  /** The methods above wait for this only if the action is not loaded, so that other calls keep their order. */
  protected async action(name: string): Promise<Action<Connection>> {
    if (!this.#actions.has(name) && this.#loadAll !== undefined) this.#actions = await this.#loadAll();
    const action = this.#actions.get(name);
    if (action === undefined) throw this.#connection.fail('argument-invalid', `unknown action "${name}".`);
    return action;
  }
}

/** A key keeps its own salt, and a key without a fingerprint needs none. */
export function withSalt(key: KeyRef, salt: Uint8Array): KeyRef {
  if (key.salt !== undefined || !key.locator?.fingerprint) return key;
  return Object.assign({}, key, { salt: Buffer.from(salt).toString('hex') });
}

/** Returns the salt of the fingerprint in the locator of this key, or null if it is unknown. */
export function saltOf(key: KeyRef, connection: Pick<ActingConnection, 'salt'>): Uint8Array | null {
  return key.salt === undefined ? (connection.salt ?? null) : new Uint8Array(Buffer.from(key.salt, 'hex'));
}

/** In bytes. The shortest label limit of all supported devices (YubiHSM). */
const LABEL_BYTES = 40;

/**
 * Puts the mark at the start of the new object's id. An id shorter than twice the mark has no room for it and stays as
 * it is.
 */
function markedForecast(forecast: Forecast, mark: Mark | undefined): Forecast {
  const { expectation } = forecast;
  if (mark === undefined || expectation.kind !== 'marker' || expectation.id.length < 2 * mark.text.length)
    return forecast;
  const id = mark.text + expectation.id.slice(mark.text.length);
  return { ...forecast, expectation: { kind: 'marker', id } };
}

/**
 * Appends the mark to the label. If the arguments contain no label, the new key takes the label of the key in `like`,
 * which may carry the mark already.
 */
function withMarkedLabel(args: Arguments, mark: string): Arguments {
  const like = isKeyRef(args.like) ? args.like.locator : null;
  if (args.label === undefined && like !== null && carriesMark({ id: '', label: like.label }, mark)) return args;
  const requestedLabel = typeof args.label === 'string' ? args.label : (labelText(like?.label ?? '') ?? '');
  const characters = [...requestedLabel];
  while (Buffer.byteLength(`${characters.join('')} ${mark}`) > LABEL_BYTES) characters.pop();
  return { ...args, label: `${characters.join('')} ${mark}` };
}
