/**
 * create-key: creates an empty KMS key for material from elsewhere (origin EXTERNAL). CreateKey has no idempotency
 * token. So each call is sent once and puts its own mark into the key's tags, and the journal stores this mark before
 * the call. Two keys with the same mark can only come from outside keyferry.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { ActionResult, Finding, Violation } from '../../../device/adapter.ts';
import { ambiguous, applied, block, done, markerOf, note } from '../../../device/kit/action.ts';
import { KeyferryError } from '../../../errors/keyferry-error.ts';
import { labelHex } from '../../../keys/key-record.ts';
import { aliasTarget, CUT_OVER, createAlias, cutOverOf, newAliasProblems } from '../aliases.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import {
  CREATION_INPUT,
  type CreationArguments,
  creationProblems,
  isCreationKnown,
  keyPlan,
  readCreation,
} from '../creation.ts';
import { changeableDifferences, lastingDifferences } from '../differences.ts';
import { type EarlierCopy, earlierCopies, markGivenUp } from '../earlier-copies.ts';
import { isPendingDeletion, withSpec } from '../key-model.ts';
import { asTagList, newMark, ownTags } from '../key-tags.ts';
import { inWords, refOf } from '../locate.ts';
import { digestOf, GIVE_UP_KEY, notSeen, previewNewKeys } from './new-key.ts';

const SHORTEST_WINDOW_DAYS = 7;

const labelFor = ({ label, like }: CreationArguments): string =>
  label === undefined ? (like?.locator.label ?? '') : labelHex(label);

/**
 * Returns the KMS keys that were created from this source before. The first key in the list decides what happens.
 * keyferry uses it again, or imports its missing material. If `obstacleOf` finds a reason against that, the call is
 * refused.
 */
async function copiesOf(kms: KmsConnection, args: CreationArguments): Promise<readonly EarlierCopy[]> {
  const digest = digestOf(args);
  return digest === null ? [] : await earlierCopies(kms, digest);
}

function result(
  kms: KmsConnection,
  args: CreationArguments,
  metadata: KeyMetadata,
  violations: readonly Violation[] = [],
): ActionResult {
  const { alias } = args;
  const key = refOf(kms, metadata, labelFor(args));
  const cutOver = alias === undefined ? {} : { cut_over: cutOverOf(alias, key.locator.id, null) };
  return done({ key, arn: metadata.Arn ?? '', ...cutOver }, violations);
}

const mismatch = (message: string): Violation => ({ code: 'attribute-mismatch', message });

/** Says why an earlier copy cannot be used in place of a new key. Returns null if it can. */
async function obstacleOf(
  kms: KmsConnection,
  args: CreationArguments,
  copy: EarlierCopy,
): Promise<Pick<Extract<EarlierCopy, { state: 'retired' }>, 'why' | 'remedy'> | null> {
  if (copy.state === 'retired') return copy;
  const [difference] = isCreationKnown(args) ? lastingDifferences(copy.metadata, readCreation(kms, args)) : [];
  if (difference !== undefined) {
    const remedy = 'Request the same, or tag that KMS key with keyferry:given-up, so that keyferry creates another one';
    return { why: difference, remedy };
  }
  const { alias } = args;
  const { KeyId: id } = copy.metadata;
  if (alias === undefined || (await aliasTarget(kms, alias))?.KeyId === id) return null;
  return { why: `${alias} does not point to`, remedy: 'Point the alias there with point-alias, or leave it out' };
}

/**
 * Checks that the service keeps the tags of a new key. Without them, keyferry could not find the key after a lost
 * reply, and would create a second one. A service treats all keys alike, so one check per process is enough. If the
 * check itself fails, the key still exists, so the error is ignored.
 */
async function lostMarks(kms: KmsConnection, keyId: string, attempt: string): Promise<string[]> {
  try {
    const isKept = await kms.catalog.keepsMarks(keyId, attempt);
    return isKept ? [] : ['does not show its tags, so keyferry could not find it again after a lost reply'];
  } catch (error) {
    if (error instanceof KeyferryError) return [];
    throw error;
  }
}

/**
 * Schedules the deletion of a new key whose alias already points to another key. Always rejects. The outcome is
 * `unknown` if the new key still exists.
 */
