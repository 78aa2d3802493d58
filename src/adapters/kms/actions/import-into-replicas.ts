/**
 * import-into-replicas: gives all replicas of a primary key its new material. KMS rotates the primary key only after
 * this. delete-new-material takes the material back in all Regions, so this action needs no way back of its own.
 */

import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { artifact, key } from '../../../device/kit/arguments.ts';
import { isForPlaces } from '../../../device/services/place-values.ts';
import { isWrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import { refuseDisabled } from '../disabled-keys.ts';
import { expiresOn, parseExpiry } from '../expiry.ts';
import { checkImport, sendImport } from '../import-call.ts';
import { isImportParameters } from '../import-parameters.ts';
import { describeKey, inWords } from '../locate.ts';
import { type RemoteReplica, replicasOf } from '../replicas.ts';
import { hasImported, rotationOf } from '../rotation.ts';
import { IMPORT_FIELDS } from './import-key-material.ts';

/**
 * KMS copies the id of new material from the primary key to its replicas. Before that, a replica refuses the material.
 */
const waitForId = ({ kms, ref }: RemoteReplica, id: string): Promise<true | undefined> =>
  kms.waitFor(async () =>
    (await rotationOf(kms, ref)).materials.some((material) => material.KeyMaterialId === id) ? true : undefined,
  );

export const importIntoReplicas = kmsAction({
  spec: {
    name: 'import-into-replicas',
    summary: 'Import the new material of a primary key into all its replicas',
    effect: 'change',
    input: object({
      key: key('The primary key'),
      'key-material-id': required({ kind: 'string', description: 'Id of the new material, from import-new-material' }),
      'wrapped-keys': artifact(isForPlaces(isWrappedKey), 'The HSM key with this material, from wrap-copies'),
      parameters: artifact(isForPlaces(isImportParameters), 'The import tokens from get-replica-parameters'),
      expires: IMPORT_FIELDS.expires,
    }),
    outputs: {},
    // The imports use the quotas of the other Regions.
    deviceCalls: { DescribeKey: 1 },
  },
  async perform(kms, { args }) {
    const { key: primary, 'key-material-id': id, 'wrapped-keys': wrappedKeys, parameters: tokens, expires } = args;
    for (const replica of await replicasOf(kms, primary)) {
      // An earlier call may have reached some of the Regions.
      if (await hasImported(replica, id)) continue;
      const { region } = replica.kms;
      const parameters = tokens.values[region];
      const wrapped = wrappedKeys.values[region];
      if (parameters === undefined || wrapped === undefined) {
        const what = `the replica of the ${inWords(primary.locator)} in ${region}`;
        throw kms.fail('import-parameters-expired', `${what} got no material: it has no import parameters yet.`);
      }
      const request = { ref: replica.ref, parameters, wrapped };
      checkImport(replica.kms, request);
      await waitForId(replica, id);
      refuseDisabled(replica.kms, replica.ref, await describeKey(replica.kms, replica.ref));
      const extra = { ImportType: 'EXISTING_KEY_MATERIAL', KeyMaterialId: id } as const;
      await sendImport(replica.kms, request, expiresOn(parseExpiry(expires)), extra);
    }
    return done({});
  },
  async reconcile(kms, { args: { key: primary, 'key-material-id': id } }) {
    for (const replica of await replicasOf(kms, primary)) {
      const isThere = await replica.kms.lookRepeatedly(async () => (await hasImported(replica, id)) || undefined);
      if (isThere !== true) return ABSENT;
    }
    return applied(done({}));
  },
});
