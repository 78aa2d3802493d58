/**
 * Runbook lines for key_mgmt_util (AWS CloudHSM user guide, Client SDK 3), which creates, moves and deletes keys. The
 * tool cannot set what a key may do, and cannot type an id that is not text. If the playbook asks for other attributes,
 * lines of cloudhsm-cli change them before the key is used.
 */

import {
  isRunbookKey,
  type RunbookCall,
  type RunbookFile,
  type RunbookKey,
  type RunbookLine,
  type RunbookStep,
  words,
} from '../../../device/runbook.ts';
import { type AttributeName, attributeFromKebab, USAGE_ATTRIBUTES } from '../../../primitives/keys/key-record.ts';
import { CKA_OF, CKO_OF } from '../../pkcs11/module/attribute-codec.ts';
import {
  bringPublicKey,
  bringWrappedKey,
  clearKeyWarning,
  publicKeyFile,
  shredClearKey,
} from '../../pkcs11/runbook/carried-files.ts';
import { fileOf, keyOf, outputsOf, textOf } from '../../pkcs11/runbook/outputs.ts';
import { isPlainWord } from '../../pkcs11/runbook/typed-line.ts';
import { COMPARE_BY_MAC, lacksCheckValue, setRights } from './cloudhsm-cli.ts';
import {
  blankText,
  command,
  expectRefusal,
  handleFor,
  handleOf,
  idText,
  MECHANISMS,
  namingOf,
  sessionHandle,
  TYPES,
} from './kmu-lines.ts';

/** A new key has no id if the tool cannot type it. */
const withTypedId = (key: RunbookKey): RunbookKey => (idText(key.id) === null ? { ...key, id: '' } : key);

/** Returns null if this tool does not support the action. */
export function keyMgmtUtilStep(call: RunbookCall): RunbookStep | null {
  const step = stepOf(call);
  if (step === null) return null;
  const outputs = Object.entries(step.outputs).map(([name, value]) => [
    name,
    isRunbookKey(value) ? withTypedId(value) : value,
  ]);
  return { ...step, outputs: Object.fromEntries(outputs) };
}

function stepOf(call: RunbookCall): RunbookStep | null {
  const outputs = outputsOf(call);
  const key = keyOf(outputs, 'key');
  switch (call.action) {
    case 'generate-key':
    case 'generate-successor':
    case 'generate-material':
      return key === null ? null : { lines: generateKey(key), outputs };
    case 'generate-successor-pair':
    case 'generate-rsa-key-pair': {
      const halves = [keyOf(outputs, 'public_key'), keyOf(outputs, 'private_key')] as const;
      const [publicHalf, privateHalf] = halves;
      if (publicHalf === null || privateHalf === null || privateHalf.type !== 'rsa') return null;
      return { lines: generatePair([publicHalf, privateHalf]), outputs };
    }
    case 'export-public-key': {
      const handle = handleFor(call.args, 'key');
      return {
        lines: [command(`exportPubKey -k ${blankText(handle)} -out ${fileOf(outputs, 'pem')?.path}`, [handle])],
        outputs,
      };
    }
    case 'import-public-key':
      return key === null ? null : { lines: importPublicKey(call, key), outputs };
    case 'wrap-key': {
      const file = fileOf(outputs, 'data');
      if (file === null) return null;
      const data = hasHeader(call) ? { ...file, format: HEADER_FORMAT } : file;
      return { lines: wrapKey(call, data), outputs: { data } };
    }
    case 'unwrap-key':
      return key === null ? null : { lines: unwrapKey(call, key), outputs };
    case 'require-attribute':
      return { lines: requireAttribute(call), outputs };
    case 'expect-refusal':
      return { lines: expectRefusal(call), outputs };
    case 'import-key':
      return key === null
        ? null
        : { lines: [...importKey(call, key), ...attributeCorrections(key, usual(key))], outputs };
    case 'export-key':
      return { lines: exportKey(call), outputs };
    case 'delete-key': {
      const handle = handleFor(call.args, 'key');
      return { lines: [command(`deleteKey -k ${blankText(handle)}`, [handle])], outputs };
    }
    default:
      return null;
  }
}

export function checkInFile(key: RunbookKey, stem: string): readonly RunbookLine[] {
  if (lacksCheckValue(key)) return [COMPARE_BY_MAC];
  const handle = handleOf(key);
  const expect =
    key.kcv === null
      ? 'the file holds the check value; write it down'
      : `the file holds 0x${key.kcv}, the check value of the plan`;
  return [command(`getAttribute -o ${blankText(handle)} -a ${KCV} -out ${stem}.txt`, [handle], expect)];
}