async function abandon(kms: KmsConnection, newKey: KeyMetadata, why: string): Promise<never> {
  const id = newKey.KeyId ?? '';
  try {
    await markGivenUp(kms, id);
    const input = { KeyId: id, PendingWindowInDays: SHORTEST_WINDOW_DAYS };
    await kms.callSeen('ScheduleKeyDeletion', input, `schedule the deletion of the new key ${id}`);
  } catch (cause) {
    const message = `${why}; the new key ${id} is left over, for its deletion could not be scheduled.`;
    throw kms.fail('device-refused', message, { outcome: 'unknown', cause });
  }
  throw kms.fail('device-refused', `${why}; the new key ${id} was scheduled for deletion.`, {
    hint: 'Choose another alias, or cut it over with point-alias, which names the key that it may leave.',
  });
}

/**
 * Creates the alias for a new key. If this fails, the new key exists, so the outcome is `unknown`. Only the deletion of
 * the key makes it `not-applied`.
 */
async function addAlias(kms: KmsConnection, alias: string, newKey: KeyMetadata): Promise<void> {
  let heldBy: string | null;
  try {
    ({ heldBy } = await createAlias(kms, alias, newKey.KeyId ?? ''));
  } catch (cause) {
    if (!(cause instanceof KeyferryError)) throw cause;
    throw new KeyferryError(cause.code, `${cause.message} The new key ${newKey.KeyId} has no alias.`, {
      ...cause.toRecord(),
      outcome: 'unknown',
      scope: 'item',
      cause,
    });
  }
  if (heldBy !== null) await abandon(kms, newKey, `${alias} exists and points to ${heldBy}`);
}

async function copyFindings(
  kms: KmsConnection,
  args: CreationArguments,
  [copy, ...others]: readonly EarlierCopy[],
): Promise<readonly Finding[]> {
  if (copy === undefined) {
    const closed = kms.catalog.closed.size;
    if (digestOf(args) === null || closed === 0) return [];
    return [
      note(
        `${closed} keys of ${kms.name} are closed to the caller: whether one of them is this key already is not known`,
      ),
    ];
  }
  const what = `${kms.name} already has this key: the ${inWords(refOf(kms, copy.metadata, labelFor(args)).locator)}`;
  const obstacle = await obstacleOf(kms, args, copy);
  const more = others.filter(({ state }) => state !== 'retired').map(({ metadata }) => metadata.KeyId);
  return [
    {
      ...(obstacle === null
        ? { level: 'duplicate', reason: what }
        : block(`${what}, which ${obstacle.why}. ${obstacle.remedy}`)),
      outputs: result(kms, args, copy.metadata).outputs,
    },
    ...(obstacle === null ? await differenceNotes(kms, args, copy) : []),
    ...more.map((id) => note(`${kms.name} also has it as ${id}; delete the copy that has encrypted no data`)),
  ];
}

async function differenceNotes(
  kms: KmsConnection,
  args: CreationArguments,
  { metadata }: EarlierCopy,
): Promise<readonly Finding[]> {
  if (!isCreationKnown(args)) return [];
  const differences = await changeableDifferences(kms, metadata, readCreation(kms, args));
  if (differences.length === 0) return [];
  return [
    note(
      `the KMS key ${metadata.KeyId} stays as it is, and does not have ${differences.join(', ')} that the playbook asks for`,
    ),
  ];
}

async function previewOne(kms: KmsConnection, args: CreationArguments): Promise<readonly Finding[]> {
  const { problems, notes } = creationProblems(kms, args);
  if (problems.length > 0) return [...problems.map(block), ...notes.map(note)];
  const copies = await copiesOf(kms, args);
  const alias = copies.length > 0 ? undefined : args.alias;
  const target = alias === undefined ? null : await aliasTarget(kms, alias);
  const newAlias = alias !== undefined && target === null ? [...newAliasProblems(alias), note(`gets ${alias}`)] : [];
  const conflict = target === null ? [] : [block(`${alias} exists and points to the key ${target.KeyId}`)];
  return [...notes.map(note), ...(await copyFindings(kms, args, copies)), ...newAlias, ...conflict];
}

