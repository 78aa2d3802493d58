/**
 * Writes runbooks for CloudHSM Classic with vtl and cmu, the command-line tools of its client. Everything else needs
 * the client's menu ckdemo, so the runbook describes those calls in words. Each description is followed by a command of
 * keyferry's own, which replaces the call in a rehearsal with `keyferry console luna_client`.
 */

import {
  type RunbookBlank,
  type RunbookCall,
  type RunbookKey,
  type RunbookLine,
  type RunbookWriter,
  words,
} from '../../device/runbook.ts';
import { bringPublicKey } from '../pkcs11/runbook/carried-files.ts';
import { inWords } from '../pkcs11/runbook/in-words.ts';
import { fileOf, keyOf, outputsOf, textOf } from '../pkcs11/runbook/outputs.ts';
import { isTypeable, nameInBlank } from '../pkcs11/runbook/typed-line.ts';

const LUNA_CLIENT = 'luna_client';

const SLOT: RunbookBlank = { name: 'slot', lookup: null };
const PASSWORD: RunbookBlank = { name: 'password of the partition', lookup: null };
const PASSWORD_ANSWER = [`<${PASSWORD.name}>`];

const MENU =
  'In ckdemo: open a session on the slot and log in as the partition’s crypto officer. keyferry does not simulate ckdemo; the line below, keyferry’s own, stands for this call.';

/** Every command of the client asks for the password again. */
const command = (text: string, blanks: readonly RunbookBlank[] = [], expect: string | null = null): RunbookLine => ({
  ...{ kind: 'command', tool: LUNA_CLIENT, text, expect },
  blanks: [SLOT, PASSWORD, ...blanks],
  answers: PASSWORD_ANSWER,
});

/** `cmu` is started from a shell, which expands `$` and `!` also between double quotes. */
function flag(name: string, value: string): string {
  const quote = /^[\w.:/@+,-]+$/.test(value) ? '' : /[$!]/.test(value) ? "'" : '"';
  return `-${name}=${quote}${value}${quote}`;
}

/** Finds the key by its label, because `cmu list` cannot search for anything else. */
function handleOf(key: RunbookKey): RunbookBlank {
  const name = `handle of ${nameInBlank(key)}`;
  if (key.label === null || !isTypeable(key.label)) return { name, lookup: null };
  return { name, lookup: `cmu list ${flag('label', key.label)} -slot=<${SLOT.name}>`, answers: PASSWORD_ANSWER };
}

function importPublicKey(call: RunbookCall, key: RunbookKey): RunbookLine[] {
  const path = fileOf(call.args, 'public-key')?.path;
  if (path === undefined || key.label === null || !isTypeable(key.label)) return [];
  const handle = handleOf(key);
  return [
    bringPublicKey(path, ' `vtl listSlots` shows the slot.'),
    command(`cmu import ${flag('inputFile', path)} ${flag('label', key.label)} -slot=<${SLOT.name}>`),
    words(
      `${MENU} C_SetAttributeValue, CKA_WRAP = true, on the imported key. Without this attribute, the key cannot wrap.`,
    ),
    command(`keyferry set-wrap <${handle.name}> -slot=<${SLOT.name}>`, [handle]),
  ];
}

/** The only mechanism of the rehearsal console, because the partition supports OAEP only with SHA-1. */
const WRAPS_WITH = 'rsa-oaep-sha1';

function wrapKey({ args }: RunbookCall, path: string | undefined): RunbookLine[] {
  const key = keyOf(args, 'key');
  const wrapping = keyOf(args, 'wrapping-key');
  if (key === null || wrapping === null || path === undefined || textOf(args, 'mechanism') !== WRAPS_WITH) return [];
  const blanks = [handleOf(key), handleOf(wrapping)] as const;
  const [payload, under] = blanks.map(({ name }) => `<${name}>`);
  const text = `keyferry wrap -key=${payload} -wrapping-key=${under} ${flag('out', path)} -slot=<${SLOT.name}>`;
  return [words(MENU), command(text, blanks)];
}

function commands(call: RunbookCall): RunbookLine[] {
  const outputs = outputsOf(call);
  if (call.action === 'import-public-key') {
    const key = keyOf(outputs, 'key');
    return key === null ? [] : importPublicKey(call, key);
  }
  return call.action === 'wrap-key' ? wrapKey(call, fileOf(outputs, 'data')?.path) : [];
}

export const LUNA_RUNBOOK: RunbookWriter = {
  tools: {
    [LUNA_CLIENT]: {
      opening: [],
      closing: [{ kind: 'command', tool: LUNA_CLIENT, text: 'exit', blanks: [], answers: [], expect: null }],
    },
  },
  /**
   * The description in words comes first. It says what must happen, so it is also right if the installed client has
   * other commands.
   */
  write(call) {
    const step = inWords.write(call);
    return { ...step, lines: [...step.lines, ...commands(call)] };
  },
  check: inWords.check,
};
