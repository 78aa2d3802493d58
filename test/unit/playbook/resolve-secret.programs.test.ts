import { chmodSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inspect } from 'node:util';
import { beforeEach, describe, expect, test } from 'vitest';
import { resolveSecret } from '../../../src/playbook/resolve-secret.ts';
import { type SecretReference, secretSettingOf } from '../../../src/playbook/secret-reference.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { type DevicesFolder, makeDevicesFolder } from '../../support/cli/devices-folder.ts';

let folder: DevicesFolder;
beforeEach(() => {
  folder = makeDevicesFolder();
});

const PORTS = {
  env: { PIN: 'hunter2', PATH: process.env.PATH },
  prompt: (question: string) => Promise.resolve(new Secret(`typed: ${question}`)),
};
const reveal = async (reference: SecretReference): Promise<string> => (await resolveSecret(reference, PORTS)).reveal();
const failure = async (reference: SecretReference): Promise<KeyferryError> => {
  const error: unknown = await resolveSecret(reference, PORTS).catch((reason: unknown) => reason);
  if (error instanceof KeyferryError) return error;
  throw new Error(`no KeyferryError but ${inspect(error)}`);
};

describe('a secret comes from', () => {
  test('the environment', async () => {
    expect(await reveal({ env: 'PIN' })).toBe('hunter2');
  });
  test('the first line of a file', async () => {
    expect(await reveal({ file: folder.write('pin', 'hunter2\r\nnot this\n') })).toBe('hunter2');
    expect(await reveal({ file: folder.write('pin2', 'spaces "count" here\r') })).toBe('spaces "count" here');
    expect(await reveal({ file: folder.write('pin3', '\ufeffGrüße\r\n') })).toBe('Grüße');
    expect(await reveal({ file: folder.write('pin4', Buffer.from('\ufeffGrüße\r\n', 'utf16le')) })).toBe('Grüße');
  });
  test('the first line a program prints, which sees the environment of the process and no shell', async () => {
    expect(await reveal({ command: ['sh', '-c', 'echo "$PATH$PIN"; echo more'] })).toBe(process.env.PATH);
    expect(await reveal({ command: ['echo', '$PIN; `id`'] })).toBe('$PIN; `id`');
  });
  test('the operator', async () => {
    expect(await reveal({ prompt: 'PIN of classic' })).toBe('typed: PIN of classic');
  });
});

describe('is refused', () => {
  test('when the variable is not set', async () => {
    const error = await failure({ env: 'NOTHING' });
    expect(error).toMatchObject({
      code: 'secret-unavailable',
      message: 'There is no secret: the environment variable NOTHING is not set.',
    });
  });
  test.each([0o640, 0o604, 0o620, 0o602])('when others can read or write the file (%o)', async (mode) => {
    const file = folder.write('pin', 'hunter2\n');
    chmodSync(file, mode);
    expect(await failure({ file })).toMatchObject({ code: 'file-unsafe' });
  });
  test('when the file is not there or empty', async () => {
    expect(await failure({ file: `${folder.path}/none` })).toMatchObject({ code: 'file-unreadable' });
    expect(await failure({ file: folder.write('pin', '\nhunter2\n') })).toMatchObject({ code: 'secret-unavailable' });
  });
  test.each(['utf16le', 'latin1'] as const)('when the text is %s, which would be a wrong PIN', async (encoding) => {
    const file = folder.write('pin', Buffer.from('Grüße\r\n', encoding));
    for (const reference of [{ file }, { command: ['cat', file] }])
      expect(await failure(reference)).toMatchObject({
        code: 'secret-unavailable',
        message: expect.stringContaining('not UTF-8'),
      });
  });
  test.each([
    ['hunter2 \r\n', 'a space before or after'],
    ['\u00a0hunter2\n', 'a space before or after'],
    ['"hunter2"\n', 'quotes around'],
    [`'hunter2'`, 'quotes around'],
    ['\u200bhunter2\n', 'an invisible character (U+200B) in'],
    ['hunt\u00ader2', 'an invisible character (U+00AD) in'],
    ['\u201chunter2\u201d\n', 'typographic quotes around'],
  ])('when a shell or editor has probably changed it: %j', async (text, reason) => {
    const file = folder.write('pin', text);
    const error = await failure({ file });
    expect(error).toMatchObject({ code: 'secret-unavailable', message: expect.stringContaining(reason) });
    expect(inspect(error, { depth: 10 })).not.toContain('hunter2');
    await expect(resolveSecret({ env: 'PIN' }, { ...PORTS, env: { PIN: text } })).rejects.toMatchObject({
      code: 'secret-unavailable',
    });
    expect(await reveal({ command: ['cat', file] })).toBe(text.replace(/\r?\n$/, ''));
  });
  test.each([
    ['\u200bhunter2', false],
    ['\u201chunter2\u201d', false],
    ['"hunter2" ', true],
  ])('when nobody can have typed the answer to a question: %j', async (answer, isAccepted) => {
    const secret = resolveSecret({ prompt: 'PIN' }, { ...PORTS, prompt: async () => new Secret(answer) });
    if (isAccepted) expect((await secret).reveal()).toBe(answer);
    else await expect(secret).rejects.toMatchObject({ code: 'secret-unavailable' });
  });
  test('when the program fails, without any of its output', async () => {
    const error = await failure({ command: ['sh', '-c', 'echo hunter2; echo hunter2 >&2; exit 3'] });
    expect(error).toMatchObject({
      code: 'secret-unavailable',
      message: 'There is no secret: the command sh failed (3).',
    });
    expect(inspect(error, { depth: 10 })).not.toContain('hunter2');
  });
  test.each([
    ['does not exist', () => ['keyferry-no-such-program'], /was not found/],
    ['may not run', () => [folder.write('program', 'x', 0o600)], /may not be run/],
    ['prints nothing', () => ['true'], /has nothing in its first line/],
    ['is not named', () => [], /is empty/],
  ])('when the program %s', async (_what, command, cause) => {
    expect(await failure({ command: command() })).toMatchObject({
      code: 'secret-unavailable',
      exitCode: 2,
      message: expect.stringMatching(cause),
    });
  });
  test('when the program never stops printing', async () => {
    expect((await failure({ command: ['yes', 'hunter2'] })).message).not.toContain('hunter2');
  });
});

