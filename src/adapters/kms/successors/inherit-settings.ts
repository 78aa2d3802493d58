/**
 * inherit-settings gives a successor the aliases and the automatic rotation of its old key, which CreateKey cannot set.
 * Each call can be repeated. The journal stores where each alias pointed, so that restore-aliases can move it back.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { ActionCall, ActionResult, Finding, Violation } from '../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, done, note } from '../../../device/kit/action.ts';
import { permanent } from '../../../device/kit/arguments.ts';
import { INHERIT_SETTINGS } from '../../../device/kit/contracts.ts';
import { allowedLosses, allowing, blockLosses } from '../../../device/kit/lost-restrictions.ts';
import { changes } from '../../../device/kit/predictions.ts';
import { afterChange } from '../../../primitives/errors/keyferry-error.ts';
import { NAME_LOSS } from '../../../primitives/keys/allowed-losses.ts';
import { isKeyRef } from '../../../primitives/keys/key-record.ts';
import { type LastingArgsOf, object, required } from '../../../primitives/schema/shape.ts';
import { CUT_OVER_SHAPE, restore, settledTarget } from '../actions/restore-alias.ts';
import { kindProblem } from '../alias-conflicts.ts';
import {
  aliasTarget,
  awaitTarget,
  type CutOver,
  createAlias,
  cutOverOf,
  findTarget,
  missingAlias,
} from '../aliases.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { nullIfDenied } from '../errors.ts';
import { describeKey, keyIdOf } from '../locate.ts';
import { plannedKeyOf } from '../planned-keys.ts';
import { canRotateAutomatically, rotationDaysOf } from '../read-properties.ts';
import { inheritedPeriodDays } from './inheritance.ts';

type Args = LastingArgsOf<typeof INHERIT_SETTINGS.input>;

const aliasesOf = ({ like }: Partial<Args>): readonly string[] => like?.record?.aliases ?? [];

/** Returns null if the alias may leave the key that has it. The result continues "the alias …". */
const whyHeld = ({ replace }: Partial<Args>, holder: KeyMetadata, next?: Partial<KeyMetadata>): string | null =>
  kindProblem(holder, next) !== null
    ? `names the key ${holder.KeyId} of another kind; delete that alias`
    : replace === true
      ? null
      : `names the key ${holder.KeyId}; to take it from that key, pass -i replace_alias=true`;

const mayLoseAlias = (args: Partial<Args>): boolean => allowedLosses(args['allow-lost']).has(NAME_LOSS);

async function aliasFindings(kms: KmsConnection, args: Partial<Args>, next?: Partial<KeyMetadata>): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const alias of aliasesOf(args)) {
    const holder = await aliasTarget(kms, alias);
    if (holder !== null && holder.KeyId === args.key?.locator.id) continue;
    const why = holder && whyHeld(args, holder, next);
    if (why === null) {
      const change = holder === null ? `its successor gets ${alias}` : `${alias} will leave the key ${holder.KeyId}`;
      findings.push(note(change), ...(args.key === undefined ? [] : [missingAlias(alias)]));
    } else if (mayLoseAlias(args)) findings.push(note(`${alias} stays with another key, as allow-lost permits`));
    else {
      const isAsked = findings.some(({ level }) => level === 'block');
      const consent = `if no application needs it, set ${allowing([NAME_LOSS], args['allow-lost'])}`;
      findings.push(blockLosses(`on ${kms.name}, its ${alias} ${why}, or ${consent}`, isAsked ? [] : [NAME_LOSS]));
    }
  }
  return findings;
}

/** Returns the period that the successor still needs, or null. */
async function duePeriod(kms: KmsConnection, { like }: Args, key: KeyMetadata): Promise<number | null> {
  const days = canRotateAutomatically(key) ? inheritedPeriodDays(like) : null;
  return days === null || (await rotationDaysOf(kms, key.KeyId ?? '').catch(nullIfDenied)) === days ? null : days;
}

/** The journal has the id of the previous key of each alias that the call will move. It is empty for a new alias. */
function movesIn({ args, expectation }: ActionCall<Args>): readonly CutOver[] | null {
  if (expectation?.kind !== 'named') return null;
  const previous: Readonly<Record<string, string>> = JSON.parse(expectation.name);
  return Object.entries(previous).map(([alias, from]) => cutOverOf(alias, args.key.locator.id, from));
}

const result = (moves: readonly CutOver[], violations: readonly Violation[] = []): ActionResult =>
  done({ cut_overs: { moves } }, violations);

async function move(kms: KmsConnection, { alias, key, previous }: CutOver): Promise<void> {
  const holder = previous === '' ? (await createAlias(kms, alias, key)).heldBy : (await findTarget(kms, alias))?.KeyId;
  if (holder === null || holder === key) return;
  if (holder !== previous) throw kms.fail('device-busy', `somebody else has changed ${alias}; it was not moved.`);
  await kms.callSeen('UpdateAlias', { AliasName: alias, TargetKeyId: key }, `point ${alias} to the key ${key}`);
}

