/**
 * Reads, creates and describes aliases. Aliases are the only unique names in KMS, and applications use them. If the
 * reply to a change is lost, this module looks where the alias points. It never moves or deletes an alias that points
 * to another key unless the playbook asks for it.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { HasAliases } from '../../device/abilities.ts';
import type { OutputSpec } from '../../device/action-spec.ts';
import type { Finding } from '../../device/adapter.ts';
import { permanent } from '../../device/kit/arguments.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KmsConnection } from './connection.ts';
import { isNamed } from './errors.ts';

/** Tells a plan that the alias does not point to the existing KMS key yet. */
export const missingAlias = (alias: string): Finding => ({
  level: 'missing',
  reason: `${alias} does not point to it yet`,
});
/** Tells a plan that the alias already points to the KMS key. */
export const aliasInPlace = (alias: string): Finding => ({
  level: 'duplicate',
  reason: `${alias} points to it already`,
  outputs: { alias },
});

/**
 * Blocks a new alias that AWS KMS could refuse. The pattern of the API allows colons, but its text and the developer
 * guide do not. An alias that exists may keep its colon.
 * https://docs.aws.amazon.com/kms/latest/developerguide/alias-create.html
 */
export const newAliasProblems = (alias: string): readonly Finding[] =>
  !alias.includes(':')
    ? []
    : [
        {
          level: 'block',
          reason:
            `${alias} does not exist, and AWS KMS allows no colon in a new alias; ` +
            `choose another one in the playbook, for example with key.plain_label.split(':').join('-')`,
        },
      ];

/**
 * Returns the key that the alias points to, or null if KMS shows no such alias. Reads once, so a new alias may be
 * missed.
 */
export async function aliasTarget(kms: KmsConnection, alias: string): Promise<KeyMetadata | null> {
  return await kms.describe(alias, `look where ${alias} points`);
}

/** Like `aliasTarget`, but repeats the read as often as the settle rule says before it returns null. */
export async function findTarget(kms: KmsConnection, alias: string): Promise<KeyMetadata | null> {
  return (await kms.lookRepeatedly(async () => (await aliasTarget(kms, alias)) ?? undefined)) ?? null;
}

export const showsAliases = (kms: KmsConnection): HasAliases => ({
  async listAliases() {
    const aliases = await kms.catalog.aliases().catch((error: unknown) => {
      if (error instanceof KeyferryError && error.code === 'permission-missing') return [];
      throw error;
    });
    return new Map(aliases.map(({ AliasName = '', TargetKeyId = '' }) => [AliasName, TargetKeyId]));
  },
  async keyOfAlias(alias, expectedId) {
    let id: string | null = null;
    await kms.lookRepeatedly(async () => {
      id = (await aliasTarget(kms, alias))?.KeyId ?? null;
      return id === expectedId || undefined;
    });
    return id;
  },
});

/**
 * Waits until the alias points to the key `expected`, or until the alias is gone if `expected` is null. `target` is the
 * last key that KMS showed.
 */
export async function awaitTarget(
  kms: KmsConnection,
  alias: string,
  expected: string | null,
): Promise<{ readonly isAsRequested: boolean; readonly target: string | null }> {
  let target: string | null = null;
  const seen = await kms.waitFor(async () => {
    target = (await aliasTarget(kms, alias))?.KeyId ?? null;
    return target === expected ? true : undefined;
  });
  return { isAsRequested: seen === true, target };
}

const TRIES = 5;

/**
 * `heldBy` is the id of another key that the alias already points to, or null if the alias now points to `keyId`.
 * Rejects with outcome `unknown` when KMS does not say whether the alias was created.
 */
export async function createAlias(
  kms: KmsConnection,
  alias: string,
  keyId: string,
): Promise<{ readonly heldBy: string | null }> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      await kms.callSeen(
        'CreateAlias',
        { AliasName: alias, TargetKeyId: keyId },
        `create ${alias} for the key ${keyId}`,
      );
      return { heldBy: null };
    } catch (error) {
      if (isNamed(error, 'AlreadyExistsException')) {
        // The alias may come from our own earlier call whose reply was lost. It exists, so KMS will show it soon.
        const target = await kms.waitFor(async () => (await aliasTarget(kms, alias)) ?? undefined);
        return { heldBy: target?.KeyId === keyId ? null : (target?.KeyId ?? 'a key that cannot be seen') };
      }
      const canRetry = isUnanswered(error) || (error instanceof KeyferryError && error.code === 'device-busy');
      if (!canRetry || attempt >= TRIES) throw error;
      if (isUnanswered(error) && (await findTarget(kms, alias))?.KeyId === keyId) return { heldBy: null };
      await kms.pause();
    }
  }
}

const isUnanswered = (error: unknown): boolean => error instanceof KeyferryError && error.outcome === 'unknown';

/**
 * Records where an alias pointed before and after it was moved, so that restore-alias can move it back. The journal
 * stores this record, so it must be plain data.
 */
export interface CutOver {
  readonly alias: string;
  /** Id of the key that the alias points to now. */
  readonly key: string;
  /** Id of the key that the alias pointed to before. Empty: the alias did not exist. */
  readonly previous: string;
}

export const CUT_OVER: OutputSpec = permanent(
  'map',
  'Alias, key and previous key. Pass it to restore-alias to undo the change',
);

export const cutOverOf = (alias: string, key: string, previous: string | null): CutOver => ({
  alias,
  key,
  previous: previous ?? '',
});
