/** create-alias: creates an alias for a KMS key. An alias that exists is not changed; point-alias can move it. */

import type { ActionResult } from '../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, done, routineNote } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { creates } from '../../../device/kit/predictions.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import {
  aliasInPlace,
  aliasTarget,
  CUT_OVER,
  createAlias as createAliasFor,
  cutOverOf,
  findTarget,
  missingAlias,
  newAliasProblems,
} from '../aliases.ts';
import { kmsAction } from '../connection.ts';
import { inWords, keyIdOf } from '../locate.ts';
import { aliasShape } from './arguments.ts';

const result = (alias: string, ref: KeyRef): ActionResult =>
  done({ alias, cut_over: cutOverOf(alias, ref.locator.id, null) });

export const createAlias = kmsAction({
  spec: {
    name: 'create-alias',
    summary: 'Create an alias for a KMS key',
    predict: ({ alias }) => [creates('alias', alias)],
    effect: 'create',
    input: object({ alias: required(aliasShape), key: key('The KMS key') }),
    outputs: {
      alias: { type: 'string', lifetime: 'permanent', description: 'The alias' },
      cut_over: CUT_OVER,
    },
    unique: ['alias'],
    deviceCalls: { CreateAlias: 1 },
    undo: [{ action: 'restore-alias', argument: 'cut-over', output: 'cut_over' }],
  },
  async preview(kms, { alias, key }) {
    if (alias === undefined) return [];
    const target = await aliasTarget(kms, alias);
    if (target === null)
      return [...newAliasProblems(alias), key === undefined ? routineNote(`gets ${alias}`) : missingAlias(alias)];
    return key?.locator.id === target.KeyId
      ? [aliasInPlace(alias)]
      : [block(`${alias} exists and points to the key ${target.KeyId}`)];
  },
  expect: async (_kms, { args }) => ({ expectation: { kind: 'marker', id: args.alias }, already: null }),
  async perform(kms, { args: { alias, key } }) {
    const { heldBy } = await createAliasFor(kms, alias, keyIdOf(kms, key));
    if (heldBy !== null) {
      throw kms.fail('device-refused', `${alias} exists and points to ${heldBy}; it was left there.`, {
        hint: 'Choose another alias, or cut it over with point-alias.',
      });
    }
    return result(alias, key);
  },
  async reconcile(kms, { args: { alias, key } }) {
    const target = await findTarget(kms, alias);
    if (target === null) return ABSENT;
    if (target.KeyId === key.locator.id) return applied(result(alias, key));
    return ambiguous(`${alias} points to the key ${target.KeyId}, not to the ${inWords(key.locator)}`);
  },
});
