/**
 * The commands for keys and their attributes: findAllKeys, getKeyInfo, shareKey, getAttribute, setAttribute and
 * listAttributes.
 */

import { boolAttribute } from '../../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA } from '../../../../adapters/pkcs11/module/constants.ts';
import { encodeTemplate } from '../../../../adapters/pkcs11/module/nested-template.ts';
import type { HsmNode, NodeSession } from '../../../cluster/cluster.ts';
import { HsmRefusal } from '../../../cluster/hsm-refusal.ts';
import { writeNamedFile } from '../../../named-files.ts';
import {
  ALL_ATTRIBUTES,
  attributeList,
  attributeOf,
  attributeText,
  OBJECT_ATTRIBUTES,
  type ObjectAttribute,
} from '../../cluster-tools.ts';
import { Misuse, numberOf } from '../../command-line.ts';
import { type CmuSession, cmuCommand, isConfirmed, onEachServer, onEveryServer, serverName } from '../cmu-session.ts';

function zeroOrOne(word: string, what: string): boolean {
  if (word !== '0' && word !== '1') throw new Misuse(`${what} must be 0 or 1, not "${word}".`);
  return word === '1';
}

/**
 * Collects the output of a command for all servers. It goes to the file at `path` (user guide: "instead of stdout"), or
 * to the terminal if there is no path.
 */
function onEachServerInto(
  cmu: CmuSession,
  path: string | undefined,
  command: string,
  linesOf: (node: HsmNode) => readonly string[],
): void {
  let text = '';
  onEachServer(cmu, command, (node) => {
    const lines = linesOf(node);
    if (path === undefined) cmu.lines(...lines);
    else text += `${lines.join('\n')}\n`;
  });
  if (path === undefined) return;
  writeNamedFile(path, text);
  cmu.terminal.note(`The output is in ${path}. It is not known what the vendor's tool shows here.`);
}

const findAllKeys = cmuCommand({
  name: 'findAllKeys',
  usage: '<user id> <key hash: 0 or 1> [<output file>]',
  summary: "list a user's keys on each HSM",
  run(cmu, [userId, keyHash], [path]) {
    cmu.loggedIn('CO', 'PCO', 'AU');
    const user = numberOf(userId, 'The user id');
    const isHashed = zeroOrOne(keyHash, 'The key hash');
    const mark = (isOwned: boolean): string => (cmu.edition.marksOwnership ? (isOwned ? '(o)' : '(s)') : '');
    onEachServerInto(cmu, path, 'findAllKeys', (node) => {
      const session = cmu.sessionOn(node);
      const keys = session.findAllKeys(user);
      return [
        `Keys on ${serverName(node)}:`,
        `Number of keys found ${keys.length}`,
        `number of keys matched from start index 0::${keys.length}`,
        ...(keys.length > 0 ? [keys.map(({ handle, isOwned }) => `${handle}${mark(isOwned)}`).join(',')] : []),
        ...(isHashed ? ['Key Hash:', session.keyHash()] : []),
        `findAllKeys success on ${serverName(node)}`,
      ];
    });
  },
});

const getKeyInfo = cmuCommand({
  name: 'getKeyInfo',
  usage: '[-k] <key handle> [<output file>]',
  summary: 'show who owns a key and with whom it is shared, on each HSM',
  run(cmu, [first], rest) {
    cmu.loggedIn('CU');
    const [number, path, more] = first === '-k' ? rest : [first, ...rest];
    if (number === undefined || more !== undefined) throw new Misuse('getKeyInfo [-k] <key handle> [<output file>]');
    const handle = numberOf(number, 'The key handle');
    onEachServerInto(cmu, path, 'getKeyInfo', (node) => {
      const { isSession, owner, sharedWith, quorum } = cmu.sessionOn(node).keyInfo(handle);
      const sharing = ['', `\talso, shared to following ${sharedWith.length} user(s):`, ''];
      return [
        ...[`Key Info on ${serverName(node)}:`, '', isSession ? '\tSession Key,' : '\tToken/Flash Key,', ''],
        `\tOwned by user ${owner}`,
        ...(sharedWith.length > 0 ? [...sharing, ...sharedWith.map((user) => `\t\t ${user}`)] : []),
        ...(quorum > 0 ? [`\t ${quorum} Users need to approve to use/manage this key`] : []),
      ];
    });
  },
});

