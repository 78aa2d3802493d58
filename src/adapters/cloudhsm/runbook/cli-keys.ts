/**
 * Runbook lines with which cloudhsm-cli creates, moves and deletes keys (AWS CloudHSM user guide,
 * `cloudhsm_cli-key-*`). New keys get their label, id and attributes in one command. The tool reads and writes no
 * secret key in plaintext, so keys in plaintext travel under an RSA key to and from openssl.
 */

import {
  type RunbookBlank,
  type RunbookCall,
  type RunbookFile,
  type RunbookKey,
  type RunbookLine,
  type RunbookStep,
  words,
} from '../../../device/runbook.ts';
import { idleUses } from '../../../primitives/keys/idle-uses.ts';
import { type AttributeName, attributeFromKebab, kebabName } from '../../../primitives/keys/key-record.ts';
import {
  bringPublicKey,
  bringWrappedKey,
  clearKeyWarning,
  publicKeyFile,
  shredClearKey,
} from '../../pkcs11/runbook/carried-files.ts';
import { fileOf, keyOf, outputsOf, textOf } from '../../pkcs11/runbook/outputs.ts';
import { isPlainWord, labelOf, typed } from '../../pkcs11/runbook/typed-line.ts';
import { asUser, COMPARE_BY_MAC, filterOf, lacksCheckValue, REFUSED } from './cloudhsm-cli.ts';

/** The commands that wrap and unwrap with each mechanism. */
const MECHANISMS: Readonly<Record<string, string>> = {
  'aes-kw': 'aes-no-pad',
  'aes-kwp': 'aes-zero-pad',
  'aes-kw-pkcs5': 'aes-pkcs5-pad',
  ...Object.fromEntries(
    ['sha1', 'sha256', 'sha384', 'sha512'].flatMap((hash) => {
      const flags = `--hash-function ${hash} --mgf mgf1-${hash}`;
      return [
        [`rsa-oaep-${hash}`, `rsa-oaep ${flags}`],
        [`rsa-aes-kwp-${hash}`, `rsa-aes ${flags}`],
      ];
    }),
  ),
};

/**
 * Attributes that are true in new keys unless the command says something else (user guide,
 * `cloudhsm_cli-key-attributes-table`).
 */
const TRUE_BY_DEFAULT: readonly AttributeName[] = ['token', 'private', 'modifiable', 'destroyable', 'extractable'];
/** These come from the way in which the key was created, or only an admin sets them. */
const NOT_SETTABLE: readonly AttributeName[] = [
  ...(['alwaysSensitive', 'neverExtractable', 'local', 'copyable', 'trusted'] as const),
];

const isDefault = (name: AttributeName, keyClass: RunbookKey['class']): boolean =>
  TRUE_BY_DEFAULT.includes(name) ||
  (name === 'sensitive' && keyClass !== 'public') ||
  ((name === 'sign' || name === 'verify') && keyClass === 'secret');

/** Returns the id and the attributes that differ from the defaults, for example ` --attributes id=0x0a wrap=true`. */
function attributesOf(key: RunbookKey, flag = 'attributes'): string {
  const { id, class: keyClass, attributes } = key;
  const omitted: AttributeName[] = [...NOT_SETTABLE, ...idleUses(key)];
  // See `lacksPublicDerive` in the profile.
  if (keyClass === 'public') omitted.push('derive');
  const named = Object.entries(attributes ?? {}) as readonly [AttributeName, boolean][];
  const values = named
    .filter(([name, value]) => !omitted.includes(name) && value !== isDefault(name, keyClass))
    .map(([name, value]) => `${kebabName(name)}=${value}`);
  const all = [...(id === '' ? [] : [`id=0x${id}`]), ...values];
  return all.length === 0 ? '' : ` --${flag} ${all.join(' ')}`;
}

interface Selection {
  readonly text: string;
  readonly blanks: readonly RunbookBlank[];
}

