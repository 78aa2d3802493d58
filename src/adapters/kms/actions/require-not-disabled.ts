/** require-not-disabled: lets a playbook skip a disabled KMS key. A key without material passes. */
import { done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { disabledInWords, isDisabled } from '../disabled-keys.ts';
import { describeKey } from '../locate.ts';

const WAYS = 'to import into it, enable it first, or use -i allow_disabled=true';

/** Returns null if the key is not disabled. */
async function objection(kms: KmsConnection, ref: KeyRef): Promise<string | null> {
  const metadata = await describeKey(kms, ref);
  return isDisabled(metadata) ? `${disabledInWords(ref, metadata)}; ${WAYS}` : null;
}

export const requireNotDisabled = kmsAction({
  spec: {
    name: 'require-not-disabled',
    summary: 'Check that a KMS key is not disabled',
    effect: 'read',
    input: object({ key: key('The KMS key') }),
    outputs: {},
    deviceCalls: { DescribeKey: 1 },
    role: { kind: 'check' },
  },
  async preview(kms, { key: ref }) {
    const reason = ref === undefined ? null : await objection(kms, ref);
    return reason === null ? [] : [{ level: 'skip', reason }];
  },
  async perform(kms, { args: { key: ref } }) {
    const reason = await objection(kms, ref);
    if (reason !== null) throw kms.fail('key-not-permitted', `${reason}.`);
    return done({});
  },
});
