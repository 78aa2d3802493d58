/** delete-alias: deletes an alias. The key that it pointed to is not changed. Applications that use the alias fail. */

import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { optionalKey } from '../../../device/kit/arguments.ts';
import { destroys } from '../../../device/kit/predictions.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { aliasTarget, findTarget } from '../aliases.ts';
import { kmsAction } from '../connection.ts';
import { isNamed } from '../errors.ts';
import { aliasShape } from './arguments.ts';

export const deleteAlias = kmsAction({
  spec: {
    name: 'delete-alias',
    summary: 'Delete an alias',
    predict: ({ alias }) => [destroys('alias', alias)],
    effect: 'destroy',
    keepsKeys: true,
    input: object({
      alias: required(aliasShape),
      key: optionalKey('Delete the alias only if it points to this key'),
    }),
    outputs: {},
    deviceCalls: { DeleteAlias: 1 },
  },
  async perform(kms, { args: { alias, key } }) {
    const target = key === undefined ? null : await findTarget(kms, alias);
    if (key !== undefined && target !== null && target.KeyId !== key.locator.id) {
      throw kms.fail('device-refused', `${alias} points to the key ${target.KeyId}; it was left there.`);
    }
    try {
      await kms.callSeen('DeleteAlias', { AliasName: alias }, `delete ${alias}`);
    } catch (error) {
      if (!isNamed(error, 'NotFoundException')) throw error;
      throw kms.fail('key-not-found', `${alias} does not exist.`, { cause: error });
    }
    return done({});
  },
  async reconcile(kms, { args: { alias } }) {
    // The alias counts as not deleted if all reads of the settle rule still show it.
    const isDeleted = await kms.lookRepeatedly(async () =>
      (await aliasTarget(kms, alias)) === null ? true : undefined,
    );
    return isDeleted === undefined ? ABSENT : applied(done({}));
  },
});
