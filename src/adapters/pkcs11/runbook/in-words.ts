/**
 * Writes runbooks for devices whose tools are menus or are not known. It describes each PKCS#11 call in words, with the
 * standard's names for mechanisms and attributes (OASIS PKCS#11 3.1). It does not describe key presses, because they
 * differ between tools.
 */

import { subjectOf } from '../../../device/names/request-names.ts';
import {
  isRunbookKey,
  type RunbookCall,
  type RunbookKey,
  type RunbookLine,
  type RunbookStep,
  type RunbookWriter,
  words,
} from '../../../device/runbook.ts';
import {
  ATTRIBUTE_NAMES,
  attributeFromKebab,
  DECRYPTING,
  ENCRYPTING,
  type KeyAttributes,
} from '../../../primitives/keys/key-record.ts';
import { FALLBACKS, mechanismNamed } from '../../../primitives/keys/wrap-mechanism.ts';
import { arrivingAttributes, fileOf, generatedAttributes, keyOf, numberOf, outputsOf, textOf } from './outputs.ts';

const ckaName = (name: string): string => `CKA_${name.replaceAll(/([A-Z])/g, '_$1').toUpperCase()}`;

/** Example: `CKA_WRAP = true, CKA_DECRYPT = false`. */
const attributesInWords = (attributes: KeyAttributes): string =>
  ATTRIBUTE_NAMES.flatMap((name) => {
    const value = attributes[name];
    return value === undefined ? [] : [`${ckaName(name)} = ${value}`];
  }).join(', ');

const GENERATORS: Readonly<Record<string, string>> = {
  aes: 'CKM_AES_KEY_GEN',
  des3: 'CKM_DES3_KEY_GEN',
  'generic-secret': 'CKM_GENERIC_SECRET_KEY_GEN',
};

const HASH_NAMES = { sha1: 'SHA_1', sha256: 'SHA256', sha384: 'SHA384', sha512: 'SHA512' } as const;

function mechanismInWords(name: string | null): string {
  if (name === 'rsa-pkcs1') return 'mechanism CKM_RSA_PKCS';
  if (name === 'aes-cbc-pad') return 'mechanism CKM_AES_CBC_PAD and a random IV';
  const { head, tail } = FALLBACKS.get(name ?? '') ?? {};
  if (head !== undefined && tail !== undefined)
    return `two calls: an ephemeral AES-256 key with ${mechanismInWords(head)}, and the key under that one with ${mechanismInWords(tail)}`;
  const mechanism = mechanismNamed(name ?? '');
  if (mechanism === undefined) return 'the mechanism that the key was wrapped with';
  if (mechanism.hash === undefined) return `the device's mechanism for ${mechanism.source}`;
  const hash = HASH_NAMES[mechanism.hash];
  const oaep = `hashAlg CKM_${hash}, mgf CKG_MGF1_${hash.replace('_', '')}, no source data`;
  return mechanism.kind === 'rsa-aes-kwp'
    ? `mechanism CKM_RSA_AES_KEY_WRAP, ulAESKeyBits 256, ${oaep}`
    : `mechanism CKM_RSA_PKCS_OAEP, ${oaep}`;
}

/** Describes an existing key by label, id and check value, so that nobody takes another key by mistake. */
function existingKey(key: RunbookKey | null): string {
  if (key === null) return 'a key that only the ceremony shows';
  const label = key.label === null ? [] : [`label ${JSON.stringify(key.label)}`];
  const id = key.id === '' ? [] : [`id (hex) ${key.id}`];
  const kcv = key.kcv === null ? [] : [`check value ${key.kcv}`];
  const facts = [...label, ...id, ...kcv];
  return `the ${key.type} ${key.class} key${facts.length === 0 ? '' : ` with ${facts.join(', ')}`}`;
}

/** Label and id of a new key, as in a template. */
const nameInTemplate = (key: RunbookKey): string =>
  [
    key.label === null ? 'CKA_LABEL as the source has it (it is not text)' : `CKA_LABEL = ${JSON.stringify(key.label)}`,
    ...(key.id === '' ? [] : [`CKA_ID = ${key.id} (hex)`]),
    'CKA_TOKEN = true',
  ].join(', ');

const outputKey = (outputs: RunbookStep['outputs'], name = 'key'): RunbookKey | null => keyOf(outputs, name);

function newKeyInWords(outputs: RunbookStep['outputs'], name = 'key'): string {
  const key = outputKey(outputs, name);
  return key === null ? '' : `${nameInTemplate(key)}, ${attributesInWords(key.attributes ?? {})}`;
}

/** The arguments never contain secrets, because secrets are not known before the run. */
function argumentsInWords(args: RunbookCall['args']): string {
  const facts = Object.entries(args).flatMap(([name, value]) => {
    if (isRunbookKey(value)) return [`${name} = ${existingKey(value)}`];
    return ['string', 'number', 'boolean'].includes(typeof value) ? [`${name} = ${JSON.stringify(value)}`] : [];
  });
  return facts.length === 0 ? '' : `, with ${facts.join('; ')}`;
}

