import type { Finding } from '../../../../src/device/adapter.ts';
import { sameFingerprint } from '../../../../src/keys/fingerprint.ts';
import { isKeyRef, type KeyRecord } from '../../../../src/keys/key-record.ts';
import type { Draft } from '../../../../src/plan/decide-items.ts';
import { arrivalDevices, commonFingerprints, writesReceipt } from '../../../../src/plan/routes.ts';
import type { PreviewContext } from '../../../../src/plan/step-preview.ts';
import { needsChallenge } from './material.ts';

/**
 * If the complete key is already on the target, compares it now. Otherwise, checks that a comparison will be possible
 * after the move.
 */
export async function comparisonPreview(
  draft: Draft,
  target: unknown,
  context: PreviewContext,
): Promise<readonly Finding[]> {
  const { salt, devices } = context;
  const sourceFingerprint = draft.record?.locator.fingerprint ?? null;
  const isThere = draft.there !== null && draft.missing.length === 0 && isKeyRef(target);
  if (!isThere || sourceFingerprint === null || salt === null) return findingsIfNotComparable(draft, context);
  if (sameFingerprint(sourceFingerprint, target.locator.fingerprint)) return [];
  const device = devices.get(target.device)?.device;
  const targetFingerprint =
    (await device?.fingerprint({ key: target, salt, methods: [sourceFingerprint.method] })) ?? null;
  if (targetFingerprint === null) return findingsIfNotComparable(draft, context);
  return sameFingerprint(sourceFingerprint, targetFingerprint)
    ? []
    : [
        {
          level: 'block',
          reason: `${draft.there}, but with different key material (${sourceFingerprint.method}); find out which of the two is right`,
        },
      ];
}

/**
 * Returns a finding if the new key could not be compared with its source. A comparison needs a fingerprint method that
 * both devices and the key support.
 */
function findingsIfNotComparable(draft: Draft, context: PreviewContext): readonly Finding[] {
  if (context.salt === null || draft.record === null || isComparable(draft.record, context)) {
    return [];
  }
  // Most devices find the public key of a private key only by the id that both keys of the pair share.
  const isHalfLost = draft.record.class === 'private' && draft.record.locator.fingerprint === null;
  const [why, remedy] = !isHalfLost
    ? ['no fingerprint method works for this key on both devices', '']
    : draft.record.id === ''
      ? ['the private key has no id, so its public key cannot be found', 'give both keys of the pair the same id, ']
      : [
          'its device does not show which public key belongs to it',
          'give exactly one public key or certificate there the same id, ',
        ];
  if (context.playbook.each.some(writesReceipt))
    return [{ level: 'block', reason: `the key could not be compared, so it gets no receipt: ${why}` }];
  if (context.playbook.verify === 'weak') {
    return [
      {
        level: 'note',
        reason: `${why}; the run can compare it only weakly, or not at all`,
      },
    ];
  }
  return [
    {
      level: 'block',
      reason:
        `the arrived key could not be compared: ${why}; ` +
        // Without its public key, the steps that move a private key would fail in spite of "verify: weak".
        (isHalfLost ? `${remedy}or leave the key out` : `leave the key out, or set "verify: weak" in the playbook`),
    },
  ];
}

function isComparable({ locator, attributes }: KeyRecord, { playbook, devices }: PreviewContext): boolean {
  const source = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from) : undefined;
  if (needsChallenge(locator, source, ...arrivalDevices(playbook, devices)))
    return attributes.encrypt === true || attributes.decrypt === true;
  if (locator.fingerprint === null || source === undefined) return false;
  const common = commonFingerprints(source.description.capabilities, arrivalDevices(playbook, devices));
  return common.includes(locator.fingerprint.method);
}
