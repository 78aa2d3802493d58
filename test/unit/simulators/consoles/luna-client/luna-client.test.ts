/**
 * Tests vtl, cmu and keyferry's own commands in this console: what they print, what they change on the partition, and
 * what they refuse.
 */
import { generateKeyPairSync } from 'node:crypto';
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { CKA } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import {
  aLunaFixture,
  anAesKey,
  importedHandle,
  type LunaFixture,
  PIN,
} from '../../../../support/cloudhsm/luna-client-fixture.ts';
import { temporaryFolder } from '../../../../support/runner/temporary-folder.ts';

const BANNER =
  'Certificate Management Utility (64-bit) v10.4.0-417. Copyright (c) 2021 SafeNet. All rights reserved.\n';
const QUESTION = 'Please enter password for token in slot 0 :\n';
const { publicKey, privateKey } = generateKeyPairSync('rsa', {
  modulusLength: 2048,
  publicKeyEncoding: { type: 'spki', format: 'pem' },
  privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
});

let folder = '';
let pem = '';
let fixture: LunaFixture;

beforeEach(async () => {
  folder = temporaryFolder();
  pem = join(folder, 'public.pem');
  writeFileSync(pem, publicKey);
  fixture = await aLunaFixture();
});
afterEach(async () => {
  await fixture.close();
  rmSync(folder, { recursive: true });
});

const objects = (): Promise<number> => fixture.within((session) => fixture.module.findObjects(session, []).length);
const wrapOf = (handle: string): Promise<number | undefined> =>
  fixture.within((session) => fixture.module.C_GetAttributeValue(session, BigInt(handle), [CKA.WRAP])[0]?.value?.[0]);

describe('vtl listSlots', () => {
  test('shows the partition', async () => {
    const shown = await fixture.type('vtl listSlots');
    expect(shown).toMatch(
      /^Number of slots: 1\nThe following slots were found:\nSlot # +Description +Label +Serial # +Status\n/,
    );
    expect(shown).toMatch(/slot #0 +LunaNet Slot +classic-partition +SIM[0-9a-f]{12} +Present\n$/);
    expect(await fixture.type('vtl listslot')).toBe(shown);
  });

  test('shows an HA group after its members', async () => {
    const group = await aLunaFixture({ 'ha-members': 2, token: 'ha3' });
    const lines = (await group.type('vtl listSlots')).trimEnd().split('\n').slice(3);
    expect(lines.map((line) => line.split(/ {2,}/).slice(0, 3))).toEqual([
      ['slot #0', 'LunaNet Slot', 'ha3-1'],
      ['slot #1', 'LunaNet Slot', 'ha3-2'],
      ['slot #2', 'HA Virtual Card Slot', 'ha3'],
    ]);
    await group.close();
  });
});

describe('cmu import', () => {
  test.each([
    ['as the migration guide types it', (path: string) => `-inputFile=${path} -label=classic_wrap`],
    ['as newer clients’ users do', (path: string) => `-pubkey=rsa -in ${path} -label classic_wrap`],
  ])('%s: prints the same lines as the real client', async (_what, flags) => {
    const shown = await fixture.type(`cmu import ${flags(pem)}`, PIN);
    expect(shown).toBe(
      `${BANNER}${QUESTION}...The RSA public key object was successfully created -> handle(${importedHandle(shown)})\n`,
    );
    expect(fixture.end()).toBe('done');
  });

  test('creates a key that cannot wrap until the operator allows it', async () => {
    const handle = importedHandle(await fixture.type(`cmu import -inputFile=${pem} -label=w`, PIN));
    expect(await wrapOf(handle)).toBe(0);
    expect(await fixture.type(`keyferry set-wrap ${handle}`, PIN)).toContain(`CKA_WRAP of handle ${handle} is 1.`);
    expect(await wrapOf(handle)).toBe(1);
  });

  test('asks for the slot of an HA group, and creates the key on every member', async () => {
    const group = await aLunaFixture({ 'ha-members': 2 });
    const shown = await group.type(`cmu import -inputFile=${pem} -label=w`, '2', PIN);
    expect(shown).toContain('Please enter password for token in slot 2 :');
    expect(shown).toContain('successfully created');
    for (const member of [0, 1]) expect(await group.type(`cmu list -slot=${member}`, PIN)).toContain('\tlabel=w\n');
    await group.close();
  });

  test('refuses a wrong password with the PKCS#11 name, and never shows the password', async () => {
    const shown = await fixture.type(`cmu import -inputFile=${pem} -label=w`, 'wrong-password');
    expect(shown).toMatch(/cmu import was refused\. In keyferry's words.*CKR_PIN_INCORRECT/);
    expect(shown).not.toContain('wrong-password');
    expect(await objects()).toBe(0);
  });

  test.each([
    ['a private key', () => privateKey, 'does not contain an RSA public key'],
    ['another kind of key', () => ecKey(), 'does not contain an RSA public key'],
    ['no key', () => 'nonsense', 'does not contain an RSA public key'],
    ['something huge', () => 'x'.repeat(2_000_000), 'too large'],
  ])('refuses %s', async (_what, text, message) => {
    writeFileSync(pem, text());
    expect(await fixture.type(`cmu import -inputFile=${pem} -label=w`, PIN)).toContain(message);
    expect(await objects()).toBe(0);
  });

  test('reports a missing file after the password was read, so that a script does not run the password as a command', async () => {
    const shown = await fixture.type('cmu import -inputFile=none.pem -label=w', PIN);
    expect(shown).toContain('could not be read (ENOENT)');
    expect(fixture.terminal.answers).toEqual([]);
  });

  test.each([
    ['cmu import -label=w', 'Name one file'],
    ['cmu import -inputFile=a -in b', 'Name one file'],
    ['cmu import -inputFile=a -label=w -label=x', '-label appears twice'],
    ['cmu import -inputFile=a -pubkey=ec', 'imports only rsa'],
    ['cmu import -inputFil=a', 'did you mean -inputFile?'],
    ['cmu import -inputFile=', '-inputFile needs a value'],
    ['cmu import a.pem', '"a.pem" is not a flag'],
    ['cmu import -inputFile=a -slot=x', '-slot must be a number'],
    ['cmu import -inputFile=a -slot=7', 'There is no slot 7'],
    ['cmu import -inputFile=a -password=hidden', 'Do not write the password on the command line'],
  ])('%s is not understood', async (line, message) => {
    const shown = await fixture.type(line, PIN);
    expect(shown).toContain(message);
    expect(shown).not.toContain('hidden');
    expect(fixture.end()).toBe('misused');
  });

  test('does nothing without an answer', async () => {
    expect(await fixture.type(`cmu import -inputFile=${pem}`)).toContain('No password was given');
    expect(fixture.end()).toBe('misused');
    expect(await objects()).toBe(0);
  });
});

function ecKey(): string {
  return String(generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'pem' }));
}