const UNKNOWN_KEY: RunbookBlank = { name: 'key reference of the key that an earlier step gave', lookup: null };

function selected(args: RunbookCall['args'], name: string): Selection {
  const key = keyOf(args, name);
  return key === null ? { text: `key-reference=<${UNKNOWN_KEY.name}>`, blanks: [UNKNOWN_KEY] } : filterOf(key);
}

function generateKey(key: RunbookKey): RunbookLine[] | null {
  if (key.type !== 'aes' && key.type !== 'generic-secret') return null;
  const { text, blanks, notes } = labelOf(key);
  const command = `key generate-symmetric ${key.type} --label ${text} --key-length-bytes ${key.bits / 8}`;
  return [...notes, asUser({ text: `${command}${attributesOf(key)}`, blanks })];
}

/** The names of the curves in the tool. A successor of a key pair has no curve here, and its size does not tell it. */
const CURVES: Readonly<Record<string, string>> = {
  'P-256': 'prime256v1',
  'P-384': 'secp384r1',
  'P-521': 'secp521r1',
  secp256k1: 'secp256k1',
};

function generatePair({ args }: RunbookCall, publicHalf: RunbookKey, privateHalf: RunbookKey): RunbookLine[] | null {
  const curve = CURVES[textOf(args, 'curve') ?? ''];
  if (privateHalf.type !== 'rsa' && curve === undefined) return null;
  const kind =
    privateHalf.type === 'rsa'
      ? `rsa --modulus-size-bits ${privateHalf.bits} --public-exponent 65537`
      : `ec --curve ${curve}`;
  const { text, blanks, notes } = labelOf(privateHalf);
  const attributes = `${attributesOf(publicHalf, 'public-attributes')}${attributesOf(privateHalf, 'private-attributes')}`;
  return [
    ...notes,
    asUser({
      text: `key generate-asymmetric-pair ${kind} --public-label ${text} --private-label ${text}${attributes}`,
      blanks,
    }),
  ];
}

function importPublicKey({ args }: RunbookCall, key: RunbookKey): RunbookLine[] {
  const { text, blanks, notes } = labelOf(key);
  const file = publicKeyFile(args);
  return [
    bringPublicKey(file.path),
    ...notes,
    asUser({
      text: `key import pem --path ${file.path} --label ${text} --key-type-class ${key.type}-public${attributesOf(key)}`,
      blanks: [...blanks, ...file.blanks],
    }),
  ];
}

function wrapKey({ args }: RunbookCall, file: RunbookFile): RunbookLine[] {
  const mechanism = MECHANISMS[file.mechanism ?? ''];
  if (mechanism === undefined) return [words(`This tool has no command for ${file.mechanism ?? 'the mechanism'}.`)];
  const [payload, wrapping] = [selected(args, 'key'), selected(args, 'wrapping-key')];
  return [
    asUser({
      text: `key wrap ${mechanism} --payload-filter ${payload.text} --wrapping-filter ${wrapping.text} --path ${file.path}`,
      blanks: [...payload.blanks, ...wrapping.blanks],
    }),
  ];
}

const kindOf = ({ type, class: keyClass }: RunbookKey): string =>
  keyClass === 'secret' ? type : `${type}-${keyClass}`;

function unwrapLine(mechanism: string, unwrapping: Selection, path: string, key: RunbookKey): RunbookLine[] {
  const { text, blanks, notes } = labelOf(key);
  const flags = `--key-type-class ${kindOf(key)} --label ${text}${attributesOf(key)}`;
  return [
    ...notes,
    asUser({
      text: `key unwrap ${mechanism} --filter ${unwrapping.text} --data-path ${path} ${flags}`,
      blanks: [...unwrapping.blanks, ...blanks],
    }),
  ];
}

