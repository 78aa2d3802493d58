/**
 * schedule-deletion: schedules the deletion of a KMS key, because KMS cannot delete a key at once. Until the waiting
 * period ends, a person can cancel the deletion (CancelKeyDeletion). A key that an alias points to may be in use, so
 * its deletion is refused. Imported material can be deleted at once. It is deleted first, so that a call that is cut
 * off in between is repeated. The plan says when the key was used last. AWS advises to disable a key first and to watch
 * who misses it, because some uses are rare.
 */

import type { LastUse } from '../../../device/abilities.ts';
import { ABSENT, applied, block, done, note } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { object, optional, withDefault } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import { markGivenUp } from '../earlier-copies.ts';
import { isNamed } from '../errors.ts';
import { isPendingDeletion, isReplica } from '../key-model.ts';
import { lastUseOf } from '../last-use.ts';
import { describeKey, inWords, keyIdOf } from '../locate.ts';
import { deleteMaterials, materialIdOf } from '../materials.ts';

const DAY_MS = 86_400_000;

/** Returns why the key counts as used. Null: it does not, or the playbook does not ask. */
const usageProblem = ({ atMs, inWords }: LastUse, days: number | undefined): string | null =>
  days === undefined || Date.now() - atMs >= days * DAY_MS
    ? null
    : `${inWords}, and unused-days asks for ${days} days without use`;

export const scheduleDeletion = kmsAction({
  spec: {
    name: 'schedule-deletion',
    summary: 'Schedule the deletion of a KMS key that no alias points to',
    effect: 'destroy',
    input: object({
      key: key('The KMS key'),
      days: withDefault(
        { kind: 'integer', minimum: 7, maximum: 30, description: 'Number of days until KMS deletes the key' },
        7,
      ),
      'unused-days': optional({
        kind: 'integer',
        minimum: 1,
        description: 'Refuse the deletion if the key was used in so many days, or if AWS KMS does not say so',
      }),
      'given-up': optional({
        kind: 'boolean',
        description: 'Whether the next migration of the source key creates a new KMS key instead of using this one',
      }),
      'delete-material': optional({
        kind: 'boolean',
        description: 'Whether the imported key material is deleted at once, not only when the waiting period ends',
      }),
      'only-unused': optional({
        kind: 'boolean',
        description: 'Whether a key that has received key material is left alone',
      }),
    }),
    outputs: { deletion_date: { type: 'string', lifetime: 'permanent', description: 'Date of the deletion' } },
    deviceCalls: { ScheduleKeyDeletion: 1 },
    establishes: 'destroyed',
    pointOfNoReturn: true,
  },
  async preview(kms, { key: ref, 'unused-days': unusedDays }) {
    if (ref === undefined) return [];
    const lastUse = await lastUseOf(kms, ref);
    const problem = usageProblem(lastUse, unusedDays);
    const what = `the ${inWords(ref.locator)}`;
    return [problem === null ? note(`${what} ${lastUse.inWords}`) : block(`${what} ${problem}`)];
  },
  async perform(kms, { args }) {
    const { key: ref, days, 'unused-days': unusedDays } = args;
    const keyId = keyIdOf(kms, ref);
    const what = inWords(ref.locator);
    const problem = unusedDays === undefined ? null : usageProblem(await lastUseOf(kms, ref), unusedDays);
    if (problem !== null)
      throw kms.fail('device-refused', `the ${what} was not scheduled for deletion: it ${problem}.`, {
        hint: 'Find out who uses the key.',
      });
    let names: readonly string[] = [];
    // KMS may still list an alias for a while after its deletion.
    await kms.lookRepeatedly(async () => {
      names = (await kms.catalog.aliases(keyId)).flatMap(({ AliasName: name }) => name ?? []);
      return names.length === 0 ? true : undefined;
    });
    if (names.length > 0) {
      throw kms.fail(
        'device-refused',
        `the ${what} was not scheduled for deletion: ${names.join(', ')} points to it.`,
        {
          hint: 'Point the alias elsewhere or delete it first.',
        },
      );
    }
    if (args['only-unused'] === true) {
      const metadata = await describeKey(kms, ref);
      const isFilled = materialIdOf(metadata) !== '' && !isReplica(metadata);
      if (metadata.KeyState !== 'PendingImport' || isFilled)
        throw kms.fail('device-refused', `the ${what} was not scheduled for deletion: it has received key material.`, {
          hint: 'Find out who uses the key. If nobody does, schedule its deletion yourself.',
        });
    }
    if (args['given-up'] === true) await markGivenUp(kms, keyId);
    if (args['delete-material'] === true) await deleteMaterials(kms, ref, await describeKey(kms, ref));
    try {
      const input = { KeyId: keyId, PendingWindowInDays: days };
      const { DeletionDate: on } = await kms.callSeen(
        'ScheduleKeyDeletion',
        input,
        `schedule the deletion of the ${what}`,
      );
      return done({ deletion_date: on?.toISOString() ?? '' });
    } catch (error) {
      if (!isNamed(error, 'KMSInvalidStateException')) throw error;
      // If the deletion is scheduled already, the call has succeeded.
      const scheduled = await describeKey(kms, ref);
      if (!isPendingDeletion(scheduled)) throw error;
      return done({ deletion_date: scheduled.DeletionDate?.toISOString() ?? '' });
    }
  },
  async reconcile(kms, { args: { key: ref } }) {
    const scheduled = await kms.lookRepeatedly(async () => {
      const metadata = await kms.describe(keyIdOf(kms, ref));
      return metadata !== null && isPendingDeletion(metadata) ? metadata : undefined;
    });
    if (scheduled === undefined) return ABSENT;
    return applied(done({ deletion_date: scheduled.DeletionDate?.toISOString() ?? '' }));
  },
});