const switchOff = (args: RunbookCall['args'], uses: readonly string[]): string =>
  `C_SetAttributeValue of ${existingKey(keyOf(args, 'key'))}: set to false what is true of ${uses.map(ckaName).join(', ')}. Write down what you changed, so that it can be enabled again.`;

function sentences({ action, args }: RunbookCall, outputs: RunbookStep['outputs']): readonly string[] {
  switch (action) {
    case 'generate-key': {
      const type = textOf(args, 'type') ?? 'aes';
      return [
        `C_GenerateKey, mechanism ${GENERATORS[type] ?? type}, ${numberOf(args, 'bits')} bits: ${newKeyInWords(outputs)}.`,
        `Display the attributes and see that they are these: ${attributesInWords(generatedAttributes(args))}.`,
      ];
    }
    case 'generate-rsa-key-pair':
      return [
        `C_GenerateKeyPair, RSA, ${numberOf(args, 'modulus-bits')} bits, CKA_PUBLIC_EXPONENT 65537.`,
        `Public key: ${newKeyInWords(outputs, 'public_key')}.`,
        `Private key: ${newKeyInWords(outputs, 'private_key')}.`,
      ];
    case 'generate-ec-key-pair':
      return [
        `C_GenerateKeyPair, EC, CKA_EC_PARAMS the object identifier of ${textOf(args, 'curve')}.`,
        `Public key: ${newKeyInWords(outputs, 'public_key')}.`,
        `Private key: ${newKeyInWords(outputs, 'private_key')}.`,
      ];
    case 'generate-material':
      return [
        `C_GenerateKey, mechanism ${GENERATORS.aes}, ${outputKey(outputs)?.bits} bits: ${newKeyInWords(outputs)}.`,
        'Never delete this key as long as the key service has its material.',
      ];
    case 'generate-successor': {
      const key = outputKey(outputs);
      return [
        `C_GenerateKey, mechanism ${GENERATORS[key?.type ?? ''] ?? 'for the type of the old key'}, ${key?.bits} bits: ${newKeyInWords(outputs)}.`,
        'This is a new key. It cannot decrypt what the old key has encrypted, so keep the old key.',
      ];
    }
    case 'generate-successor-pair': {
      const isRsa = outputKey(outputs, 'private_key')?.type === 'rsa';
      const curve = `EC, on the curve of the old key, or on ${textOf(args, 'curve')} if that is stronger`;
      return [
        `C_GenerateKeyPair, ${isRsa ? `RSA, ${outputKey(outputs, 'private_key')?.bits} bits, CKA_PUBLIC_EXPONENT 65537` : curve}.`,
        `Public key: ${newKeyInWords(outputs, 'public_key')}.`,
        `Private key: ${newKeyInWords(outputs, 'private_key')}.`,
      ];
    }
    case 'find-key':
      return [
        `Find the secret or private key with the label or id (hex) ${JSON.stringify(args.name)}. If there is none, or more than one, stop with this item.`,
      ];
    case 'require-successor':
      return [
        `Look for the successor of ${existingKey(keyOf(args, 'like'))}: a key with the same label and id that can be used. If there is none, leave the old key as it is.`,
      ];
    case 'stop-encrypting':
      return [switchOff(args, ENCRYPTING)];
    case 'stop-decrypting':
      return [
        `See that these are false already: ${ENCRYPTING.map(ckaName).join(', ')}. If not, stop with this key.`,
        switchOff(args, DECRYPTING),
      ];
    case 'record-unused':
      return ['Leave the key as it is. Write down the date, and who says that no application uses the key any more.'];
    case 'withdraw-unused':
      return ['Write down that the statement about this key no longer holds.'];
    case 'restore-usage':
      return ['C_SetAttributeValue of this key: set to true again what you have disabled.'];
    case 'check-rewrap': {
      const call = args.direction === 'wrap' ? 'C_WrapKey' : 'C_UnwrapKey';
      return [
        `Try ${call} with the key that was found and a throw-away data key. If the device refuses, the data key of this file has to pass through memory in plaintext.`,
      ];
    }
    case 'rewrap-key':
      return [
        'C_UnwrapKey of the data key, as a session object (CKA_TOKEN = false) with CKA_EXTRACTABLE = true.',
        `C_WrapKey of this object, ${mechanismInWords(textOf(args, 'mechanism'))}, under ${keyOf(args, 'wrapping-key') === null && 'public-key' in args ? "the other device's public key" : 'the new key'}. Then C_DestroyObject.`,
      ];
    case 'report-certificates':
      return ['List the certificates that have no private key with the same CKA_ID. They do not move with a key.'];
    case 'export-certificates':
      return [
        `Write each certificate (CKO_CERTIFICATE) that has the CKA_ID of ${existingKey(keyOf(args, 'key'))} to a file. There may be none.`,
      ];
    case 'import-certificates':
      return ['C_CreateObject, CKO_CERTIFICATE, with the same CKA_LABEL and CKA_ID, for each certificate of this key.'];
    case 'import-public-half':
      return [
        'If the device has no public key with the CKA_ID of this private key: C_CreateObject, CKO_PUBLIC_KEY, with the same CKA_LABEL and CKA_ID, from the public key of the old pair.',
      ];
    case 'request-certificate':
      return [
        `Write a certificate signing request (CSR, PKCS #10) to ${textOf(args, 'path') ?? 'a file'}, signed by ${existingKey(keyOf(args, 'key'))} inside the device. ` +
          `Take subject, names and uses from the old certificate, or if there is none, the subject ${subjectOf(textOf(args, 'subject') ?? '')}.`,
        'Check it with: openssl req -verify -noout -in FILE',
      ];
    case 'write-public-key':
      return [
        `Write the public key of ${existingKey(keyOf(args, 'key'))} to ${textOf(args, 'path') ?? 'a file'}, in PEM.`,
      ];
    case 'store-certificate':
      return [
        `See whose certificate ${textOf(args, 'path')} is: openssl x509 -noout -subject -enddate -pubkey -in FILE`,
        'C_CreateObject, CKO_CERTIFICATE, CKC_X_509, with the CKA_LABEL and CKA_ID of the private key that has this public key.',
      ];
    case 'export-public-key':
      return [
        `Write ${existingKey(keyOf(args, 'key'))} (CKA_MODULUS, CKA_PUBLIC_EXPONENT) as PEM to ${fileOf(outputs, 'pem')?.path}.`,
      ];
    case 'import-public-key':
      return [
        `C_CreateObject, CKO_PUBLIC_KEY, from the PEM file ${fileOf(args, 'public-key')?.path ?? 'of the other device'}: ${newKeyInWords(outputs)}.`,
        'Compare CKA_MODULUS on this device with that of the device that made the pair before anything is wrapped: whoever swapped the file would receive every key.',
      ];
    case 'wrap-key':
      return [
        `C_WrapKey, ${mechanismInWords(textOf(args, 'mechanism'))}: wrap ${existingKey(keyOf(args, 'key'))} ` +
          `under ${existingKey(keyOf(args, 'wrapping-key'))}, and write the result to ${fileOf(outputs, 'data')?.path}.`,
      ];
    case 'wrap-copies':
      return [
        'Only if the key service has this key in several places. Do this for each place, with its own public key:',
        'C_CreateObject of the public key, as a session object (CKA_TOKEN = false) with CKA_WRAP = true.',
        `C_WrapKey, ${mechanismInWords(textOf(args, 'mechanism'))}: wrap ${existingKey(keyOf(args, 'key'))} under this object. Then C_DestroyObject.`,
      ];
    case 'unwrap-key': {
      const wrapped = fileOf(args, 'wrapped-key');
      const like = keyOf(args, 'like');
      return [
        `C_UnwrapKey, ${mechanismInWords(wrapped?.mechanism ?? textOf(args, 'mechanism'))}: the file ${wrapped?.path ?? 'with the wrapped key'} ` +
          `with ${existingKey(keyOf(args, 'unwrapping-key'))}: ${newKeyInWords(outputs)}.`,
        ...(like === null
          ? []
          : [
              `Display the attributes and see that they are these: ${attributesInWords(arrivingAttributes(args, like))}.`,
            ]),
      ];
    }
    case 'require-attribute': {
      const name = attributeFromKebab(textOf(args, 'name') ?? '');
      const attribute = name === undefined ? 'the attribute' : ckaName(name);
      return [
        `C_GetAttributeValue of ${existingKey(keyOf(args, 'key'))}: ${attribute} must be ${args.value !== false}. Else stop with this key.`,
      ];
    }
    case 'set-attribute':
      return [
        `C_SetAttributeValue of ${existingKey(keyOf(args, 'key'))}: CKA_${(textOf(args, 'name') ?? '').replaceAll('-', '_').toUpperCase()} = ${String(args.value)}. Read it back.`,
      ];
    case 'delete-key':
      return [
        `C_DestroyObject of ${existingKey(keyOf(args, 'key'))}, after displaying it once more. It cannot be brought back.`,
      ];
    default:
      return [`keyferry has no lines for ${action}: do it with the vendor's own tool${argumentsInWords(args)}.`];
  }
}

export const inWords: RunbookWriter = {
  tools: {},
  write(call) {
    const outputs = outputsOf(call);
    return { lines: sentences(call, outputs).map(words), outputs };
  },
  check: (key): readonly RunbookLine[] => [
    words(
      `Check value of ${existingKey({ ...key, kcv: null })}: the first three bytes of one block of zeros encrypted with it (CKA_CHECK_VALUE)${
        key.kcv === null ? '; write it down' : `; it must be ${key.kcv}`
      }.`,
    ),
  ],
};
