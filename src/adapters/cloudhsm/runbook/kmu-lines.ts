/** The parts that lines of key_mgmt_util consist of: its numbers, the search for a key, and the name of a new key. */

import {
  type RunbookBlank,
  type RunbookCall,
  type RunbookKey,
  type RunbookLine,
  words,
} from '../../../device/runbook.ts';
import { CKO_OF } from '../../pkcs11/module/attribute-codec.ts';
import { CKK } from '../../pkcs11/module/constants.ts';
import { keyOf, textOf } from '../../pkcs11/runbook/outputs.ts';
import { isValue, labelOf, nameInBlank, type TypedLabel, typed } from '../../pkcs11/runbook/typed-line.ts';
import { lacksCheckValue, REFUSED } from './cloudhsm-cli.ts';

/** Returns null if the id is not text or cannot be typed. */
export function idText(hex: string): string | null {
  const text = Buffer.from(hex, 'hex').toString('latin1');
  return /^[\x21-\x7e]+$/.test(text) && isValue(text) ? text : null;
}

export const KEY_MGMT_UTIL = 'key_mgmt_util';

export const TYPES: Readonly<Record<string, number>> = {
  aes: CKK.AES,
  des3: CKK.DES3,
  'generic-secret': CKK.GENERIC_SECRET,
  rsa: CKK.RSA,
  ec: CKK.EC,
};

/** The options of key_mgmt_util that select each wrapping mechanism: `-m`, and for RSA-OAEP also the hash (`-t`). */
export const MECHANISMS: Readonly<Record<string, string>> = {
  'rsa-oaep-sha1': '-m 8 -t 2',
  'rsa-oaep-sha256': '-m 8 -t 3',
  'rsa-oaep-sha384': '-m 8 -t 4',
  'rsa-oaep-sha512': '-m 8 -t 5',
  'aes-kw-pkcs5': '-m 4',
  'aes-kw': '-m 5',
  'aes-kwp': '-m 6',
};

export const command = (
  text: string,
  blanks: readonly RunbookBlank[] = [],
  expect: string | null = null,
): RunbookLine => ({
  kind: 'command',
  tool: KEY_MGMT_UTIL,
  text,
  blanks,
  answers: [],
  expect,
});

/** Returns the command that finds only this key, or null if nothing identifies it. */
function search(key: RunbookKey): string | null {
  const id = idText(key.id);
  const facts = [
    ...(key.label !== null && isValue(key.label) ? [`-l ${typed(key.label)}`] : []),
    ...(id === null ? [] : [`-id ${typed(id)}`]),
    ...(key.kcv === null || lacksCheckValue(key) ? [] : [`-kcv ${key.kcv}`]),
  ];
  const type = TYPES[key.type];
  return facts.length === 0 || type === undefined
    ? null
    : `findKey -c ${CKO_OF[key.class]} -t ${type} ${facts.join(' ')}`;
}

export const handleOf = (key: RunbookKey): RunbookBlank => ({
  name: `handle of ${nameInBlank(key)}`,
  lookup: search(key),
});

export const blankText = (blank: RunbookBlank): string => `<${blank.name}>`;

const unknownKey: RunbookBlank = { name: 'handle of the key that an earlier step gave', lookup: null };
export const handleFor = (args: RunbookCall['args'], name: string): RunbookBlank => {
  const key = keyOf(args, name);
  return key === null ? unknownKey : handleOf(key);
};

/** `flags` are ` -l label -id id`. */
interface Naming extends Omit<TypedLabel, 'text'> {
  readonly flags: string;
}

export function namingOf(key: RunbookKey): Naming {
  const { text, blanks, notes } = labelOf(key);
  const id = idText(key.id);
  const lost = `The id (hex ${key.id}) is not text, so this tool cannot give it: the key has none afterwards.`;
  return {
    flags: `-l ${text}${id === null ? '' : ` -id ${typed(id)}`}`,
    blanks,
    notes: id === null && key.id !== '' ? [...notes, words(lost)] : notes,
  };
}

const AES_256 = 'genSymKey -t 31 -s 32';

/** A key that was created in this session. `lookup` finds it by its label. */
export const sessionHandle = (label: string, name: string): RunbookBlank => ({
  name,
  lookup: `findKey -c 4 -t 31 -l ${label} -sess 1`,
});

/**
 * Checks by hand that the HSM refuses to wrap or unwrap with a key. The operator tries it with a key that exists only
 * in this session, and stops if the HSM does not refuse.
 */
export function expectRefusal({ args, stem, title }: RunbookCall): RunbookLine[] {
  const mechanism = MECHANISMS[textOf(args, 'mechanism') ?? ''];
  if (mechanism === undefined) return [words(`This tool has no number for ${String(args.mechanism)}.`)];
  const key = handleFor(args, 'key');
  const tried = sessionHandle(`${stem}-try`, `handle of the key to try (${title})`);
  const isUnwrap = args.operation === 'unwrap';
  const wrap = `wrapKey -k ${blankText(tried)} -w ${blankText(key)} -out ${stem}.try ${mechanism} -noheader`;
  return [
    command(`${AES_256} -l ${stem}-try -sess`),
    command(wrap, [tried, key], isUnwrap ? null : REFUSED),
    ...(isUnwrap
      ? [
          command(
            `unWrapKey -f ${stem}.try -w ${blankText(key)} ${mechanism} -noheader -l ${stem}-opened -kc 4 -kt 31 -sess`,
            [key],
            REFUSED,
          ),
        ]
      : []),
  ];
}