const shareKey = cmuCommand({
  name: 'shareKey',
  usage: '<key handle> <user id> <1: share, 0: unshare>',
  summary: 'share a key with a user, or stop sharing it, on each HSM',
  async run(cmu, [keyHandle, userId, last]) {
    cmu.loggedIn('CU');
    const handle = numberOf(keyHandle, 'The key handle');
    const user = numberOf(userId, 'The user id');
    const isShared = zeroOrOne(last, 'The last word');
    if (!(await isConfirmed(cmu))) return;
    await onEveryServer(cmu, { command: 'shareKey', act: (session) => session.share(handle, user, isShared) });
  },
});

function attributeAt(word: string): ObjectAttribute {
  const number = numberOf(word, 'The attribute');
  const attribute = attributeOf(number);
  if (attribute === undefined) throw new Misuse(`There is no attribute ${number} here; see listAttributes.`);
  return attribute;
}

const getAttribute = cmuCommand({
  name: 'getAttribute',
  usage: '<key handle> <attribute> [<output file>]',
  summary: `show an attribute of a key on each HSM, or all of them (${ALL_ATTRIBUTES})`,
  run(cmu, [keyHandle, number], [path]) {
    cmu.loggedIn('CU');
    const handle = numberOf(keyHandle, 'The key handle');
    const isAll = numberOf(number, 'The attribute') === ALL_ATTRIBUTES;
    const attributes = isAll ? OBJECT_ATTRIBUTES : [attributeAt(number)];
    onEachServerInto(cmu, path, 'getAttribute', (node) => {
      const session = cmu.sessionOn(node);
      const lines = attributes.flatMap((attribute) => {
        const value = isAll ? valueIfAny(session, handle, attribute) : session.getAttribute(handle, attribute.number);
        return value === null ? [] : [attribute.name, attributeText(attribute, value)];
      });
      return [`Attribute Value on ${serverName(node)}:`, ...lines, ''];
    });
  },
});

/** Null if keys of this kind do not have the attribute. */
function valueIfAny(session: NodeSession, handle: number, { number }: ObjectAttribute): Uint8Array | null {
  try {
    return session.getAttribute(handle, number);
  } catch (error) {
    if (error instanceof HsmRefusal && error.name === 'no-such-attribute') return null;
    throw error;
  }
}

const setAttribute = cmuCommand({
  name: 'setAttribute',
  usage: '<key handle> <attribute> <value>',
  summary: 'change an attribute of a key on each HSM',
  async run(cmu, [keyHandle, number, text]) {
    const handle = numberOf(keyHandle, 'The key handle');
    const attribute = attributeAt(number);
    if (attribute.cka === CKA.TRUSTED) cmu.loggedIn('CO', 'PCO');
    else cmu.loggedIn('CU');
    if (!attribute.isChangeable) throw new Misuse(`${attribute.name} cannot be changed.`);
    const value = valueFrom(attribute, text);
    if (attribute.kind === 'template') cmu.terminal.note(TEMPLATES);
    if (!(await isConfirmed(cmu))) return;
    const act = (session: NodeSession): void => session.setAttribute(handle, attribute.number, value);
    await onEveryServer(cmu, { command: 'setAttribute', act });
  },
});

const TEMPLATES = 'The vendor does not document the form of templates. Here it is number=value, separated by commas.';

/** Reads a template that consists of boolean attributes. Other attributes are not supported. */
function templateFrom(word: string): Uint8Array {
  const attributes = word.split(',').map((part) => {
    const [number = '', value = '', more] = part.split('=');
    const attribute = attributeAt(number);
    if (attribute.kind !== 'boolean' || more !== undefined || (value !== '0' && value !== '1')) {
      throw new Misuse(`"${part}": write a template as number=0 or number=1, separated by commas.`);
    }
    return boolAttribute(attribute.cka, value === '1');
  });
  return encodeTemplate(attributes);
}

function valueFrom(attribute: ObjectAttribute, word: string): Uint8Array {
  if (attribute.kind === 'template') return templateFrom(word);
  if (attribute.kind === 'text') return new Uint8Array(Buffer.from(word, 'utf8'));
  return new Uint8Array([zeroOrOne(word, attribute.name) ? 1 : 0]);
}

const listAttributes = cmuCommand({
  name: 'listAttributes',
  usage: '',
  summary: 'list the attributes and their numbers',
  run(cmu) {
    cmu.lines(...attributeList(false));
  },
});

export const KEY_COMMANDS = [findAllKeys, getAttribute, setAttribute, listAttributes, shareKey, getKeyInfo];
