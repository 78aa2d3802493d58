/** describe-key: reads what only KMS has about a key: its state, spec, material and dates. */

import type { OutputSpec } from '../../../device/action-spec.ts';
import { done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import { currentExpiry } from '../expiry.ts';
import { describeKey } from '../locate.ts';
import { materialIdOf } from '../materials.ts';

const output = (description: string): OutputSpec => ({ type: 'string', lifetime: 'run', description });

export const describeKmsKey = kmsAction({
  spec: {
    name: 'describe-key',
    summary: 'Read state, spec and expiry of a KMS key',
    effect: 'read',
    input: object({ key: key('The KMS key') }),
    outputs: {
      state: output('Enabled, Disabled, PendingImport, PendingDeletion, …'),
      enabled: { type: 'bool', lifetime: 'run', description: 'Whether the key can be used' },
      arn: output('ARN'),
      spec: output('Key spec'),
      usage: output('Key usage'),
      origin: output('EXTERNAL or AWS_KMS'),
      description: output('Description'),
      expires: output('When the key material expires. Empty: never'),
      key_material_id: output('Id of the key material. Only for symmetric keys'),
      deletion_date: output('Date of the scheduled deletion. Empty: not scheduled'),
    },
    deviceCalls: { DescribeKey: 1 },
  },
  async perform(kms, { args }) {
    const metadata = await describeKey(kms, args.key);
    return done({
      state: metadata.KeyState ?? '',
      enabled: metadata.KeyState === 'Enabled',
      arn: metadata.Arn ?? '',
      spec: metadata.KeySpec ?? '',
      usage: metadata.KeyUsage ?? '',
      origin: metadata.Origin ?? '',
      description: metadata.Description ?? '',
      expires: currentExpiry(metadata)?.toISOString() ?? '',
      key_material_id: materialIdOf(metadata),
      deletion_date: metadata.DeletionDate?.toISOString() ?? '',
    });
  },
});