export const inheritSettings = kmsAction({
  spec: {
    ...INHERIT_SETTINGS,
    summary: 'Give a successor the aliases and the automatic rotation of its old key',
    predict: ({ like }) =>
      (isKeyRef(like) ? aliasesOf({ like }) : []).map((alias) => changes('alias', alias, 'Point it to the new key')),
    outputs: { cut_overs: permanent('map', 'The moved aliases with their previous keys, for restore-aliases') },
    deviceCalls: { CreateAlias: 1, DescribeKey: 1 },
    absences: 1,
    undo: [{ action: 'restore-aliases', argument: 'cut-overs', output: 'cut_overs' }],
  },
  async preview(kms, args) {
    const { like, key } = args;
    if (like === undefined) return [];
    if (key !== undefined) {
      const metadata = await describeKey(kms, key);
      const days = await duePeriod(kms, { ...args, like, key }, metadata);
      const rotation = { level: 'missing', reason: `it does not rotate every ${days} days yet` } as const;
      return [...(await aliasFindings(kms, args, metadata)), ...(days === null ? [] : [rotation])];
    }
    const planned = plannedKeyOf(like);
    const days = canRotateAutomatically(planned ?? {}) ? inheritedPeriodDays(like) : null;
    const rotation = days === null ? [] : [note(`its successor rotates every ${days} days too`)];
    return [...(await aliasFindings(kms, args, planned)), ...rotation];
  },
  async expect(kms, { args }) {
    const key = await describeKey(kms, args.key);
    const previous: Record<string, string> = {};
    for (const alias of aliasesOf(args)) {
      const holder = await findTarget(kms, alias);
      if (holder?.KeyId === key.KeyId) continue;
      const why = holder && whyHeld(args, holder, key);
      if (why === null) previous[alias] = holder?.KeyId ?? '';
      else if (!mayLoseAlias(args)) throw kms.fail('device-refused', `${alias} was not moved, because it ${why}.`);
    }
    return { expectation: { kind: 'named', name: JSON.stringify(previous), count: 0 }, already: null };
  },
  async perform(kms, call) {
    const KeyId = keyIdOf(kms, call.args.key);
    const moves = movesIn(call);
    if (moves === null) throw kms.fail('argument-invalid', 'inherit-settings needs the result of its forecast.');
    const days = await duePeriod(kms, call.args, await describeKey(kms, call.args.key));
    const unseen: string[] = [];
    // The rotation comes first, because it needs no undoing if an alias fails.
    if (days !== null) {
      await kms.callSeen('EnableKeyRotation', { KeyId, RotationPeriodInDays: days }, `let the key ${KeyId} rotate`);
      const isShown = await kms.waitFor(async () => (await rotationDaysOf(kms, KeyId)) === days || undefined);
      if (isShown !== true) unseen.push('its automatic rotation');
    }
    for (const [at, each] of moves.entries()) {
      try {
        await move(kms, each);
      } catch (error) {
        throw at === 0 ? error : afterChange(error);
      }
      if (!(await awaitTarget(kms, each.alias, KeyId)).isAsRequested) unseen.push(each.alias);
    }
    const message = `${kms.name}: the key ${KeyId} does not show ${unseen.join(' and ')}.`;
    return result(moves, unseen.length === 0 ? [] : [{ code: 'attribute-mismatch', message }]);
  },
  async reconcile(kms, call) {
    const moves = movesIn(call);
    if (moves === null) return ambiguous('the journal does not say where the aliases pointed');
    const arrived: CutOver[] = [];
    for (const each of moves) {
      const look = async () => (await aliasTarget(kms, each.alias))?.KeyId === each.key || undefined;
      if (await kms.lookRepeatedly(look)) arrived.push(each);
    }
    const key = await kms.describe(keyIdOf(kms, call.args.key));
    const isRotating = key === null || key.KeyState !== 'Enabled' || (await duePeriod(kms, call.args, key)) === null;
    if (arrived.length === moves.length && isRotating) return applied(result(moves));
    return arrived.length === 0 ? ABSENT : { state: 'unfinished', outputs: result(arrived).outputs };
  },
});

export const restoreAliases = kmsAction({
  spec: {
    name: 'restore-aliases',
    summary: 'Undo the changes that inherit-settings has made to aliases',
    effect: 'change',
    input: object({
      'cut-overs': required({
        ...object({ moves: required({ kind: 'list', of: CUT_OVER_SHAPE }) }),
        description: 'The output cut_overs of inherit-settings',
      }),
    }),
    outputs: {},
    deviceCalls: { DeleteAlias: 1, DescribeKey: 1 },
  },
  async perform(kms, { args }) {
    const violations: Violation[] = [];
    for (const each of args['cut-overs'].moves) violations.push(...(await restore(kms, each)));
    return done({}, violations);
  },
  /** A second call skips the aliases that are back. */
  async reconcile(kms, { args }) {
    for (const each of args['cut-overs'].moves) if ((await settledTarget(kms, each)) !== each.previous) return ABSENT;
    return applied(done({}));
  },
});
