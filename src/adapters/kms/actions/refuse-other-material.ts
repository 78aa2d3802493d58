/**
 * refuse-other-material: the control test for confirm-material. It imports random bytes of the right length into a KMS
 * key that has material. The service must refuse them. A service that accepts them does not compare material, so its
 * confirmations prove nothing.
 */
import { constants, createPublicKey, publicEncrypt, randomBytes } from 'node:crypto';
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { ActionResult } from '../../../device/adapter.ts';
import { ABSENT, done } from '../../../device/kit/action.ts';
import { key, permanent } from '../../../device/kit/arguments.ts';
import { leavesNothing } from '../../../device/kit/predictions.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { WRAP_MECHANISMS } from '../../../primitives/keys/wrap-mechanism.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { object, optional } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { refuseDisabled } from '../disabled-keys.ts';
import { isNamed } from '../errors.ts';
import { currentExpiry } from '../expiry.ts';
import { sameMaterial, sendImport } from '../import-call.ts';
import { hasMaterial, importableSpec, specModel } from '../key-model.ts';
import { describeKey, inWords, keyIdOf } from '../locate.ts';
import { deleteMaterial, isRawMaterial, materialsOf } from '../materials.ts';
import { type ImportMechanism, WRAPPING_SPECS } from '../routes.ts';
import { fetchParameters, lastOaepRoute } from './get-import-parameters.ts';

const KIND = 'refused-material';

/**
 * The output of this action: a record that a KMS key has refused other material. confirm-material needs this record for
 * the same key. The journal keeps it.
 */
export interface RefusedMaterial {
  readonly kind: typeof KIND;
  /** Id of the key that refused the material. */
  readonly keyId: string;
}

const refusedMaterial = (kms: KmsConnection, ref: KeyRef): RefusedMaterial => ({
  kind: KIND,
  keyId: keyIdOf(kms, ref),
});

export const isRefusedMaterial = (value: unknown): value is RefusedMaterial =>
  typeof value === 'object' && value !== null && 'kind' in value && value.kind === KIND && 'keyId' in value;

/** Throws `argument-invalid` if the record belongs to another key. */
export function checkControl(kms: KmsConnection, control: RefusedMaterial | undefined, ref: KeyRef): void {
  if (control === undefined || control.keyId === keyIdOf(kms, ref)) return;
  throw kms.fail(
    'argument-invalid',
    `nothing was imported into the ${inWords(ref.locator)}: the control belongs to the key ${control.keyId}.`,
  );
}

function wrapRandom(
  spki: Uint8Array,
  mechanism: ImportMechanism,
  { KeySpec: spec }: KeyMetadata,
  region: string,
): WrappedKey {
  const importable = importableSpec(spec);
  const length = (importable === undefined ? null : specModel(importable, region).materialBytes)?.least ?? 32;
  const bytes = publicEncrypt(
    {
      key: createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' }),
      padding: constants.RSA_PKCS1_OAEP_PADDING,
      oaepHash: WRAP_MECHANISMS[mechanism].hash,
    },
    randomBytes(length),
  );
  return { kind: 'wrapped-key', mechanism, bytes: new Uint8Array(bytes), payload: null };
}

/**
 * Deletes the random bytes from the key again. Nobody has a copy of them, so data that the key encrypts with them could
 * be lost for ever. An empty key is safer.
 */
async function withdraw(kms: KmsConnection, ref: KeyRef): Promise<string> {
  try {
    await deleteMaterial(kms, ref, await describeKey(kms, ref));
    return 'They were deleted again, so it has no material and cannot be used until that of the source is imported';
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    return 'The key may have this other material now, which could not be deleted. Do not use this key, and delete it';
  }
}

async function reportAcceptance(kms: KmsConnection, ref: KeyRef): Promise<ActionResult> {
  kms.recordOtherMaterial('taken');
  const message =
    `${kms.name}: the ${inWords(ref.locator)} TOOK RANDOM BYTES. ${await withdraw(kms, ref)}. ` +
    'This service does not compare material, so it can prove nothing about a symmetric key';
  return done({}, [{ code: 'verification-failed', message }]);
}

export const refuseOtherMaterial = kmsAction({
  spec: {
    name: 'refuse-other-material',
    summary: 'Check that a KMS key refuses other key material',
    predict: leavesNothing,
    effect: 'change',
    input: object({
      key: key('A symmetric or HMAC key that has its key material'),
      'wrapping-key-spec': optional({
        kind: 'enum',
        values: WRAPPING_SPECS,
        description: 'Size of the wrapping key. Default: that of the last import',
      }),
    }),
    outputs: {
      refusal: permanent('artifact', 'The result of this check, for the argument control of confirm-material'),
    },
    deviceCalls: { DescribeKey: 1, GetParametersForImport: 1, ImportKeyMaterial: 1 },
  },
  async perform(kms, { args: { key: ref, 'wrapping-key-spec': asked } }) {
    const ready = await kms.waitFor(async () => {
      const metadata = await describeKey(kms, ref);
      return hasMaterial(metadata) ? metadata : undefined;
    });
    const what = inWords(ref.locator);
    // A key without material would accept the random bytes, and then refuse all other material for ever.
    if (ready === undefined) throw kms.fail('device-refused', `the ${what} has no material; it was left alone.`);
    if (!isRawMaterial(ready)) {
      throw kms.fail('capability-missing', `the ${what} is asymmetric: compare its public key instead.`);
    }
    refuseDisabled(kms, ref, ready);
    const { mechanism, wrapping } = lastOaepRoute(kms);
    const { spki, parameters } = await fetchParameters(kms, ref, { mechanism, wrapping: asked ?? wrapping });
    const [current = ready] = await materialsOf(kms, ready);
    try {
      const otherImport = { ref, parameters, wrapped: wrapRandom(spki, mechanism, ready, kms.region) };
      await sendImport(kms, otherImport, currentExpiry(current), sameMaterial(current));
    } catch (error) {
      if (!isNamed(error, 'IncorrectKeyMaterialException')) throw error;
      kms.recordOtherMaterial('refused');
      return done({ refusal: refusedMaterial(kms, ref) });
    }
    return await reportAcceptance(kms, ref);
  },
  /**
   * Without an answer, nobody knows whether the key has refused the bytes, so the call counts as not done. Repeating it
   * with other bytes does no additional harm.
   */
  reconcile: async () => ABSENT,
});
