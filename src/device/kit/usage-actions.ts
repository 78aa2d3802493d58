/**
 * Retires a key in two steps, each of which can be undone. stop-encrypting disables the uses that protect new data.
 * stop-decrypting disables the uses that read old data, and refuses keys that still encrypt. restore-usage switches
 * the same uses on again. What was on before comes from the plan, so a crash between the call and its journal entry
 * loses nothing.
 */

import {
  DECRYPTING,
  ENCRYPTING,
  inWords,
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  USAGE_ATTRIBUTES,
  type Usage,
  usesIn,
} from '../../primitives/keys/key-record.ts';
import { hasUnknownUses } from '../../primitives/keys/unknown-uses.ts';
import { object, required } from '../../primitives/schema/shape.ts';
import type { ActionResult, Finding } from '../adapter.ts';
import { hasFixedUses } from '../properties/working-key.ts';
import type { ActingConnection } from './acting-device.ts';
import { ABSENT, actionsOver, ambiguous, applied, block, done, note, routineNote } from './action.ts';
import { key, permanent } from './arguments.ts';

/** How the uses of a key are read and changed: through PKCS#11, or with the tool of a vendor. */
export interface UsageSwitch<Connection> {
  /** True if each use is changed by a call of its own, so that an interruption can leave some of them on. */
  readonly isOneByOne: boolean;
  /** Returns why the device cannot disable these uses, or null. */
  refusal(connection: Connection, uses: readonly Usage[]): Promise<string | null>;
  /** Finds the one key. `set` changes its uses, and returns the attributes that the key has afterwards. */
  open(
    connection: Connection,
    ref: KeyRef,
  ): Promise<{
    readonly attributes: KeyAttributes;
    set(uses: readonly Usage[], value: boolean): Promise<KeyAttributes>;
  }>;
  /** Reads the key until `isSettled`, or until it has had time to change. A text says why nothing is known. */
  look(
    connection: Connection,
    ref: KeyRef,
    options: { readonly wasAnswered: boolean; isSettled(attributes: KeyAttributes): boolean },
  ): Promise<KeyAttributes | string>;
}

/** `encrypt, wrap and sign` */
export const inList = (uses: readonly Usage[]): string => uses.join(', ').replace(/, (?=\w+$)/, ' and ');

const without = (attributes: KeyAttributes, uses: readonly Usage[], value: boolean): readonly Usage[] =>
  uses.filter((name) => attributes[name] !== value);

const stopped = object({
  object: required({ kind: 'string' }),
  key: key('The key'),
  uses: required({ kind: 'list', of: { kind: 'enum', values: USAGE_ATTRIBUTES } }),
});

/** The key without its record, because the journal stores it. */
const withoutRecord = ({ kind, device, locator }: KeyRef): KeyRef => ({ kind, device, locator });

interface Stop {
  readonly name: string;
  readonly summary: string;
  readonly establishes: 'encryption-off' | 'decryption-off';
  readonly uses: readonly Usage[];
  /** Uses that must be off before. */
  readonly before: readonly Usage[];
}

const STOPS: readonly Stop[] = [
  {
    name: 'stop-encrypting',
    summary: 'Disable encrypting, wrapping and signing with a key. A rollback enables them again',
    establishes: 'encryption-off',
    uses: ENCRYPTING,
    before: [],
  },
  {
    name: 'stop-decrypting',
    summary: 'Disable decrypting, unwrapping, verifying and deriving with a key. A rollback enables them again',
    establishes: 'decryption-off',
    uses: DECRYPTING,
    before: ENCRYPTING,
  },
];

const UNKNOWN_USES =
  'the key usages of its type are unknown, so keyferry cannot disable them; retire it with the tool of the vendor';

function whyFixed({ isOnFixedDevice }: KeyRecord): string {
  const cause = isOnFixedDevice ? 'its device has switch-off: false' : 'CKA_MODIFIABLE is false';
  return `its usage can never be changed (${cause}); keyferry retire takes such a key with the statement "unused"`;
}

