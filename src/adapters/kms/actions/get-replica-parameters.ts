/**
 * get-replica-parameters: like get-import-parameters, for all replicas of a primary key that is about to be rotated.
 * KMS does not copy imported material, so each replica needs an import of its own.
 */

import { blocks, done, note } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { placeValues } from '../../../device/services/place-values.ts';
import { type PublicKey, pemFromSpki } from '../../../primitives/keys/public-key.ts';
import { object, required, withDefault } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import type { ImportParameters } from '../import-parameters.ts';
import { describeKey } from '../locate.ts';
import { materialIdOf } from '../materials.ts';
import { replicaRegions, replicasOf } from '../replicas.ts';
import { hasImported, replicaProblems } from '../rotation.ts';
import { WRAPPING_SPECS } from '../routes.ts';
import { fetchParameters, mechanismField } from './get-import-parameters.ts';

export const getReplicaParameters = kmsAction({
  spec: {
    name: 'get-replica-parameters',
    summary: 'Get a public wrapping key and an import token for each replica that lacks the new material',
    effect: 'read',
    input: object({
      key: key('The primary key'),
      'key-material-id': required({ kind: 'string', description: 'Id of the new material, from import-new-material' }),
      mechanism: mechanismField,
      'wrapping-key-spec': withDefault(
        { kind: 'enum', values: WRAPPING_SPECS, description: 'Size of the wrapping keys' },
        'RSA_2048',
      ),
    }),
    outputs: {
      public_keys: { type: 'artifact', lifetime: 'once', description: 'The public keys, for wrap-copies' },
      parameters: { type: 'artifact', lifetime: 'once', description: 'The import tokens, for import-into-replicas' },
    },
    // The quota of GetParametersForImport is that of the other Regions. This Region gets more of these calls for each
    // key.
    deviceCalls: { DescribeKey: 2 },
  },
  async preview(kms, { key: ref, 'key-material-id': id }) {
    if (ref === undefined) return [];
    const metadata = await describeKey(kms, ref);
    const regions = replicaRegions(metadata);
    if (regions.length === 0 || materialIdOf(metadata) === id) return [];
    const problems = await replicaProblems(kms, ref, metadata);
    return problems.length > 0
      ? blocks(...problems)
      : [note(`is rotated together with its replicas in ${regions.join(', ')}`)];
  },
  async perform(kms, { args: { key: ref, 'key-material-id': id, mechanism, 'wrapping-key-spec': wrapping } }) {
    const publicKeys: [string, PublicKey][] = [];
    const tokens: [string, ImportParameters][] = [];
    for (const replica of await replicasOf(kms, ref)) {
      if (await hasImported(replica, id)) continue;
      const { spki, parameters } = await fetchParameters(replica.kms, replica.ref, { mechanism, wrapping });
      publicKeys.push([replica.kms.region, { kind: 'public-key', pem: pemFromSpki(spki) }]);
      tokens.push([replica.kms.region, parameters]);
    }
    return done({ public_keys: placeValues(publicKeys), parameters: placeValues(tokens) });
  },
});