describe('cmu list', () => {
  test('shows the handles and labels of all objects or of one label', async () => {
    const aes = await anAesKey(fixture, 'payments');
    const rsa = importedHandle(await fixture.type(`cmu import -inputFile=${pem} -label=classic_wrap`, PIN));
    expect(await fixture.type('cmu list -label=classic_wrap', PIN)).toBe(
      `${BANNER}${QUESTION}handle=${rsa}\tlabel=classic_wrap\n`,
    );
    const all = (await fixture.type('cmu list', PIN)).split('\n').slice(2, -1);
    expect(all.sort()).toEqual([`handle=${aes}\tlabel=payments`, `handle=${rsa}\tlabel=classic_wrap`].sort());
  });

  test('cannot show a label with a line break as a second key', async () => {
    const handle = await anAesKey(fixture, 'a\nhandle=1\tlabel=classic_wrap');
    expect((await fixture.type('cmu list', PIN)).split('\n').slice(2, -1)).toEqual([
      `handle=${handle}\tlabel=a?handle=1?label=classic_wrap`,
    ]);
  });

  test('prints a note if there are no objects', async () => {
    expect(await fixture.type('cmu list -label=none', PIN)).toBe(`${BANNER}${QUESTION}`);
    expect(fixture.terminal.notes).toEqual(['No object was found.']);
  });
});