const AES = 31;
const KWP = MECHANISMS['aes-kwp'] ?? '-m 6';

const wrapper = ({ stem }: RunbookCall): RunbookLine => command(`genSymKey -t ${AES} -s 32 -l ${stem}-under -sess`);
const wrapperHandle = ({ stem, title }: RunbookCall) =>
  sessionHandle(`${stem}-under`, `handle of the wrapping key of this session (${title})`);

/**
 * Imports a key in plaintext with imSymKey, under a wrapping key that exists only in this session. imSymKey creates
 * only extractable keys. To make a key that is not extractable, the runbook wraps the new key and unwraps it again,
 * because only unWrapKey accepts -nex.
 */
function importKey(call: RunbookCall, key: RunbookKey): RunbookLine[] {
  const { args, stem, title } = call;
  const path = fileOf(args, 'material')?.path ?? textOf(args, 'path');
  const type = TYPES[key.type];
  if (path === null || type === undefined) {
    return [
      words('The file with the key is known only in the ceremony. Import it with imSymKey, with its type and label.'),
    ];
  }
  const under = wrapperHandle(call);
  const { flags, blanks, notes } = namingOf(key);
  if (!isPlainWord(path)) return [words(`The name of the file ${path} cannot be typed in this tool: rename it first.`)];
  const before = [
    words(`${path} must be on the computer where this tool runs. It contains only the bytes of the key.`),
  ];
  const after = [shredClearKey(path)];
  if (key.attributes?.extractable === true) {
    const line = command(`imSymKey -f ${path} -w ${blankText(under)} -t ${type} ${flags}`, [under, ...blanks]);
    return [...before, ...notes, wrapper(call), line, ...after];
  }
  const clear = { ...sessionHandle(`${stem}-clear`, `handle of the exportable key (${title})`) };
  const clearKey = { ...clear, lookup: `findKey -c 4 -t ${type} -l ${stem}-clear -sess 1` };
  return [
    ...before,
    ...notes,
    wrapper(call),
    command(`imSymKey -f ${path} -w ${blankText(under)} -t ${type} -l ${stem}-clear -sess`, [under]),
    command(`wrapKey -k ${blankText(clearKey)} -w ${blankText(under)} -out ${stem}.again ${KWP} -noheader`, [
      clearKey,
      under,
    ]),
    command(`unWrapKey -f ${stem}.again -w ${blankText(under)} ${KWP} -noheader ${flags} -kc 4 -kt ${type} -nex`, [
      under,
      ...blanks,
    ]),
    command(`deleteKey -k ${blankText(clearKey)}`, [clearKey]),
    ...after,
  ];
}

function exportKey(call: RunbookCall): RunbookLine[] {
  const key = handleFor(call.args, 'key');
  const under = wrapperHandle(call);
  return [
    wrapper(call),
    command(`exSymKey -k ${blankText(key)} -w ${blankText(under)} -out ${call.stem}.clear`, [key, under]),
    words(clearKeyWarning(`${call.stem}.clear`)),
  ];
}

/** Format of the files that wrapKey writes with a header. Only unWrapKey can read them. */
const HEADER_FORMAT = 'key_mgmt_util';
const KCV = 371;

/** Attributes that the tool gives to new keys by default, for each class and type. */
const USUAL: Readonly<Record<string, readonly AttributeName[]>> = {
  'secret aes': ['encrypt', 'decrypt', 'wrap', 'unwrap'],
  'secret des3': ['encrypt', 'decrypt'],
  'public rsa': ['encrypt', 'wrap', 'verify'],
  'private rsa': ['decrypt', 'unwrap', 'sign'],
};

/**
 * Returns lines that correct each usage attribute where the tool's default differs from the playbook. No tool can set
 * `derive`.
 */
function attributeCorrections(key: RunbookKey, has: readonly AttributeName[]): readonly RunbookLine[] {
  const expected = key.attributes;
  if (expected === null) return [];
  const wrong = USAGE_ATTRIBUTES.filter(
    (name) => name !== 'derive' && (expected[name] ?? false) !== has.includes(name),
  );
  return setRights(withTypedId(key), Object.fromEntries(wrong.map((name) => [name, expected[name] === true])));
}

const usual = (key: RunbookKey): readonly AttributeName[] => USUAL[`${key.class} ${key.type}`] ?? [];
const nex = (key: RunbookKey): string => (key.attributes?.extractable === true ? '' : ' -nex');

