/**
 * The commands that find keys and read or change their attributes. They see the user's own keys, shared keys and all
 * public keys.
 */
import {
  boolAttribute,
  bytesOf,
  textAttribute,
  ulongAttribute,
} from '../../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKO } from '../../../../adapters/pkcs11/module/constants.ts';
import type { Attribute, Handle } from '../../../../adapters/pkcs11/module/cryptoki.ts';
import { readNamedFile, unusable, writeNamedFile } from '../../../named-files.ts';
import {
  ALL_ATTRIBUTES,
  attributeList,
  attributeOf,
  attributeText,
  OBJECT_ATTRIBUTES,
  type ObjectAttribute,
} from '../../cluster-tools.ts';
import { type Flags, flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import { type KmuSession, kmuCommand, Refused, refusalOf } from '../kmu-session.ts';

const CALL = 'Cfm3FindKey';

/**
 * Reads a modulus in hex, as getAttribute writes it. The attribute's name and 0x may be missing. The format that the
 * real tool expects is not documented.
 */
function modulusIn(path: string): Uint8Array {
  const digits = readNamedFile(path)
    .toString('latin1')
    .replace(/^\s*OBJ_ATTR_MODULUS\s/, '')
    .replaceAll(/\s/g, '')
    .replace(/^0x/i, '');
  if (/^(?:[0-9a-f]{2})+$/i.test(digits)) return bytesOf(digits);
  throw unusable(path, 'does not contain a modulus in hex digits');
}

const SEARCH_FLAGS = {
  c: flag.number.optional('key class'),
  t: flag.number.optional('key type'),
  l: flag.text.optional('label'),
  id: flag.text.optional('key ID'),
  sess: flag.number.optional('0 or 1'),
  u: flag.numbers.optional('ids of users the key is shared with'),
  m: flag.text.optional('file with an RSA modulus'),
  kcv: flag.text.optional('key check value'),
};

function searchTemplate({ c, t, l, id, sess, m, kcv }: Flags<typeof SEARCH_FLAGS>): Attribute[] {
  if (sess !== undefined && sess > 1) throw new Misuse('-sess must be 1 (session keys) or 0 (token keys).');
  if (kcv !== undefined && !/^(?:0x)?[0-9a-f]{6}$/i.test(kcv)) throw new Misuse('-kcv needs 6 hex digits.');
  return [
    ...(m === undefined ? [] : [{ type: CKA.MODULUS, value: modulusIn(m) }]),
    ...(c === undefined ? [] : [ulongAttribute(CKA.CLASS, c)]),
    ...(t === undefined ? [] : [ulongAttribute(CKA.KEY_TYPE, t)]),
    ...(l === undefined ? [] : [textAttribute(CKA.LABEL, l)]),
    ...(id === undefined ? [] : [textAttribute(CKA.ID, id)]),
    ...(sess === undefined ? [] : [boolAttribute(CKA.TOKEN, sess === 0)]),
    ...(kcv === undefined ? [] : [{ type: CKA.CHECK_VALUE, value: bytesOf(kcv.replace(/^0x/i, '')) }]),
  ];
}

const findKey = kmuCommand({
  name: 'findKey',
  summary: 'find keys by their attributes; without flags, find all keys',
  flags: SEARCH_FLAGS,
  async run(k, flags) {
    const template = searchTemplate(flags);
    const { u: users = [] } = flags;
    const objects = await k.call(CALL, () => k.module.findObjects(k.loggedIn.session, template));
    const handles = objects.map((object) => k.handleOf(object)).sort((a, b) => a - b);
    const matching = handles.filter((handle) => {
      if (users.length === 0) return true;
      const { sharedWith } = k.anyNode.keyInfo(handle);
      return users.every((user) => sharedWith.includes(user));
    });
    k.margin(`Total number of keys present ${matching.length}`);
    if (matching.length > 0) {
      k.margin(` number of keys matched from start index 0::${matching.length - 1}`, matching.join(', '));
    }
    k.status();
    k.returned(CALL);
  },
});

/**
 * Returns the object of a key handle. If the key does not exist, prints the refusal and the status of the HSMs, and
 * returns null.
 */
export function objectOrStatus(k: KmuSession, handle: number): Handle | null {
  try {
    return k.cluster.objectHandle(k.loggedIn.session, handle);
  } catch (error) {
    const refusal = refusalOf(error);
    if (refusal === null) throw error;
    k.refused(CALL, refusal);
    if (typeof refusal === 'number') k.status(k.upNodes, refusal);
    return null;
  }
}

const findSingleKey = kmuCommand({
  name: 'findSingleKey',
  summary: 'check whether a key is on every HSM',
  flags: { k: flag.number.required('key handle') },
  run(k, { k: handle }) {
    if (objectOrStatus(k, handle) === null) return;
    k.returned(CALL);
    k.status();
  },
});

const DUMP_COLUMNS = 80;

/** The order of the attributes in the file (user guide, getAttribute -a 512). */
const DUMP_ORDER: readonly number[] = [
  ...[CKA.CLASS, CKA.KEY_TYPE, CKA.TOKEN, CKA.PRIVATE, CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP, CKA.SIGN],
  ...[CKA.VERIFY, CKA.LOCAL, CKA.SENSITIVE, CKA.EXTRACTABLE, CKA.LABEL, CKA.ID, CKA.VALUE_LEN, CKA.CHECK_VALUE],
  ...[CKA.MODULUS, CKA.MODULUS_BITS, CKA.PUBLIC_EXPONENT, CKA.TRUSTED, CKA.WRAP_WITH_TRUSTED, CKA.DESTROYABLE],
  ...[CKA.DERIVE, CKA.ALWAYS_SENSITIVE, CKA.NEVER_EXTRACTABLE],
];

/** Attributes that the files of older clients do not contain. Older files end with the check value and the modulus. */
const LATER_ONLY: ReadonlySet<number> = new Set(DUMP_ORDER.slice(DUMP_ORDER.indexOf(CKA.TRUSTED)));

interface AttributeValue {
  readonly attribute: ObjectAttribute;
  readonly value: Uint8Array;
}

const USAGE: readonly number[] = [CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP, CKA.SIGN, CKA.VERIFY];

/**
 * Returns the value that the tool shows for an attribute that a key of this class does not have in PKCS#11 (user guide,
 * getAttribute and genECCKeyPair). Usage attributes are false, and public keys are extractable and not sensitive. Null:
 * the tool does not show the attribute.
 */
function shownAnyway(keyClass: number | undefined, cka: number): Uint8Array | null {
  if (USAGE.includes(cka)) return Uint8Array.of(0);
  if (keyClass !== CKO.PUBLIC_KEY) return null;
  if (cka === CKA.EXTRACTABLE) return Uint8Array.of(1);
  return cka === CKA.SENSITIVE ? Uint8Array.of(0) : null;
}

const wrapLines = (text: string): string => text.match(new RegExp(`.{1,${DUMP_COLUMNS}}`, 'g'))?.join('\n') ?? '';

function dumpText({ attribute, value }: AttributeValue, isWhole: boolean): string {
  const text = attributeText(attribute, value, isWhole ? 2 : 8);
  return `${attribute.name}\n${attribute.kind === 'bytes' ? wrapLines(text) : text}\n`;
}

const getAttribute = kmuCommand({
  name: 'getAttribute',
  summary: 'write an attribute of a key, or all of them, to a file',
  flags: {
    o: flag.number.required('key handle'),
    a: flag.number.required(`attribute, ${ALL_ATTRIBUTES}: all`),
    out: flag.text.required('file'),
  },
  async run(k, { o: handle, a: number, out }) {
    const call = 'Cfm3GetAttribute';
    const isWhole = number === ALL_ATTRIBUTES;
    const one = attributeOf(number);
    if (!isWhole && one === undefined)
      throw new Misuse(`-a ${number}: this attribute does not exist; see listAttributes.`);
    const key = await k.object(call, handle);
    const keyClass = await k.classOf(call, key);
    const isOld = k.edition.attributeFile === 'dumped';
    const requested = isWhole
      ? DUMP_ORDER.filter((cka) => !(isOld && LATER_ONLY.has(cka))).flatMap(
          (cka) => OBJECT_ATTRIBUTES.find((attribute) => attribute.cka === cka) ?? [],
        )
      : OBJECT_ATTRIBUTES.filter((attribute) => attribute === one);
    const read = await k.call(call, () =>
      k.module.C_GetAttributeValue(
        k.loggedIn.session,
        key,
        requested.map(({ cka }) => cka),
      ),
    );
    const values = requested.flatMap((attribute, at): AttributeValue[] => {
      const value = read[at]?.value ?? shownAnyway(keyClass, attribute.cka);
      return value === null ? [] : [{ attribute, value }];
    });
    if (values.length === 0) throw new Refused(call, `the key has no attribute ${one?.name ?? number}`);
    const text = values.map((each) => dumpText(each, isWhole)).join('');
    writeNamedFile(out, text);
    k.terminal.line();
    if (isOld) {
      if (isWhole) k.lines(`got all attributes of size ${text.length} attr cnt ${values.length}`);
      k.lines(`Attributes dumped into ${out} file`);
    } else {
      if (isWhole) k.lines(`Attribute size: ${text.length}, count: ${values.length}`);
      k.lines(`Written to: ${out} file`);
    }
    k.returned(call);
  },
});

const setAttribute = kmuCommand({
  name: 'setAttribute',
  summary: 'turn a session key into a token key',
  flags: { o: flag.number.required('key handle'), a: flag.number.required('1 (OBJ_ATTR_TOKEN)') },
  async run(k, { o: handle, a: number }) {
    if (number !== CKA.TOKEN) {
      throw new Misuse('This tool can change only OBJ_ATTR_TOKEN (1). For other attributes, use cloudhsm_mgmt_util.');
    }
    const call = 'Cfm3SetAttribute';
    const object = await k.object(call, handle);
    k.paragraph('This attribute is defined as a boolean value.');
    const answer = await k.terminal.ask('\tEnter the boolean attribute value (0 or 1):');
    if (answer?.trim() !== '1')
      throw new Refused(call, 'a session key can become a token key (1), but a token key cannot become a session key');
    await k.call(call, () => k.cluster.promote(k.loggedIn.session, object));
    k.returned(call);
    k.status();
  },
});

const listAttributes = kmuCommand({
  name: 'listAttributes',
  summary: 'list the attributes and their numbers',
  flags: {},
  run(k) {
    k.margin(...attributeList(true));
  },
});

export const FIND_COMMANDS = [findKey, findSingleKey, getAttribute, setAttribute, listAttributes];
