/** Tests the real driver of cloudhsm-cli with programs that behave like it, and with programs that misbehave. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ToolFailure, type ToolOptions, ToolRefusal } from '../../../../../src/adapters/cloudhsm/admin/admin-tool.ts';
import { nativeTool } from '../../../../../src/adapters/cloudhsm/admin/native-tool.ts';
import { quotaWaitMs } from '../../../../../src/device/quota-waits.ts';
import { Secret } from '../../../../../src/primitives/keys/secret.ts';
import { folderOfTest } from '../../../../support/runner/test-folders.ts';

const LOGIN: ToolOptions = { login: { role: 'admin', pin: new Secret('officer1:pass-word-1') } };

/** A program with this body. */
function program(body: string, timeoutMs = 10_000) {
  const folder = folderOfTest();
  const path = join(folder, 'cloudhsm-cli');
  const head = `#!${process.execPath}\nconst answer = (error_code, data) => console.log(JSON.stringify({ error_code, data }));\n`;
  writeFileSync(path, `${head}${body}`, { mode: 0o700 });
  return nativeTool({ device: 'cluster', path, timeoutMs });
}

const failure = async (call: Promise<unknown>): Promise<ToolFailure> => {
  const error = await call.then(
    () => null,
    (reason: unknown) => reason,
  );
  if (error instanceof ToolFailure) return error;
  throw new Error(`no ToolFailure: ${error}`);
};

describe('cloudhsm-cli as a process', () => {
  it('gets its login from the environment, and no other variables of keyferry', async () => {
    process.env.OTHER_DEVICES_PIN = 'secret-of-another';
    onTestFinished(() => {
      delete process.env.OTHER_DEVICES_PIN;
    });
    const tool = program('answer(0, { argv: process.argv.slice(2), env: process.env });');
    const data = (await tool.run(['user', 'list'], LOGIN)) as { argv: string[]; env: Record<string, string> };
    expect(data.argv).toEqual(['user', 'list']);
    expect(data.env).toMatchObject({ CLOUDHSM_ROLE: 'admin', CLOUDHSM_PIN: 'officer1:pass-word-1' });
    expect(JSON.stringify(data.env)).not.toContain('secret-of-another');
    const without = (await tool.run(['user', 'list'], { login: null })) as { env: Record<string, string> };
    expect(without.env).not.toHaveProperty('CLOUDHSM_PIN');
  });

  it('gets a new password at its prompt, twice, and never as an argument', async () => {
    const tool = program(`
      process.stdout.write('Enter password: ');
      let typed = '';
      process.stdin.on('data', (chunk) => { typed += chunk; });
      process.stdin.on('end', () => { process.stdout.write('Confirm password: '); answer(0, { typed, argv: process.argv }); });
    `);
    const options = { ...LOGIN, newPassword: new Secret('new-pass-word') };
    const data = (await tool.run(['user', 'create'], options)) as { typed: string; argv: string[] };
    expect(data.typed).toBe('new-pass-word\nnew-pass-word\n');
    expect(data.argv.join(' ')).not.toContain('new-pass-word');
  });

  it('has no terminal on which it could ask the operator', async () => {
    const tool = program(`
      try { require('node:fs').openSync('/dev/tty', 'r+'); answer(0, 'asked'); }
      catch (error) { answer(1, 'no terminal: ' + error.code); }
    `);
    await expect(tool.run(['user', 'create'], LOGIN)).rejects.toThrow(/^no terminal: ENXIO$/);
  });

  it('reports the message of the tool, without secrets', async () => {
    const tool = program("answer(1, 'Quorum approval is required for this operation'); process.exitCode = 1;");
    await expect(tool.run(['user', 'create'], LOGIN)).rejects.toThrow(
      new ToolRefusal('Quorum approval is required for this operation'),
    );
    const telling = program("answer(1, 'no user with ' + process.env.CLOUDHSM_PIN + ' or pass-word-1');");
    await expect(telling.run([], LOGIN)).rejects.toThrow(new ToolRefusal('no user with [redacted] or [redacted]'));
    const quoted = { login: { role: 'admin', pin: new Secret('admin:pass"word\\\\1') } } as const;
    const structured = program('answer(1, { pin: process.env.CLOUDHSM_PIN });');
    await expect(structured.run([], quoted)).rejects.toThrow(new ToolRefusal('{"pin":"[redacted]"}'));
    const onStderr = program("console.error(JSON.stringify({ error_code: 1, data: 'refused' }));");
    await expect(onStderr.run([], LOGIN)).rejects.toThrow(new ToolRefusal('refused'));
  });

  it.each([
    ['prints nothing', ''],
    ['prints words', "console.log('Segmentation fault');"],
    ['prints half an answer', 'process.stdout.write(\'{"error_code": 0, "da\');'],
    ['prints other JSON', "console.log('{}');"],
    ['prints a code that is no number', 'console.log(\'{"error_code": "0", "data": 1}\');'],
    ['is killed', "process.kill(process.pid, 'SIGKILL');"],
  ])('reports an unknown outcome if the tool %s', async (_, body) => {
    const error = await failure(program(body).run(['user', 'create'], LOGIN));
    expect(error.hasStarted).toBe(true);
  });

  it('hides secrets that appear in a broken answer', async () => {
    const error = await failure(program('console.log(process.env.CLOUDHSM_PIN);').run([], LOGIN));
    expect(error.message).toContain('[redacted]');
    expect(error.message).not.toContain('pass-word-1');
  });

  it('stops a tool that does not answer', async () => {
    const error = await failure(program('setInterval(() => undefined, 1000);', 300).run([], LOGIN));
    expect(error).toMatchObject({ hasStarted: true, message: 'no answer within 0.3 s' });
  });

  it('runs one command at a time, also after a refusal, and the wait does not count for a step', async () => {
    const tool = program(`
      const fs = require('node:fs');
      const [, own, word] = process.argv;
      fs.appendFileSync(own + '.log', '(' + word);
      setTimeout(() => {
        fs.appendFileSync(own + '.log', ')');
        answer(word === 'b' ? 1 : 0, fs.readFileSync(own + '.log', 'utf8'));
      }, 50);
    `);
    const waitedBefore = quotaWaitMs('cluster');
    const results = await Promise.allSettled(['a', 'b', 'c', 'd'].map((word) => tool.run([word], LOGIN)));
    expect(results.at(-1)).toEqual({ status: 'fulfilled', value: '(a)(b)(c)(d)' });
    expect(quotaWaitMs('cluster')).toBeGreaterThan(waitedBefore);
  });

  it('does not start the commands that have waited behind two without an answer', async () => {
    const tool = program('setInterval(() => undefined, 1000);', 100);
    const errors = await Promise.all([1, 2, 3, 4].map(() => failure(tool.run([], LOGIN))));
    const wasSkipped = ({ message, hasStarted }: ToolFailure): boolean =>
      message.includes('not started') && !hasStarted;
    expect(errors.map(wasSkipped)).toEqual([false, false, true, true]);
    expect((await failure(tool.run([], LOGIN))).message).toBe('no answer within 0.1 s');
  });

  it('reports that nothing changed if the tool does not exist', async () => {
    const tool = nativeTool({ device: 'cluster', path: '/nonexistent/cloudhsm-cli', timeoutMs: 1000 });
    expect((await failure(tool.run(['user', 'create'], LOGIN))).hasStarted).toBe(false);
  });
});
