/** find-keys: finds the customer managed keys of the account and region, also by alias. */

import { findKeysBy } from '../../../device/kit/find-keys.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object, optional } from '../../../primitives/schema/shape.ts';
import { aliasTarget } from '../aliases.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { recordOf } from '../key-model.ts';
import { refOf } from '../locate.ts';
import { aliasShape, text } from './arguments.ts';

const findById = findKeysBy<KmsConnection>({
  summary: 'Find keys by label, id, alias, class or type',
  order: 'ids',
  id: optional(text('Key id')),
  deviceCalls: { ListKeys: 1 },
  async find(kms, isWanted) {
    const keys: KeyRef[] = [];
    for await (const page of kms.catalog.everyKey()) {
      for (const { metadata, tags } of page) {
        const { locator } = recordOf(kms.serial, metadata, tags);
        if (isWanted(locator)) keys.push(refOf(kms, metadata, locator.label));
      }
    }
    return keys.sort((a, b) => (a.locator.id < b.locator.id ? -1 : 1));
  },
});

/** No key has this id. */
const NO_ID = '';

export const findKeys = kmsAction({
  spec: { ...findById.spec, input: object({ ...findById.spec.input.fields, alias: optional(aliasShape) }) },
  async perform(kms, call) {
    const { alias, ...args } = call.args;
    if (alias === undefined) return await findById.perform(kms, call);
    const aliasedId = (await aliasTarget(kms, alias))?.KeyId ?? NO_ID;
    const id = args.id === undefined || args.id === aliasedId ? aliasedId : NO_ID;
    return await findById.perform(kms, { ...call, args: { ...args, id } });
  },
});
