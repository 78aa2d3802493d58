/**
 * Builds the BYOK package that imports a wrapped key into another cloud. All services accept the output of
 * CKM_RSA_AES_KEY_WRAP: an AES-256 key encrypted with RSA-OAEP, followed by the key wrapped with that AES key (RFC
 * 5649). They require different hashes, sizes of the wrapping key, and file formats. keyferry does not call the
 * services. Instead, a script that uploads it lies next to each package.
 */

import { quoted } from '../../encoding/shell-word.ts';
import type { KeyRef } from '../../keys/key-record.ts';
import { onlySignaturePadding } from '../../keys/operation-limits.ts';
import { modulusBits, rsaFromSpki, spkiFromPem } from '../../keys/public-key.ts';
import { azure } from './azure.ts';
import { nameFitting } from './cloud-key-name.ts';
import { type CloudKey, type CloudService, sourceUses, type Use } from './cloud-service.ts';
import { google } from './google.ts';
import { oracle } from './oracle.ts';
import { transit } from './transit.ts';
import { uploadScript } from './upload-script.ts';

export const CLOUD_SERVICES = {
  azure: azure('Azure Key Vault', 'vault', '--vault-name', false),
  'azure-managed-hsm': azure('Azure Managed HSM', 'managedhsm', '--hsm-name', true),
  google,
  vault: transit('HashiCorp Vault', 'vault'),
  openbao: transit('OpenBao', 'bao'),
  oracle,
} as const satisfies Record<string, CloudService>;

export type CloudServiceName = keyof typeof CLOUD_SERVICES;

/** The destination of a package and the properties of its key. All of this is known before the run. */
export interface CloudTarget extends CloudKey {
  readonly service: CloudServiceName;
  /** The destination within the service. `CloudService.destination` describes its form. */
  readonly destination: string;
  readonly wrappingKeyBits: number;
  readonly mechanism: string;
}

export interface CloudPackage {
  readonly content: Uint8Array;
  /** Returns a shell script that uploads the package. `file` is the name of the package in the same folder. */
  upload(file: string): string;
}

/**
 * Reads the arguments of the step that writes the package. `wrappingKey` is the content of the PEM file. Throws
 * `argument-invalid` if it is no RSA public key.
 */
export function cloudTarget(args: Readonly<Record<string, unknown>>, wrappingKey: string): CloudTarget {
  const {
    service,
    destination,
    mechanism,
    like,
    'signature-padding': padding = 'auto',
    'raw-aes': rawAes,
    'allow-rotation': allowsRotation = true,
  } = args as Pick<CloudTarget, 'service' | 'destination' | 'mechanism'> & {
    like: KeyRef;
    'signature-padding'?: CloudTarget['padding'] | 'auto';
    'raw-aes'?: CloudTarget['rawAes'];
    'allow-rotation'?: boolean;
  };
  const { class: keyClass, type } = like.locator;
  const { bits = 0, curve, algorithm, attributes, restrictions } = like.record ?? {};
  const ownPadding = onlySignaturePadding({ type, restrictions });
  return {
    service,
    destination,
    mechanism,
    wrappingKeyBits: modulusBits(rsaFromSpki(spkiFromPem(wrappingKey)).modulus),
    payload: { class: keyClass, type, bits, curve, algorithm, usage: attributes },
    padding: padding === 'auto' ? (ownPadding ?? 'pss') : padding,
    rawAes,
    allowsRotation,
  };
}

