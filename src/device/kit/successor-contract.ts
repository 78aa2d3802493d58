/** Declares the actions of the contract `key-generator`. The folder successors has the code that devices share. */
import { isCertificates } from '../../primitives/formats/certificates/certificates.ts';
import { object, optional, path, required, withDefault } from '../../primitives/schema/shape.ts';
import { attributes, key, optionalArtifact, optionalKey, permanent } from './arguments.ts';
import { CREATES_KEY } from './create-object.ts';
import { allowLost } from './lost-restrictions.ts';
import { changes, storesCertificateFile, writesFileOfKey } from './predictions.ts';

export const GENERATE_SUCCESSOR = {
  name: 'generate-successor',
  summary: 'Generate a new key that replaces a non-exportable key',
  effect: 'create',
  input: object({
    like: key('The key to replace. The new key gets its label, id and usage'),
    type: withDefault(
      {
        kind: 'enum',
        values: ['same', 'aes-128', 'aes-192', 'aes-256'],
        description: 'Type and length of the new key. By default they are those of the key in like',
      },
      'same',
    ),
    attributes,
    'allow-lost': allowLost,
  }),
  ...CREATES_KEY,
  establishes: 'successor',
  takesVersions: true,
  role: { kind: 'replace', like: 'like', key: 'key' },
} as const;

export const GENERATE_SUCCESSOR_PAIR = {
  name: 'generate-successor-pair',
  summary: 'Generate a new key pair that replaces a non-exportable private key',
  effect: 'create',
  input: object({
    like: key('The private key to replace. The new key pair gets its label, id and usage'),
    'modulus-bits': withDefault(
      {
        kind: 'integer',
        minimum: 2048,
        maximum: 8192,
        description: 'The fewest bits of a new RSA key. It never has fewer than the old key',
      },
      2048,
    ),
    curve: withDefault(
      {
        kind: 'enum',
        values: ['P-256', 'P-384', 'P-521'],
        description: 'The curve of a new EC key if the old key is on a weaker one. Other EC keys keep their curve',
      },
      'P-256',
    ),
    attributes,
    'allow-lost': allowLost,
  }),
  outputs: {
    private_key: permanent('key', 'The new private key'),
    public_key: permanent('key', 'The new public key'),
    spki_sha256: permanent('string', 'SHA-256 of the public key (SPKI), hex'),
  },
  undo: [{ action: 'delete-key', argument: 'key', output: 'private_key' }],
  establishes: 'successor',
  takesVersions: true,
  role: { kind: 'replace', like: 'like', key: 'private_key' },
} as const;

const writesRequest: typeof writesFileOfKey = (args, preview) =>
  args.rewrite === true && preview.isMissing
    ? [changes('file', args.path, 'Write it again, and keep an earlier CSR in the subfolder replaced')]
    : writesFileOfKey(args, preview);

export const REQUEST_CERTIFICATE = {
  name: 'request-certificate',
  followsNewName: true,
  summary: 'Write a certificate signing request (CSR), signed by the key inside the device',
  predict: writesRequest,
  // The device stays as it is. But the request is a lasting result of the run, so the journal says where it is.
  effect: 'change',
  establishes: 'certificate-request',
  unique: ['path'],
  input: object({
    key: key(
      'The private key that needs a certificate. It signs the certificate signing request (CSR) inside the device',
    ),
    path: required(path('The file to write, in PEM. An existing file stays as it is')),
    like: optionalKey('The key that this one replaces. It shows the plan whether the new key will be able to sign'),
    certificates: optionalArtifact(
      isCertificates,
      'The certificates of the old key. The CSR has the subject, names, uses and restrictions of the newest one',
    ),
    subject: optional({
      kind: 'string',
      description:
        'If there is no old certificate: the subject of the new one, such as CN={label}, O=Example, C=CH. Default: CN={label}',
    }),
    names: optional({
      kind: 'string',
      description:
        'If there is no old certificate: host names, IP addresses, e-mail addresses or URIs, with commas between them',
    }),
    without: optional({
      kind: 'string',
      description: 'Purposes and extensions that the CSR leaves out, with commas between them: clientAuth, must-staple',
    }),
    rewrite: optional({
      kind: 'boolean',
      description: 'Replace a CSR of this key that asks for something else, and keep it in the subfolder replaced',
    }),
    label: optional({
      kind: 'string',
      description:
        'The text that replaces {label} in subject and names. By default, it is the label of the key, or its id if it has none',
    }),
  }),
  outputs: {
    request: permanent('string', 'The path of the CSR'),
    content: permanent('map', 'The signed part of the CSR, with which a migration compares the certificate'),
  },
} as const;

export const WRITE_PUBLIC_KEY = {
  name: 'write-public-key',
  followsNewName: true,
  summary: 'Write the public key of a key pair to a file',
  predict: writesFileOfKey,
  // As with a CSR, the file is a lasting result of the run, so the journal says where it is.
  effect: 'change',
  unique: ['path'],
  input: object({
    key: key('The private key of the pair'),
    path: required(path('The file to write, in PEM. An existing file stays as it is')),
  }),
  outputs: { public_key_file: permanent('string', 'The path of the public key') },
} as const;

export const STORE_CERTIFICATE = {
  name: 'store-certificate',
  summary: 'Store a certificate beside the private key that it belongs to',
  predict: storesCertificateFile,
  effect: 'create',
  establishes: 'certificate',
  role: { kind: 'certify' },
  input: object({
    path: required(
      path('A file with the certificate, in PEM or DER. It may also have the certificates of the issuers'),
    ),
    like: optional({
      kind: 'string',
      description: 'The value of item.like. In a migration, the certificate gets the label and chain of the old one',
    }),
  }),
  outputs: { imported: permanent('map', 'The certificate of the key. Absent if the device already had it') },
} as const;