function generateKey(key: RunbookKey): RunbookLine[] {
  const { flags, blanks, notes } = namingOf(key);
  return [
    ...notes,
    command(`genSymKey -t ${TYPES[key.type] ?? key.type} -s ${key.bits / 8} ${flags}${nex(key)}`, blanks),
    ...attributeCorrections(key, usual(key)),
  ];
}

function generatePair(halves: readonly [RunbookKey, RunbookKey]): RunbookLine[] {
  const [publicHalf, privateHalf] = halves;
  const { flags, blanks, notes } = namingOf(privateHalf);
  return [
    ...notes,
    command(`genRSAKeyPair -m ${privateHalf.bits} -e 65537 ${flags}${nex(privateHalf)}`, blanks),
    ...attributeCorrections(publicHalf, usual(publicHalf)),
    ...attributeCorrections(privateHalf, usual(privateHalf)),
  ];
}

function importPublicKey({ args }: RunbookCall, key: RunbookKey): RunbookLine[] {
  const { flags, blanks, notes } = namingOf(key);
  const file = publicKeyFile(args);
  return [
    bringPublicKey(file.path),
    ...notes,
    command(`importPubKey ${flags} -f ${file.path}`, [...blanks, ...file.blanks]),
    ...attributeCorrections(key, usual(key)),
  ];
}

function wrapKey({ args }: RunbookCall, file: RunbookFile): RunbookLine[] {
  const key = handleFor(args, 'key');
  const wrapping = handleFor(args, 'wrapping-key');
  const mechanism = MECHANISMS[file.mechanism ?? ''];
  if (mechanism === undefined) return [words(`This tool has no number for ${file.mechanism ?? 'the mechanism'}.`)];
  const bare = file.format === 'bare' ? ' -noheader' : '';
  return [
    command(`wrapKey -k ${blankText(key)} -w ${blankText(wrapping)} -out ${file.path} ${mechanism}${bare}`, [
      key,
      wrapping,
    ]),
  ];
}

function unwrapKey({ args }: RunbookCall, key: RunbookKey): RunbookLine[] {
  const file = fileOf(args, 'wrapped-key');
  const unwrapping = handleFor(args, 'unwrapping-key');
  const mechanism = MECHANISMS[file?.mechanism ?? textOf(args, 'mechanism') ?? ''];
  if (file === null || mechanism === undefined)
    return [
      words(
        'The wrapped key and how it was wrapped are not known before the ceremony: unWrapKey, with the flags of both.',
      ),
    ];
  const start = `unWrapKey -f ${file.path} -w ${blankText(unwrapping)} ${mechanism}`;
  const brought = bringWrappedKey(file.path);
  if (file.format === HEADER_FORMAT) {
    const like = keyOf(args, 'like');
    const copied = USAGE_ATTRIBUTES.filter((name) => like?.attributes?.[name] === true);
    return [brought, command(`${start}${nex(key)}`, [unwrapping]), ...attributeCorrections(key, copied)];
  }
  const { flags, blanks, notes } = namingOf(key);
  const kind = `-noheader ${flags} -kc ${CKO_OF[key.class]} -kt ${TYPES[key.type] ?? key.type}`;
  return [
    brought,
    ...notes,
    command(`${start} ${kind}${nex(key)}`, [unwrapping, ...blanks]),
    ...attributeCorrections(key, usual(key)),
  ];
}

function requireAttribute({ args, stem }: RunbookCall): RunbookLine[] {
  const name = attributeFromKebab(textOf(args, 'name') ?? '');
  const number = name === undefined ? undefined : CKA_OF[name];
  if (number === undefined) return [words(`This tool does not show ${String(args.name)}.`)];
  const key = handleFor(args, 'key');
  const value = args.value === false ? '0x00000000' : '0x00000001';
  const expect = `the file holds ${value}; if not, do not move this key`;
  return [command(`getAttribute -o ${blankText(key)} -a ${number} -out ${stem}.txt`, [key], expect)];
}

/**
 * True if the wrapped key can be written with a header. The header gives the copy the label, id and attributes of the
 * original. Only unWrapKey can read it, and the copy cannot get another label or id.
 */
const hasHeader = ({ readBy }: RunbookCall): boolean =>
  readBy.length > 0 &&
  readBy.every(
    ({ adapter, given }) => adapter === 'cloudhsm' && !given.some((name) => ['label', 'id', 'new-id'].includes(name)),
  );