function unwrapKey({ args }: RunbookCall, key: RunbookKey): RunbookLine[] {
  const file = fileOf(args, 'wrapped-key');
  const mechanism = MECHANISMS[file?.mechanism ?? textOf(args, 'mechanism') ?? ''];
  if (file === null || mechanism === undefined)
    return [words('The wrapped key and its mechanism are known only in the ceremony. Unwrap it with: key unwrap.')];
  return [bringWrappedKey(file.path), ...unwrapLine(mechanism, selected(args, 'unwrapping-key'), file.path, key)];
}

function deleteLine({ text, blanks }: Selection): RunbookLine {
  return asUser({ text: `key delete --filter ${text}`, blanks });
}

function requireAttribute({ args }: RunbookCall): RunbookLine[] {
  const name = attributeFromKebab(textOf(args, 'name') ?? '');
  if (name === undefined) return [words(`This tool does not show ${String(args.name)}.`)];
  const { text, blanks } = selected(args, 'key');
  const expect = `the answer has "${kebabName(name)}": ${args.value !== false}; if not, do not move this key`;
  return [asUser({ text: `key list --verbose --filter ${text}`, blanks, expect })];
}

const newLabel = (keyClass: 'secret' | 'public' | 'private', label: string): Selection => ({
  text: `attr.class=${keyClass}-key attr.label=${label}`,
  blanks: [],
});

/** Tries the key with a new key that is deleted afterwards. The operator stops if the HSM does not refuse. */
function expectRefusal({ args, stem }: RunbookCall): RunbookLine[] {
  const mechanism = MECHANISMS[textOf(args, 'mechanism') ?? ''];
  if (mechanism === undefined) return [words(`This tool has no command for ${String(args.mechanism)}.`)];
  const key = selected(args, 'key');
  const tried = newLabel('secret', `${stem}-try`);
  const isUnwrap = args.operation === 'unwrap';
  const wrap = `key wrap ${mechanism} --payload-filter ${tried.text} --wrapping-filter ${key.text} --path ${stem}.try`;
  const unwrap = `key unwrap ${mechanism} --filter ${key.text} --data-path ${stem}.try --key-type-class aes --label ${stem}-opened`;
  return [
    asUser({ text: `key generate-symmetric aes --label ${stem}-try --key-length-bytes 32` }),
    asUser({ text: wrap, blanks: key.blanks, ...(isUnwrap ? {} : { expect: REFUSED }) }),
    ...(isUnwrap ? [asUser({ text: unwrap, blanks: key.blanks, expect: REFUSED })] : []),
    deleteLine(tried),
  ];
}

const OAEP = 'rsa-oaep-sha256';
const OPENSSL_OAEP = '-pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha256 -pkeyopt rsa_mgf1_md:sha256';
const onHost = (text: string): RunbookLine => ({ ...words(text), isOnHost: true });

/** Encrypts the key with openssl under a new public key of the cluster, and unwraps it there. */
function importKey({ args, stem }: RunbookCall, key: RunbookKey): RunbookLine[] {
  const path = fileOf(args, 'material')?.path ?? textOf(args, 'path');
  if (path === null)
    return [words('The file with the key is known only in the ceremony. Encrypt it for the cluster, and unwrap it.')];
  if (!isPlainWord(path)) return [words(`The name of the file ${path} cannot be typed in a command: rename it first.`)];
  const label = `${stem}-under`;
  const halves = [newLabel('public', label), newLabel('private', label)] as const;
  const [publicHalf, privateHalf] = halves;
  const pair = `rsa --modulus-size-bits 2048 --public-exponent 65537 --public-label ${label} --private-label ${label}`;
  return [
    asUser({ text: `key generate-asymmetric-pair ${pair} --private-attributes unwrap=true extractable=false` }),
    asUser({ text: `key generate-file --encoding pem --path ${stem}.pem --filter ${publicHalf.text}` }),
    onHost(
      `${path} contains only the bytes of the key. Bring ${stem}.pem to it, and encrypt it there: ` +
        `\`openssl pkeyutl -encrypt -pubin -inkey ${stem}.pem ${OPENSSL_OAEP} -in ${path} -out ${stem}.wrapped\``,
    ),
    ...unwrapLine(MECHANISMS[OAEP] ?? '', privateHalf, `${stem}.wrapped`, key),
    ...halves.map(deleteLine),
    shredClearKey(path),
  ];
}