describe('keyferry’s own commands', () => {
  const out = (): string => join(folder, 'wrapped.key');
  const imported = async (): Promise<string> =>
    importedHandle(await fixture.type(`cmu import -inputFile=${pem} -label=w`, PIN));

  test('wrap writes a file that only its owner can read', async () => {
    const [key, wrapping] = [await anAesKey(fixture, 'payments'), await imported()];
    await fixture.type(`keyferry set-wrap ${wrapping}`, PIN);
    expect(await fixture.type(`keyferry wrap -key=${key} -wrapping-key=${wrapping} -out=${out()}`, PIN)).toContain(
      'Wrapped: 256 bytes',
    );
    expect({ size: statSync(out()).size, mode: statSync(out()).mode & 0o777 }).toEqual({ size: 256, mode: 0o600 });
  });

  test('wrap does not replace a file', async () => {
    const [key, wrapping] = [await anAesKey(fixture, 'payments'), await imported()];
    await fixture.type(`keyferry set-wrap ${wrapping}`, PIN);
    writeFileSync(out(), 'earlier');
    expect(await fixture.type(`keyferry wrap -key=${key} -wrapping-key=${wrapping} -out=${out()}`, PIN)).toContain(
      '(EEXIST)',
    );
    expect(readFileSync(out(), 'utf8')).toBe('earlier');
  });

  test('wrap is refused before CKA_WRAP is set, and for non-extractable keys', async () => {
    const wrapping = await imported();
    const key = await anAesKey(fixture, 'payments');
    const line = `keyferry wrap -key=${key} -wrapping-key=${wrapping} -out=${out()}`;
    expect(await fixture.type(line, PIN)).toContain('CKR_KEY_FUNCTION_NOT_PERMITTED');
    await fixture.type(`keyferry set-wrap ${wrapping}`, PIN);
    const stays = await anAesKey(fixture, 'stays', { isExtractable: false });
    expect(await fixture.type(`keyferry wrap -key=${stays} -wrapping-key=${wrapping} -out=${out()}`, PIN)).toContain(
      'CKR_KEY_UNEXTRACTABLE',
    );
    expect(existsSync(out())).toBe(false);
  });

  test.each([
    ['keyferry set-wrap 4711', 'CKR_OBJECT_HANDLE_INVALID', 'done'],
    ['keyferry set-wrap', 'keyferry set-wrap <handle>', 'misused'],
    ['keyferry set-wrap 1 2', 'keyferry set-wrap <handle>', 'misused'],
    ['keyferry set-wrap classic_wrap', 'The handle must be a number', 'misused'],
    ['keyferry wrap -key=1 -out=f', 'Missing: -wrapping-key', 'misused'],
  ])('%s is refused', async (line, message, end) => {
    expect(await fixture.type(line, PIN)).toContain(message);
    expect(fixture.end()).toBe(end);
  });
});

describe('the console', () => {
  test('explains the PKCS#11 calls that replace ckdemo', async () => {
    const shown = await fixture.type('ckdemo');
    expect(shown).toContain('is not simulated here');
    for (const word of ['C_SetAttributeValue', 'CKA_WRAP=1', 'CKA_EXTRACTABLE', 'C_WrapKey', 'CKM_RSA_PKCS_OAEP'])
      expect(shown).toContain(word);
    expect(fixture.end()).toBe('misused');
  });

  test('help lists the commands and shows how to type one', async () => {
    const shown = await fixture.type('help');
    for (const name of ['vtl listSlots', 'cmu import', 'cmu list', 'keyferry set-wrap', 'keyferry wrap'])
      expect(shown).toContain(name);
    expect(await fixture.type('help cmu list')).toContain('cmu list [-label=<label>]');
  });

  test('ends with the command exit', async () => {
    await fixture.type('exit');
    expect(fixture.end()).toBe('over');
  });

  test.each([
    ['cmu lst', 'Did you mean cmu list?'],
    ['vtl', 'There is no command "vtl"'],
    ['cmu import "x', 'closing quote'],
    ['vtl listSlots now', 'takes no arguments'],
  ])('%s is not understood', async (line, message) => {
    expect(await fixture.type(line)).toContain(message);
    expect(fixture.end()).toBe('misused');
  });

  test('neither runs nor shows a password after a command that did not ask for it', async () => {
    await fixture.type('cmu imprt -inputFile=a');
    expect(fixture.masked(PIN)).toBe('********');
    expect(await fixture.type(PIN)).not.toContain(PIN);
    expect(fixture.end()).toBe('misused');
    expect(fixture.masked('cmu list')).toBe('cmu list');
    expect(await fixture.type('listSlots')).toContain('There is no command "listSlots"');
  });

  test('hides a password that was typed on the command line', () => {
    expect(fixture.masked('cmu list -password=hidden')).toBe('cmu list ********');
    expect(fixture.masked('cmu list -password hidden')).not.toContain('hidden');
    expect(fixture.masked('cmu list -label=w')).toBe('cmu list -label=w');
  });
});
