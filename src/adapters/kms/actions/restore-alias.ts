/**
 * restore-alias: points an alias back to its previous key, or deletes it if it was new. An alias that somebody else has
 * moved since is not changed.
 */

import { ABSENT, ambiguous, applied, done } from '../../../device/kit/action.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { aliasTarget, awaitTarget, findTarget } from '../aliases.ts';
import { kmsAction } from '../connection.ts';

const cutOver = required({
  ...object({
    alias: required({ kind: 'string' }),
    key: required({ kind: 'string' }),
    previous: required({ kind: 'string' }),
  }),
  description: 'The output cut_over of point-alias or create-alias',
});

export const restoreAlias = kmsAction({
  spec: {
    name: 'restore-alias',
    summary: 'Undo point-alias or create-alias',
    effect: 'change',
    input: object({ 'cut-over': cutOver }),
    outputs: {},
    deviceCalls: { UpdateAlias: 1, DescribeKey: 1 },
  },
  async perform(kms, { args }) {
    const { alias, key, previous } = args['cut-over'];
    const target = (await findTarget(kms, alias))?.KeyId ?? '';
    if (target === previous) return done({});
    if (target !== key) {
      throw kms.fail(
        'device-refused',
        `${alias} points to ${target} now, which this run did not do; it was left there.`,
      );
    }
    if (previous === '') await kms.callSeen('DeleteAlias', { AliasName: alias }, `remove ${alias}`);
    else {
      await kms.callSeen(
        'UpdateAlias',
        { AliasName: alias, TargetKeyId: previous },
        `point ${alias} back to ${previous}`,
      );
    }
    const { isAsRequested, target: shown } = await awaitTarget(kms, alias, previous === '' ? null : previous);
    return isAsRequested
      ? done({})
      : done({}, [{ code: 'attribute-mismatch', message: `${kms.name}: ${alias} still shows ${shown ?? 'no key'}.` }]);
  },
  async reconcile(kms, { args }) {
    const { alias, key, previous } = args['cut-over'];
    let target = '';
    const isRestored = await kms.lookRepeatedly(async () => {
      target = (await aliasTarget(kms, alias))?.KeyId ?? '';
      return target === previous ? true : undefined;
    });
    if (isRestored === true) return applied(done({}));
    return target === key ? ABSENT : ambiguous(`${alias} points to ${target}, which this run did not do`);
  },
});