/** Wraps the key under a public key of openssl, which decrypts it. */
function exportKey({ args, stem }: RunbookCall): RunbookLine[] {
  const key = selected(args, 'key');
  const under = newLabel('public', `${stem}-under`);
  const wrap = `key wrap ${MECHANISMS[OAEP]} --payload-filter ${key.text} --wrapping-filter ${under.text} --path ${stem}.wrapped`;
  return [
    onHost(
      `Make a key pair on the computer that needs the key: \`openssl genrsa -out ${stem}.key 2048 && ` +
        `openssl rsa -in ${stem}.key -pubout -out ${stem}.pem\``,
    ),
    asUser({
      text: `key import pem --path ${stem}.pem --label ${stem}-under --key-type-class rsa-public --attributes wrap=true`,
    }),
    asUser({ text: wrap, blanks: key.blanks }),
    deleteLine(under),
    onHost(
      `Bring ${stem}.wrapped back, and decrypt it: ` +
        `\`openssl pkeyutl -decrypt -inkey ${stem}.key ${OPENSSL_OAEP} -in ${stem}.wrapped -out ${stem}.clear\`. ` +
        clearKeyWarning(`${stem}.clear`),
    ),
  ];
}

/** Shows the check value of a key. The key is not searched for by this value, so a wrong value is shown too. */
export function checkValue(key: RunbookKey): readonly RunbookLine[] {
  if (lacksCheckValue(key)) return [COMPARE_BY_MAC];
  const { text, blanks } = filterOf({ ...key, kcv: null });
  const expect =
    key.kcv === null
      ? 'the answer shows the "check-value"; write it down'
      : `the answer has "check-value": "0x${key.kcv}", the check value of the plan`;
  return [asUser({ text: `key list --verbose --filter ${text}`, blanks, expect })];
}

function linesOf(call: RunbookCall, outputs: RunbookStep['outputs']): RunbookLine[] | null {
  const key = keyOf(outputs, 'key');
  switch (call.action) {
    case 'generate-key':
    case 'generate-successor':
    case 'generate-material':
      return key === null ? null : generateKey(key);
    case 'generate-successor-pair':
    case 'generate-ec-key-pair':
    case 'generate-rsa-key-pair': {
      const [publicHalf, privateHalf] = [keyOf(outputs, 'public_key'), keyOf(outputs, 'private_key')];
      return publicHalf === null || privateHalf === null ? null : generatePair(call, publicHalf, privateHalf);
    }
    case 'export-public-key': {
      const { text, blanks } = selected(call.args, 'key');
      const path = fileOf(outputs, 'pem')?.path ?? '';
      return [asUser({ text: `key generate-file --encoding pem --path ${typed(path)} --filter ${text}`, blanks })];
    }
    case 'import-public-key':
      return key === null ? null : importPublicKey(call, key);
    case 'wrap-key': {
      const file = fileOf(outputs, 'data');
      return file === null ? null : wrapKey(call, file);
    }
    case 'unwrap-key':
      return key === null ? null : unwrapKey(call, key);
    case 'require-attribute':
      return requireAttribute(call);
    case 'expect-refusal':
      return expectRefusal(call);
    case 'import-key':
      return key === null ? null : importKey(call, key);
    case 'export-key':
      return exportKey(call);
    case 'delete-key':
      return [deleteLine(selected(call.args, 'key'))];
    default:
      return null;
  }
}

/** Returns null if the action is not about keys, or if the tool cannot carry it out. */
export function cliKeyStep(call: RunbookCall): RunbookStep | null {
  const outputs = outputsOf(call);
  const lines = linesOf(call, outputs);
  return lines === null ? null : { lines, outputs };
}