function stopUsing<Connection extends ActingConnection>(
  usageSwitch: UsageSwitch<Connection>,
  { name, summary, establishes, uses, before }: Stop,
) {
  const plannedUses = ({ record }: KeyRef): Usage[] => usesIn(record?.attributes ?? {}, uses);

  const result = (connection: Connection, ref: KeyRef, still: readonly Usage[]): ActionResult => {
    const what = inWords(ref.locator);
    const planned = plannedUses(ref);
    const usage = { object: `${inList(planned)} of the ${what}`, key: withoutRecord(ref), uses: planned };
    if (still.length === 0) return done({ usage });
    const code = 'attribute-mismatch';
    const { message } = connection.fail(code, `${inList(still)} of the ${what} is still on after it was disabled.`);
    return done({ usage }, [{ code, message }]);
  };

  return actionsOver<Connection>()({
    spec: {
      name,
      summary,
      effect: 'change',
      input: object({ key: key('The key to retire. The playbook must select it with keys') }),
      outputs: {
        usage: permanent('map', 'The uses that were disabled. Pass this output to restore-usage to enable them again'),
      },
      undo: [{ action: 'restore-usage', argument: 'usage', output: 'usage' }],
      establishes,
      role: { kind: 'retire', key: 'key' },
    },
    async preview(connection, { key: ref }): Promise<readonly Finding[]> {
      if (ref?.record === undefined) return [];
      const { attributes } = ref.record;
      const [early, planned] = [usesIn(attributes, before), plannedUses(ref)];
      if (hasFixedUses(ref.record) && early.length + planned.length > 0) return [block(whyFixed(ref.record))];
      if (early.length > 0) {
        const advice = (await usageSwitch.refusal(connection, early)) ?? 'run stop-encrypting first';
        return [block(`can still ${inList(early)}; ${advice}`)];
      }
      const isUnknown = establishes === 'decryption-off' && hasUnknownUses(ref.record);
      if (isUnknown && ref.record.class === 'private') return [block(UNKNOWN_USES)];
      if (planned.length === 0) return [{ level: 'duplicate', reason: `${inList(uses)} are already off` }];
      const refusal = await usageSwitch.refusal(connection, planned);
      if (refusal !== null) return [block(refusal)];
      const derives = attributes.derive === true && !uses.includes('derive');
      return [
        routineNote(`${inList(planned)} will be disabled`),
        ...(isUnknown ? [note('may keep other key usages, because keyferry does not know its type')] : []),
        ...(derives ? [note('can still derive keys until stop-decrypting')] : []),
      ];
    },
    async perform(connection, { args: { key: ref } }) {
      const what = inWords(ref.locator);
      if (ref.record === undefined) {
        throw connection.fail(
          'argument-invalid',
          `the ${what} was not selected with "keys" in the playbook, so its earlier usage is not known.`,
        );
      }
      const { attributes, set } = await usageSwitch.open(connection, ref);
      const planned = plannedUses(ref);
      const added = usesIn(attributes, [...before, ...uses]).filter((use) => !planned.includes(use));
      if (added.length > 0)
        throw connection.fail('key-stale', `${inList(added)} of the ${what} was enabled since the plan was made.`);
      return result(connection, ref, planned.length === 0 ? [] : without(await set(planned, false), planned, false));
    },
    async reconcile(connection, { args: { key: ref }, wasAnswered = false }) {
      const planned = plannedUses(ref);
      const isSettled = (attributes: KeyAttributes): boolean => usesIn(attributes, planned).length === 0;
      const now = await usageSwitch.look(connection, ref, { wasAnswered, isSettled });
      if (typeof now === 'string') return ambiguous(now);
      const still = usesIn(now, planned);
      if (planned.length > 0 && still.length === planned.length) return ABSENT;
      const found = result(connection, ref, still);
      // The engine then enables the other uses again, and repeats the call.
      const isInterrupted = usageSwitch.isOneByOne && still.length > 0 && !wasAnswered;
      return isInterrupted ? { state: 'unfinished', outputs: found.outputs } : applied(found);
    },
  });
}

const restoreUsage = <Connection extends ActingConnection>(usageSwitch: UsageSwitch<Connection>) =>
  actionsOver<Connection>()({
    spec: {
      name: 'restore-usage',
      summary: 'Undo stop-encrypting or stop-decrypting',
      effect: 'change',
      input: object({
        usage: required({ ...stopped, description: 'The output usage of stop-encrypting or stop-decrypting' }),
      }),
      outputs: {},
    },
    async perform(connection, { args }) {
      const { key: ref, uses } = args.usage;
      const { set } = await usageSwitch.open(connection, ref);
      const off = uses.length === 0 ? [] : without(await set(uses, true), uses, true);
      if (off.length === 0) return done({});
      throw connection.fail('attribute-mismatch', `${inList(off)} of the ${inWords(ref.locator)} is still off.`);
    },
    async reconcile(connection, { args }) {
      const { key: ref, uses } = args.usage;
      const now = await usageSwitch.look(connection, ref, { wasAnswered: false, isSettled: () => true });
      if (typeof now === 'string') return ambiguous(now);
      return without(now, uses, true).length === 0 ? applied(done({})) : ABSENT;
    },
  });

export const usageActions = <Connection extends ActingConnection>(usageSwitch: UsageSwitch<Connection>) => [
  ...STOPS.map((stop) => stopUsing(usageSwitch, stop)),
  restoreUsage(usageSwitch),
];