/** Says why the service would refuse the key, or returns null. */
export function packageProblem(target: CloudTarget): string | null {
  const { service, destination, mechanism, wrappingKeyBits, payload } = target;
  const cloud: CloudService = CLOUD_SERVICES[service];
  if (!cloud.pattern.test(destination)) return `the destination of ${cloud.title} must be ${cloud.destination}`;
  const kind = payload.curve ?? payload.algorithm ?? payload.type;
  if (cloud.keyType(target) === undefined) {
    const isLengthMissing = payload.bits === 0 && payload.type === 'aes';
    const length = isLengthMissing ? ' whose length the device does not show' : '';
    return `${cloud.title} does not import ${kind} keys${payload.bits === 0 ? length : ` of ${payload.bits} bits`}`;
  }
  const mechanisms = cloud.mechanisms(target);
  if (!mechanisms.includes(mechanism)) return `${cloud.title} accepts ${mechanisms.join(' and ')}, not ${mechanism}`;
  if (!cloud.wrappingKeyBits.includes(wrappingKeyBits)) {
    const sizes = cloud.wrappingKeyBits.join(' or ');
    return `the wrapping key has ${wrappingKeyBits} bits, but wrapping keys of ${cloud.title} have ${sizes}; download the public key again`;
  }
  if (cloud.uses(target).length > 0) return null;
  const uses = sourceUses(target);
  return uses.length === 0
    ? `the key may not be used for anything, and ${cloud.title} imports no key without a key usage`
    : `the key may only ${inWords(uses)}, which ${kind} keys cannot do in ${cloud.title}`;
}

const inWords = (uses: readonly Use[]): string => uses.join(' and ');

/**
 * Returns the name of the new key: the wish, or the nearest name that the service accepts. Names that the service takes
 * for the same are equal.
 */
export const cloudKeyName = ({ service }: Pick<CloudTarget, 'service'>, wish: string): string =>
  nameFitting(CLOUD_SERVICES[service].names, wish);

/** Describes the new key for the plan. The target has no problem. */
export function packageNote(target: CloudTarget, wish: string): string {
  const cloud: CloudService = CLOUD_SERVICES[target.service];
  const choice = cloud.fixedChoice?.(target, cloud.keyType(target) ?? '');
  return `becomes the key ${cloudKeyName(target, wish)} in ${cloud.title}${choice === undefined ? '' : ` ${choice}`}`;
}

/** Returns a warning if the new key cannot decrypt the data of its source. The target has no problem. */
export function formatNote(target: CloudTarget): string | null {
  const cloud: CloudService = CLOUD_SERVICES[target.service];
  return cloud.formatWarning?.(cloud.keyType(target) ?? '') ?? null;
}

/** Says how the uses of the new key differ from those of its source, or returns null. The target has no problem. */
export function usageNote(target: CloudTarget): string | null {
  const cloud: CloudService = CLOUD_SERVICES[target.service];
  const [before, after] = [sourceUses(target), cloud.uses(target)];
  const gained = after.filter((use) => !before.includes(use));
  const lost = before.filter((use) => !after.includes(use));
  const changes = [
    ...(gained.length === 0 ? [] : [`can also ${inWords(gained)}`]),
    ...(lost.length === 0 ? [] : [`cannot ${lost.join(' or ')}`]),
  ];
  return changes.length === 0 ? null : `unlike its source, the key in ${cloud.title} ${changes.join(', but ')}`;
}

/**
 * Throws TypeError for a target that `packageProblem` refuses. `wish`: see `cloudKeyName`. `run` is the id of the run.
 */
export function packageFor(target: CloudTarget, wish: string, bytes: Uint8Array, run: string): CloudPackage {
  const cloud: CloudService = CLOUD_SERVICES[target.service];
  const keyType = cloud.keyType(target);
  const problem = packageProblem(target);
  if (problem !== null || keyType === undefined) throw new TypeError(problem ?? 'no such key type');
  const parts = cloud.pattern.exec(target.destination)?.slice(1) ?? [];
  const content = { ...target, parts, name: cloudKeyName(target, wish), keyType, bytes, run };
  return {
    content: cloud.content(content),
    // Without the folder, programs take a name that begins with a hyphen for an option.
    upload: (file) => uploadScript(cloud.title, content.name, cloud.commands(content, quoted(`./${file}`))),
  };
}
