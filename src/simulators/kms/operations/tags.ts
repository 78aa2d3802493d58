/** TagResource, UntagResource and ListResourceTags. */
import { findKey } from '../find-key.ts';
import { refusePendingDeletion } from '../key-record.ts';
import { keyUpdate, listOf, pageOf, paging, readOperation, required, requiredKeyId, tag, text } from '../operation.ts';
import { withTags } from '../tags.ts';

export const tagResource = keyUpdate({ Tags: required(listOf(tag)) }, (key, { Tags }, { place }) => {
  refusePendingDeletion(key, place);
  return { ...key, tags: withTags(key.tags, Tags) };
});

export const untagResource = keyUpdate(
  { TagKeys: required(listOf(text({ min: 1, max: 128 }))) },
  (key, { TagKeys }, { place }) => {
    refusePendingDeletion(key, place);
    return { ...key, tags: key.tags.filter(([name]) => !TagKeys.includes(name)) };
  },
);

export const listResourceTags = readOperation(
  { KeyId: requiredKeyId, ...paging },
  ({ view, place }, { KeyId, Limit, Marker }) => {
    const tags = [...findKey(view, place, KeyId).tags].sort(([a], [b]) => (a < b ? -1 : 1));
    const { items, rest } = pageOf(tags, ([name]) => name, {
      ...{ limit: Limit, marker: Marker, defaultLimit: 50, maxLimit: 50 },
    });
    return { Tags: items.map(([TagKey, TagValue]) => ({ TagKey, TagValue })), ...rest };
  },
);
