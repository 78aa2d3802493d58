/** Tests the blanks in a script, and how they are filled. */
import { describe, expect, test } from 'vitest';
import { ScriptBlanks } from '../../../../src/simulators/consoles/terminals.ts';

const FOUND = 'Total number of keys present 1\n\n number of keys matched from start index 0::0\n262152\n';

function lookedUp(shown: string): ScriptBlanks {
  const blanks = new ScriptBlanks();
  expect(blanks.command('<pair> = findKey -l pair')).toBe('findKey -l pair');
  blanks.receiveOutput(shown);
  return blanks;
}

describe('placeholders of a script', () => {
  test('get their values from the script', () => {
    const blanks = new ScriptBlanks();
    expect(blanks.command('<crypto user> := auditor')).toBeNull();
    expect(blanks.command('loginHSM -u CU -s <crypto user> -hpswd')).toBe('loginHSM -u CU -s auditor -hpswd');
  });

  test.each([
    ['findKey', FOUND],
    ['a command that makes a key', '\tSymmetric Key Created.  Key Handle: 262152\n'],
  ])('get the handle that %s shows', (_command, shown) => {
    const blanks = lookedUp(shown);
    blanks.readLookup();
    expect(blanks.command('deleteKey -k <pair>')).toBe('deleteKey -k 262152');
  });

  test('are plain text if no line declares them', () => {
    expect(new ScriptBlanks().command('genSymKey -l <mine>')).toBe('genSymKey -l <mine>');
  });

  test('are not replaced inside the values of others', () => {
    const blanks = new ScriptBlanks();
    blanks.command('<password> := secret');
    blanks.command('<user> := <password>');
    expect(blanks.fill('<user>')).toBe('<password>');
  });

  test('stop the script if a lookup finds no key', () => {
    const blanks = lookedUp('Total number of keys present 0\n');
    expect(() => blanks.readLookup()).toThrow(expect.objectContaining({ code: 'key-not-found' }));
  });

  test('stop the script if a lookup finds several keys', () => {
    const blanks = lookedUp(' number of keys matched from start index 0::1\n7, 8\n');
    expect(() => blanks.readLookup()).toThrow(expect.objectContaining({ code: 'key-ambiguous' }));
  });

  test('do not keep the result of an earlier lookup', () => {
    const blanks = lookedUp(FOUND);
    blanks.readLookup();
    blanks.command('<pair> = findKey -l other');
    expect(() => blanks.command('deleteKey -k <pair>')).toThrow(expect.objectContaining({ code: 'usage' }));
  });

  test('stop the script before the command if they have no value', () => {
    const blanks = new ScriptBlanks();
    blanks.command('<password> :=');
    expect(() => blanks.command('loginHSM -p <password>')).toThrow(expect.objectContaining({ code: 'usage' }));
    expect(() => blanks.fill('<password>')).toThrow('no value for <password>');
  });
});
