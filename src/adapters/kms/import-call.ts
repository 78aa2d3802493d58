/** The ImportKeyMaterial call that all import actions share, and the checks before it. */

import type { KeyMetadata } from '@aws-sdk/client-kms';
import { hasHmacType } from '../../primitives/keys/allowed-losses.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { WrappedKey } from '../../primitives/keys/wrapped-key.ts';
import type { KmsConnection } from './connection.ts';
import type { ImportParameters } from './import-parameters.ts';
import { specModel } from './key-model.ts';
import { inWords, keyIdOf } from './locate.ts';
import { isSymmetric, materialIdOf } from './materials.ts';
import type { Input, Output } from './operations.ts';
import { blobProblem, importMechanism } from './routes.ts';

/** Import tokens that expire within this time are not used any more. */
const LAST_MINUTES_MS = 5 * 60_000;

export interface Import {
  readonly ref: KeyRef;
  readonly parameters: ImportParameters;
  readonly wrapped: WrappedKey;
}

/** Finds errors before anything is sent. Throws `argument-invalid` or `import-parameters-expired`. */
export function checkImport(kms: KmsConnection, { ref, parameters, wrapped }: Import, nowMs = Date.now()): void {
  const what = inWords(ref.locator);
  const refuse = (why: string) => kms.fail('argument-invalid', `nothing was imported into the ${what}: ${why}.`);
  if (parameters.keyId !== keyIdOf(kms, ref)) throw refuse(`the import parameters are for the key ${parameters.keyId}`);
  const mechanism = importMechanism(parameters.mechanism);
  if (mechanism === undefined || wrapped.mechanism !== mechanism) {
    throw refuse(
      `the key was wrapped with ${wrapped.mechanism}, and the import parameters are for ${parameters.mechanism}`,
    );
  }
  if (parameters.validUntilMs - nowMs < LAST_MINUTES_MS) {
    const end = new Date(parameters.validUntilMs).toISOString();
    throw kms.fail(
      'import-parameters-expired',
      `nothing was imported into the ${what}: its import parameters end at ${end}.`,
    );
  }
  const problem =
    blobProblem(wrapped.bytes, mechanism, parameters.wrappingKeySpec) ?? payloadProblem(ref, wrapped, kms.region);
  if (problem !== null) throw refuse(problem);
}

function payloadProblem({ locator }: KeyRef, { payload }: WrappedKey, region: string): string | null {
  if (payload === null) return null;
  const type = hasHmacType(payload) ? 'generic-secret' : payload.type;
  if (payload.class !== locator.class || type !== locator.type) {
    return `a wrapped ${payload.class} key of type ${payload.type} cannot become a ${locator.class} key of type ${locator.type}`;
  }
  const { bits } = specModel('SYMMETRIC_DEFAULT', region);
  const isOtherSize = payload.type === 'aes' && payload.bits !== 0 && payload.bits !== bits;
  return isOtherSize
    ? `the wrapped key is AES-${payload.bits}, and symmetric keys of AWS KMS in ${region} have ${bits} bits`
    : null;
}

type Extra = Pick<Input<'ImportKeyMaterial'>, 'ImportType' | 'KeyMaterialId' | 'KeyMaterialDescription'>;

/** ExpirationModel is always set, because its default value requires a date. */
const expiryInput = (on: Date | null) =>
  on === null
    ? ({ ExpirationModel: 'KEY_MATERIAL_DOES_NOT_EXPIRE' } as const)
    : ({ ExpirationModel: 'KEY_MATERIAL_EXPIRES', ValidTo: on } as const);

/** Sends ImportKeyMaterial, and does not repeat it after a lost reply. `expires` is null for never. */
export async function sendImport(
  kms: KmsConnection,
  { ref, parameters, wrapped }: Import,
  expires: Date | null,
  extra: Extra = {},
): Promise<Output<'ImportKeyMaterial'>> {
  const input = {
    KeyId: parameters.keyId,
    ImportToken: parameters.token(),
    EncryptedKeyMaterial: wrapped.bytes,
    ...expiryInput(expires),
    ...extra,
  };
  return await kms.callSeen('ImportKeyMaterial', input, `import material into the ${inWords(ref.locator)}`, EARLY);
}

/** KMS may answer so for a while after it has created a key. */
export const EARLY = ['NotFoundException', 'KMSInvalidStateException'] as const;

/**
 * Says which material a repeated import is for. KMS then refuses any other material, also another one of the same key.
 */
export const sameMaterial = (material: KeyMetadata): Extra => {
  const id = materialIdOf(material);
  return isSymmetric(material)
    ? { ImportType: 'EXISTING_KEY_MATERIAL', ...(id === '' ? {} : { KeyMaterialId: id }) }
    : {};
};
