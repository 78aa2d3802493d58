/**
 * import-clear-material: imports key material that is in plaintext on this computer, for sources that cannot wrap under
 * the public key of KMS. The material is wrapped here, and it is not copied. Only symmetric and HMAC keys can be
 * imported: private keys leave every device wrapped.
 */

import { constants, createPublicKey, publicEncrypt } from 'node:crypto';
import { block } from '../../../device/kit/action.ts';
import { artifact, key } from '../../../device/kit/arguments.ts';
import { allowLost } from '../../../device/kit/lost-restrictions.ts';
import { materialProblem } from '../../../primitives/keys/check-clear-key.ts';
import { type ClearKey, isClearKey } from '../../../primitives/keys/clear-key.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { isPublicKey, type PublicKey, spkiFromPem, spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { WRAP_MECHANISMS } from '../../../primitives/keys/wrap-mechanism.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { specOf } from '../creation.ts';
import { checkImport, type Import } from '../import-call.ts';
import { type ImportParameters, isImportParameters } from '../import-parameters.ts';
import { importableSpec, specModel } from '../key-model.ts';
import { describeKey, inWords } from '../locate.ts';
import { importMechanism, routeProblem } from '../routes.ts';
import { likeField } from './arguments.ts';
import { IMPORT_FIELDS, IMPORT_OUTPUTS, importWrapped, previewImport, reconcileImport } from './import-key-material.ts';

/** The arguments of all actions that take material in plaintext. */
export const CLEAR_FIELDS = {
  material: artifact(isClearKey, 'The key material from export-key or get-random'),
  parameters: artifact(isImportParameters, 'The import token from get-import-parameters'),
  'public-key': artifact(isPublicKey, 'The public key from the same call of get-import-parameters'),
} as const;

interface ClearArguments {
  readonly key: KeyRef;
  readonly material: ClearKey;
  readonly parameters: ImportParameters;
  readonly 'public-key': PublicKey;
}

const article = (spec: string): string => `${/^[EHR]/.test(spec) ? 'an' : 'a'} ${spec} key`;

/** Says why these bytes cannot be the material of a key with this spec. Returns null if they can, or may. */
function problemOf(spec: string | undefined, material: ClearKey | undefined, region: string): string | null {
  const importable = importableSpec(spec);
  const length = importable === undefined ? null : specModel(importable, region).materialBytes;
  if (importable === undefined || length === null)
    return `${article(spec ?? '')} accepts no material in plaintext; wrap the key on its source device`;
  if (material === undefined) return null;
  if (material.type === 'des3') return 'triple DES has no counterpart in AWS KMS';
  return materialProblem(article(importable), length, material);
}

/**
 * Wraps the material with RSA-OAEP under the public key that belongs to the import parameters. MGF1 uses the same hash.
 */
function wrapUnder(kms: KmsConnection, { parameters, material, 'public-key': publicKey }: ClearArguments): Uint8Array {
  const spki = spkiFromPem(publicKey.pem);
  if (spkiSha256(spki) !== parameters.spkiSha256) {
    throw kms.fail(
      'argument-invalid',
      'the public key does not belong to the import parameters; nothing was wrapped under it.',
    );
  }
  const mechanism = importMechanism(parameters.mechanism);
  if (mechanism === undefined || WRAP_MECHANISMS[mechanism].kind !== 'rsa-oaep') {
    throw kms.fail(
      'argument-invalid',
      `material in plaintext is wrapped with RSA-OAEP here, not with ${parameters.mechanism}.`,
    );
  }
  const key = createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });
  const padding = constants.RSA_PKCS1_OAEP_PADDING;
  const bytes = publicEncrypt({ key, padding, oaepHash: WRAP_MECHANISMS[mechanism].hash }, material.reveal());
  return new Uint8Array(bytes);
}

/** Wraps the material and checks the import. Rejects with `argument-invalid` before anything is sent. */
export async function wrapClearMaterial(kms: KmsConnection, args: ClearArguments): Promise<Import> {
  const { key: ref, parameters, material } = args;
  const { KeySpec: spec } = await describeKey(kms, ref);
  const refuse = (why: string) =>
    kms.fail('argument-invalid', `nothing was imported into the ${inWords(ref.locator)}: ${why}.`);
  const problem = problemOf(spec, material, kms.region);
  if (problem !== null) throw refuse(`the material is not fit: ${problem}`);
  const { mechanism } = parameters;
  const importable = importMechanism(mechanism);
  const keySpec = importableSpec(spec);
  const routeError =
    importable === undefined || keySpec === undefined
      ? null
      : routeProblem(
          keySpec,
          { mechanism: importable, wrapping: parameters.wrappingKeySpec },
          kms.region,
          material.reveal().length,
        );
  if (routeError !== null) throw refuse(routeError.reason);
  const bytes = wrapUnder(kms, args);
  const request: Import = { ref, parameters, wrapped: { kind: 'wrapped-key', mechanism, bytes, payload: null } };
  checkImport(kms, request);
  return request;
}

export const importClearMaterial = kmsAction({
  spec: {
    name: 'import-clear-material',
    summary: 'Import key material that is in plaintext on this computer into a KMS key',
    effect: 'change',
    exposes: 'plaintext',
    input: object({
      key: key('The KMS key'),
      like: likeField,
      'allow-lost': allowLost,
      ...CLEAR_FIELDS,
      ...IMPORT_FIELDS,
    }),
    outputs: IMPORT_OUTPUTS,
    deviceCalls: { DescribeKey: 1, ImportKeyMaterial: 1 },
    // The material is wrapped before it is sent, so the role is `unwrap`. The action does not compare the new key with
    // its source.
    establishes: 'service-copy',
    role: { kind: 'unwrap', wrapped: 'material', unwrappingKey: 'parameters', like: 'like', key: 'key' },
  },
  async preview(kms, args) {
    const findings = await previewImport(kms, args);
    const { material, like } = args;
    const spec = like === undefined ? null : specOf({ like }, kms.region).value;
    const problem = spec === null ? null : problemOf(spec, material, kms.region);
    return problem === null ? findings : [...findings, block(`the material cannot be imported: ${problem}`)];
  },
  async perform(kms, { args }) {
    return await importWrapped(kms, args, await wrapClearMaterial(kms, args));
  },
  reconcile: reconcileImport,
});
