import { spawn } from 'node:child_process';
import { chmodSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { CKA, CKF, CKR, CKU } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { GENERIC_PERSONALITY } from '../../../../src/simulators/pkcs11/personality.ts';
import { StateFile } from '../../../../src/simulators/state-file.ts';
import { aModule, type ModuleUnderTest, makeAes, makeRsa, shown } from '../../../support/pkcs11/cryptoki-module.ts';
import { refusalOf, template } from '../../../support/pkcs11/cryptoki-templates.ts';
import { supportProgram } from '../../../support/runner/support-program.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const aDir = () => join(temporaryFolder(), 'state');
const labels = (under: ModuleUnderTest): string[] =>
  under.module
    .findObjects(under.session, [])
    .map((key) => Buffer.from(shown(under, key, CKA.LABEL) ?? []).toString())
    .sort();

const codeOf = (act: () => unknown): string => {
  try {
    act();
  } catch (error) {
    if (error instanceof KeyferryError) return error.code;
    throw error;
  }
  return 'none';
};

describe('the state folder', () => {
  it('is readable only by its owner, and has a README', async () => {
    const dir = aDir();
    await makeAes(aModule({ stateDir: dir }));
    expect(statSync(dir).mode & 0o777).toBe(0o700);
    for (const name of readdirSync(dir)) expect(statSync(join(dir, name)).mode & 0o777).toBe(0o600);
    expect(readFileSync(join(dir, 'README'), 'utf8')).toContain('CLEAR TEXT');
  });

  it('is refused if others can write to it', () => {
    const dir = aDir();
    aModule({ stateDir: dir });
    chmodSync(dir, 0o770);
    expect(codeOf(() => aModule({ stateDir: dir }))).toBe('state-unsafe');
  });

  it('stores a key pair in one change, so a killed process leaves no single half', async () => {
    const under = aModule({ stateDir: aDir() });
    const change = vi.spyOn(StateFile.prototype, 'change');
    await makeRsa(under, { TOKEN: true }, { TOKEN: true });
    expect(change).toHaveBeenCalledTimes(1);
    change.mockRestore();
    expect(labels(under)).toHaveLength(2);
  });

  it('keeps token objects and their changes, and no session objects', async () => {
    const dir = aDir();
    const first = aModule({ stateDir: dir });
    const kept = await makeAes(first, { LABEL: 'kept', EXTRACTABLE: true });
    const gone = await makeAes(first, { LABEL: 'gone' });
    await makeAes(first, { LABEL: 'session', TOKEN: false });
    first.module.C_SetAttributeValue(first.session, kept, template({ LABEL: 'renamed', EXTRACTABLE: false }));
    first.module.C_DestroyObject(first.session, gone);
    const value = shown(first, kept, CKA.CHECK_VALUE);
    await first.module.close();
    const second = aModule({ stateDir: dir });
    const [found] = second.module.findObjects(second.session, template({ LABEL: 'renamed', EXTRACTABLE: false }));
    expect(labels(second)).toEqual(['renamed']);
    expect(shown(second, found ?? 0n, CKA.CHECK_VALUE)).toEqual(value);
  });

  it('counts wrong PINs across processes', () => {
    const dir = aDir();
    const first = aModule({ stateDir: dir, login: false });
    expect(refusalOf(() => first.module.C_Login(first.session, CKU.USER, 'wrong'))).toBe(CKR.PIN_INCORRECT);
    const second = aModule({ stateDir: dir, login: false });
    expect(second.module.C_GetTokenInfo(0n).flags & CKF.USER_PIN_COUNT_LOW).not.toBe(0);
    second.module.C_Login(second.session, CKU.USER, '1234');
    expect(first.module.C_GetTokenInfo(0n).flags & CKF.USER_PIN_COUNT_LOW).toBe(0);
  });

  it('counts a wrong PIN once, however often the state is read', async () => {
    const tokens = GENERIC_PERSONALITY.tokens.map((token) => ({ ...token, maxFailedLogins: 4 }));
    const stateDir = aDir();
    const one = aModule({ stateDir, personality: { tokens }, login: false });
    const two = aModule({ stateDir, personality: { tokens }, login: false });
    for (const { module, session } of [one, two, one]) {
      await makeAes({ module, session }, { PRIVATE: false });
      expect(refusalOf(() => module.C_Login(session, CKU.USER, 'wrong'))).toBe(CKR.PIN_INCORRECT);
    }
    for (const { module } of [one, two]) {
      const { flags } = module.C_GetTokenInfo(0n);
      expect(flags & CKF.USER_PIN_FINAL_TRY).not.toBe(0);
      expect(flags & CKF.USER_PIN_LOCKED).toBe(0);
    }
    expect(refusalOf(() => two.module.C_Login(two.session, CKU.USER, 'wrong'))).toBe(CKR.PIN_INCORRECT);
    expect(refusalOf(() => one.module.C_Login(one.session, CKU.USER, '1234'))).toBe(CKR.PIN_LOCKED);
  });

  it('gives other handles to the next process', async () => {
    const dir = aDir();
    const first = aModule({ stateDir: dir });
    const handles: bigint[] = [];
    for (let i = 0; i < 8; i += 1) handles.push(await makeAes(first, { LABEL: `k${i}` }));
    // By chance, one process in seventy has handles that ascend.
    const later = Array.from({ length: 10 }, () => {
      const next = aModule({ stateDir: dir });
      return handles.map((_, i) => next.module.findObjects(next.session, template({ LABEL: `k${i}` }))[0] ?? 0n);
    });
    for (const again of later) expect(again).not.toEqual(handles);
    const isAscending = (values: readonly bigint[]) =>
      values.every((value, i) => i === 0 || value > (values[i - 1] ?? 0n));
    expect(later.every(isAscending)).toBe(false);
    expect(new Set(handles).size).toBe(8);
  });
});

describe('several processes at once', () => {
  it('see the objects that the others create, change and delete', async () => {
    const dir = aDir();
    const one = aModule({ stateDir: dir });
    const two = aModule({ stateDir: dir });
    const key = await makeAes(one, { LABEL: 'a' });
    await makeAes(two, { LABEL: 'b' });
    expect(labels(one)).toEqual(['a', 'b']);
    expect(labels(two)).toEqual(['a', 'b']);
    one.module.C_SetAttributeValue(one.session, key, template({ LABEL: 'c' }));
    expect(labels(two)).toEqual(['b', 'c']);
    const [theirs] = two.module.findObjects(two.session, template({ LABEL: 'c' }));
    two.module.C_DestroyObject(two.session, theirs ?? 0n);
    expect(labels(one)).toEqual(['b']);
    expect(refusalOf(() => one.module.C_DestroyObject(one.session, key))).toBe(CKR.OBJECT_HANDLE_INVALID);
  });

  it('lose nothing if one of them is killed while it writes', async () => {
    const dir = aDir();
    const here = aModule({ stateDir: dir });
    const writer = spawn(process.execPath, ['--input-type=module', '-e', WRITER], {
      env: { ...process.env, STATE_DIR: dir },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const reported = await new Promise<string>((resolve) => {
      let text = '';
      writer.stdout.on('data', (chunk: Buffer) => {
        text += chunk.toString();
        if (text.split('\n').length > 40) writer.kill('SIGKILL');
      });
      writer.once('close', () => resolve(text));
    });
    await makeAes(here, { LABEL: 'mine' });
    const made = reported.slice(0, reported.lastIndexOf('\n')).split('\n');
    const all = new Set(labels(aModule({ stateDir: dir })));
    expect(made.length).toBeGreaterThanOrEqual(40);
    expect(made.filter((label) => !all.has(label))).toEqual([]);
    expect(all.has('mine')).toBe(true);
  });
});

const WRITER = `
const { aModule, makeAes } = await import(${JSON.stringify(supportProgram('pkcs11/cryptoki-module'))});
const { writeSync } = await import('node:fs');
const under = aModule({ stateDir: process.env.STATE_DIR });
for (let i = 0; ; i += 1) { await makeAes(under, { LABEL: 'w' + i }); writeSync(1, 'w' + i + '\\n'); }
`;
