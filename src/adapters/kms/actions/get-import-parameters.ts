/**
 * get-import-parameters: gets a public wrapping key from KMS and the import token that belongs to it. They are valid
 * for one import into one KMS key, for 24 hours. The quota allows at most one call per second, so everything that
 * could make the result useless is checked first.
 */

import { done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import {
  modulusBits,
  type PublicKey,
  pemFromSpki,
  rsaFromSpki,
  spkiSha256,
} from '../../../primitives/keys/public-key.ts';
import { WRAP_MECHANISMS } from '../../../primitives/keys/wrap-mechanism.ts';
import { object, required, withDefault } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { isHmacSource } from '../hmac-keys.ts';
import { EARLY } from '../import-call.ts';
import { ImportParameters } from '../import-parameters.ts';
import { type ImportableSpec, importableSpec, isPendingDeletion } from '../key-model.ts';
import { describeKey, inWords, keyIdOf } from '../locate.ts';
import {
  IMPORT_ALGORITHMS,
  IMPORT_MECHANISMS,
  type ImportMechanism,
  routeProblem,
  specForSource,
  WRAPPING_BITS,
  WRAPPING_SPECS,
  type WrappingSpec,
} from '../routes.ts';
import { likeField } from './arguments.ts';

interface ImportWrapping {
  readonly mechanism: ImportMechanism;
  readonly wrapping: WrappingSpec;
}

const OAEP_ROUTES = new WeakMap<KmsConnection, ImportWrapping>();

/**
 * Returns the last route with RSA-OAEP that this process has asked for. A key policy can demand both of its parts, with
 * the condition keys kms:WrappingAlgorithm and kms:WrappingKeySpec.
 */
export const lastOaepRoute = (kms: KmsConnection): ImportWrapping =>
  OAEP_ROUTES.get(kms) ?? { mechanism: 'rsa-oaep-sha256', wrapping: 'RSA_2048' };

/** Returns null if the key is not an RSA key. */
function wrappingBits(spki: Uint8Array): number | null {
  try {
    return modulusBits(rsaFromSpki(spki).modulus);
  } catch (error) {
    if (error instanceof KeyferryError) return null;
    throw error;
  }
}

/** Calls GetParametersForImport and checks that the answer is for this key and this wrapping key spec. */
export async function fetchParameters(
  kms: KmsConnection,
  ref: KeyRef,
  route: ImportWrapping,
): Promise<{ readonly spki: Uint8Array; readonly parameters: ImportParameters }> {
  const keyId = keyIdOf(kms, ref);
  const { mechanism, wrapping } = route;
  const what = `get import parameters (${IMPORT_ALGORITHMS[mechanism]}, ${wrapping}) for the ${inWords(ref.locator)}`;
  const answer = await kms.callSeen(
    'GetParametersForImport',
    { KeyId: keyId, WrappingAlgorithm: IMPORT_ALGORITHMS[mechanism], WrappingKeySpec: wrapping },
    what,
    EARLY,
  );
  const { PublicKey: publicKey, ImportToken: token, ParametersValidTo: until } = answer;
  const refuse = (why: string) => kms.fail('device-refused', `could not ${what}: ${why}.`);
  if (publicKey === undefined || token === undefined || until === undefined) throw refuse('the answer is not complete');
  if (answer.KeyId !== undefined && !answer.KeyId.endsWith(keyId)) throw refuse('the answer is for another key');
  const spki = new Uint8Array(publicKey);
  if (wrappingBits(spki) !== WRAPPING_BITS[wrapping]) throw refuse(`its public key is not ${wrapping}`);
  const parameters = new ImportParameters({
    keyId,
    mechanism,
    wrappingKeySpec: wrapping,
    spkiSha256: spkiSha256(spki),
    token: new Uint8Array(token),
    validUntilMs: until.getTime(),
  });
  return { spki, parameters };
}

/** Finds errors before the call uses up the quota. Rejects with `capability-missing` or `device-refused`. */
async function checkRoute(kms: KmsConnection, ref: KeyRef, route: ImportWrapping): Promise<void> {
  let metadata = await describeKey(kms, ref);
  // A multi-Region key may be in the state Creating for a moment. It accepts no material in this state.
  if (metadata.KeyState === 'Creating') {
    await kms.waitFor(async () => {
      metadata = await describeKey(kms, ref);
      return metadata.KeyState === 'Creating' ? undefined : true;
    });
  }
  const what = inWords(ref.locator);
  if (isPendingDeletion(metadata)) throw kms.fail('device-refused', `the ${what} is pending deletion.`);
  if (metadata.Origin !== 'EXTERNAL')
    throw kms.fail('capability-missing', `the ${what} does not accept imported material (origin ${metadata.Origin}).`);
  const spec: ImportableSpec | undefined = importableSpec(metadata.KeySpec);
  const problem =
    spec === undefined
      ? `its spec ${metadata.KeySpec} is not documented for import`
      : routeProblem(spec, route, kms.region)?.reason;
  if (problem !== undefined)
    throw kms.fail('capability-missing', `the ${what} cannot be imported in this way: ${problem}.`);
}

export const mechanismField = required({
  kind: 'enum',
  values: IMPORT_MECHANISMS,
  description: 'The mechanism that the source will use to wrap its key',
});

export const getImportParameters = kmsAction({
  spec: {
    name: 'get-import-parameters',
    summary: 'Get a public wrapping key and an import token from KMS',
    effect: 'read',
    input: object({
      key: key('The KMS key that will receive the material'),
      like: likeField,
      mechanism: mechanismField,
      'wrapping-key-spec': withDefault(
        { kind: 'enum', values: WRAPPING_SPECS, description: 'Size of the wrapping key' },
        'RSA_2048',
      ),
    }),
    outputs: {
      public_key: { type: 'artifact', lifetime: 'once', description: 'The public key that wraps the material' },
      parameters: { type: 'artifact', lifetime: 'once', description: 'The import token, for import-key-material' },
      spki_sha256: { type: 'string', lifetime: 'once', description: 'SHA-256 of the public key, hex' },
      valid_until: { type: 'string', lifetime: 'once', description: 'When the token expires' },
    },
    deviceCalls: { DescribeKey: 1, GetParametersForImport: 1 },
  },
  preview({ region }, { like, mechanism, 'wrapping-key-spec': wrapping }) {
    if (like === undefined || mechanism === undefined || wrapping === undefined) return [];
    // HMAC keys take the same route with every hash.
    const spec = isHmacSource(like) ? 'HMAC_256' : specForSource(like, region).value;
    // If KMS has no spec for this source key, create-key reports the reason.
    if (spec === null) return [];
    const bits = like.record?.bits ?? 0;
    const problem = routeProblem(spec, { mechanism, wrapping }, region, bits === 0 ? undefined : bits / 8);
    return problem === null ? [] : [problem];
  },
  async perform(kms, { args: { key: ref, mechanism, 'wrapping-key-spec': wrapping } }) {
    const route = { mechanism, wrapping };
    await checkRoute(kms, ref, route);
    const { spki, parameters } = await fetchParameters(kms, ref, route);
    if (WRAP_MECHANISMS[mechanism].kind === 'rsa-oaep') OAEP_ROUTES.set(kms, route);
    const publicKey: PublicKey = { kind: 'public-key', pem: pemFromSpki(spki) };
    return done({
      public_key: publicKey,
      parameters,
      spki_sha256: parameters.spkiSha256,
      valid_until: new Date(parameters.validUntilMs).toISOString(),
    });
  },
});
