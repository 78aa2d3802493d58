/** enable-key and disable-key: allow or forbid the use of a KMS key. KMS refuses both for a key without material. */

import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import { inWords, keyIdOf } from '../locate.ts';

function switching(operation: 'EnableKey' | 'DisableKey', state: 'Enabled' | 'Disabled') {
  const verb = operation === 'EnableKey' ? 'enable' : 'disable';
  return kmsAction({
    spec: {
      name: `${verb}-key`,
      summary: operation === 'EnableKey' ? 'Enable a KMS key' : 'Disable a KMS key',
      effect: 'change',
      input: object({ key: key('The KMS key') }),
      outputs: {},
      deviceCalls: { [operation]: 1 },
    },
    async perform(kms, { args: { key: ref } }) {
      const KeyId = keyIdOf(kms, ref);
      await kms.callSeen(operation, { KeyId }, `${verb} the ${inWords(ref.locator)}`);
      const shown = await kms.waitFor(async () => ((await kms.describe(KeyId))?.KeyState === state ? true : undefined));
      return shown === true
        ? done({})
        : done({}, [
            {
              code: 'attribute-mismatch',
              message: `${kms.name}: the ${inWords(ref.locator)} is not shown as ${state}.`,
            },
          ]);
    },
    async reconcile(kms, { args }) {
      const KeyId = keyIdOf(kms, args.key);
      const isSwitched = await kms.lookRepeatedly(async () =>
        (await kms.describe(KeyId))?.KeyState === state ? true : undefined,
      );
      return isSwitched === true ? applied(done({})) : ABSENT;
    },
  });
}

export const enableKey = switching('EnableKey', 'Enabled');
export const disableKey = switching('DisableKey', 'Disabled');