describe('a command is refused if others can change', () => {
  const SCRIPT = '#!/bin/sh\necho hunter2\n';
  const refused = { code: 'file-unsafe', exitCode: 2 };

  test('the program, its folder, or a script among its arguments', async () => {
    const script = folder.write('tools/pin', SCRIPT, 0o755);
    for (const command of [[script], ['sh', script]]) {
      expect(await reveal({ command })).toBe('hunter2');
      for (const [path, open, closed] of [
        [script, 0o775, 0o755],
        [script, 0o757, 0o755],
        [dirname(script), 0o777, 0o755],
        [dirname(script), 0o775, 0o755],
        [folder.path, 0o777, 0o700],
      ] as const) {
        chmodSync(path, open);
        expect([command, path, (await failure({ command })).code]).toEqual([command, path, 'file-unsafe']);
        chmodSync(path, closed);
      }
    }
    // In a folder like /tmp others cannot replace what is not theirs.
    chmodSync(dirname(script), 0o1777);
    expect(await reveal({ command: [script] })).toBe('hunter2');
  });

  test('the program that PATH finds', async () => {
    const tools = dirname(folder.write('tools/keyferry-test-pin', SCRIPT, 0o755));
    folder.write('other/keyferry-test-pin', 'not executable', 0o644);
    const env = { PATH: `${join(folder.path, 'other')}:${tools}:${process.env.PATH}` };
    const resolved = () => resolveSecret({ command: ['keyferry-test-pin'] }, { ...PORTS, env });
    expect((await resolved()).reveal()).toBe('hunter2');
    chmodSync(tools, 0o777);
    await expect(resolved()).rejects.toMatchObject(refused);
  });

  test('a link to the program, or a link behind that link', async () => {
    const script = folder.write('tools/pin', SCRIPT, 0o755);
    const shared = dirname(folder.write('shared/else', ''));
    symlinkSync(script, join(shared, 'middle'));
    symlinkSync(join(shared, 'middle'), join(folder.path, 'first'));
    const command = [join(folder.path, 'first')];
    expect(await reveal({ command })).toBe('hunter2');
    chmodSync(shared, 0o777);
    expect(await failure({ command })).toMatchObject({ ...refused, message: expect.stringContaining(shared) });
  });
});

test('a program finds its standard input closed, so that it cannot wait for an answer', async () => {
  expect(await reveal({ command: ['sh', '-c', 'read answer; echo "got:$answer"'] })).toBe('got:');
});

test('a setting that is no reference is a clear error', () => {
  const device = { name: 'classic', adapter: 'x', driver: 'y', values: { pin: { env: 'PIN' }, token: 'plain' } };
  expect(secretSettingOf(device, 'pin')).toEqual({ env: 'PIN' });
  for (const setting of ['password', 'token', 'toString']) {
    expect(() => secretSettingOf(device, setting)).toThrow(
      expect.objectContaining({ code: 'secret-unavailable', device: 'classic' }),
    );
  }
});