export const createKey = kmsAction({
  spec: {
    name: 'create-key',
    summary: 'Create an empty KMS key that can receive key material',
    effect: 'create',
    input: CREATION_INPUT,
    outputs: {
      key: { type: 'key', lifetime: 'permanent', description: 'The new KMS key, which has no key material yet' },
      arn: { type: 'string', lifetime: 'permanent', description: 'ARN of the key' },
      cut_over: CUT_OVER,
    },
    unique: ['alias'],
    deviceCalls: { CreateKey: 1 },
    undo: [{ action: 'restore-alias', argument: 'cut-over', output: 'cut_over' }, GIVE_UP_KEY],
  },
  previewAll: (kms, calls) => previewNewKeys(kms, calls, (args) => previewOne(kms, args)),
  async expect(kms, { args }) {
    const expectation = { kind: 'marker', id: newMark(digestOf(args)) } as const;
    const [copy] = await copiesOf(kms, args);
    if (copy === undefined) return { expectation, already: null };
    const obstacle = await obstacleOf(kms, args, copy);
    if (obstacle !== null) {
      const why = `no second KMS key was made: this source has the key ${copy.metadata.KeyId}, which ${obstacle.why}.`;
      throw kms.fail('device-refused', why, { hint: `${obstacle.remedy}.` });
    }
    const already = refOf(kms, copy.metadata, labelFor(args));
    return { expectation, already, outputs: result(kms, args, copy.metadata).outputs };
  },
  async perform(kms, call) {
    const { args } = call;
    const creation = readCreation(kms, args);
    const attempt = markerOf(call.expectation) ?? newMark(digestOf(args));
    const own = ownTags({ attempt, source: digestOf(args), label: labelFor(args) });
    const tags = { ...creation.tags, ...own };
    const what = `create a KMS key${creation.description === '' ? '' : ` "${creation.description.slice(0, 60)}"`}`;
    const answer = await kms.call('CreateKey', { ...keyPlan(creation), Tags: asTagList(tags) }, what);
    const newKey = withSpec(answer.KeyMetadata ?? { KeyId: undefined });
    if (newKey.KeyId === undefined) {
      throw kms.fail('outcome-unknown', `could not ${what}: the answer names no key.`, { outcome: 'unknown' });
    }
    kms.noteCreated(newKey.KeyId);
    kms.catalog.add(newKey, tags);
    const differences = [...lastingDifferences(newKey, creation), ...(await lostMarks(kms, newKey.KeyId, attempt))];
    const { alias } = args;
    if (alias !== undefined && differences.length === 0) await addAlias(kms, alias, newKey);
    const violations = differences.map((what) => mismatch(`${kms.name}: the new KMS key ${newKey.KeyId} ${what}.`));
    return result(kms, args, newKey, violations);
  },
  async reconcile(kms, call) {
    const { args } = call;
    const attempt = markerOf(call.expectation);
    if (attempt === undefined) return ambiguous('the journal does not have the mark of the expected key');
    const candidates = await kms.lookRepeatedly(async () => {
      const marked = await kms.catalog.ofAttempt(attempt);
      return marked.length === 0 ? undefined : marked;
    });
    const remaining: KeyMetadata[] = [];
    for (const { KeyId: id = '' } of candidates ?? []) {
      const latest = await kms.describe(id);
      if (latest === null) remaining.push({ KeyId: id });
      else if (!isPendingDeletion(latest)) remaining.push(latest);
    }
    const [newKey, ...others] = remaining;
    if (newKey === undefined) {
      // A policy from the playbook may forbid the caller to read the key that it has just created.
      const mayBeClosed = kms.catalog.closed.size > 0 && args.policy !== undefined;
      return mayBeClosed
        ? ambiguous(`${kms.catalog.closed.size} keys are closed to the caller; it may be one of them`)
        : notSeen(kms);
    }
    if (others.length > 0) {
      return ambiguous(
        `${remaining.length} keys have the mark of this one call: ${remaining.map(({ KeyId }) => KeyId).join(', ')}; ` +
          'keyferry sends CreateKey once, so another program or the network repeated it; delete those that are pending import and unused',
      );
    }
    const described =
      newKey.Arn === undefined
        ? await kms.waitFor(async () => (await kms.describe(newKey.KeyId ?? '')) ?? undefined)
        : newKey;
    if (described === undefined) return ambiguous(`the key ${newKey.KeyId} has the mark, but cannot be described`);
    const { alias } = args;
    const target =
      alias === undefined ? null : await kms.lookRepeatedly(async () => (await aliasTarget(kms, alias)) ?? undefined);
    const hasAlias = alias === undefined || target?.KeyId === described.KeyId;
    return applied(
      result(
        kms,
        args,
        described,
        hasAlias ? [] : [mismatch(`${kms.name}: the new key ${described.KeyId} was created without ${alias}.`)],
      ),
    );
  },
});
