/** Caml Crush keeps one list of results for the searches of all sessions. search-turns.test.ts has a model of it. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { boolAttribute, ulongAttribute } from '../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKO, CKU } from '../../src/adapters/pkcs11/module/constants.ts';
import { loadNativeModule } from '../../src/adapters/pkcs11/native/native-module.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { Computer, MODULES, PIN, type Token } from './modules.ts';
import { look } from './oracle.ts';

/** More than one call of C_FindObjects asks for. */
const MANY = 1010;
const ROUNDS = 10;

const ofClass = (objectClass: number) => ulongAttribute(CKA.CLASS, objectClass);
const labelled = (label: string) => ({ type: CKA.LABEL, value: Buffer.from(label) });

// The tests share one proxy, because its client connects only once in a process.
const computer = new Computer();
afterAll(() => computer.close());
const source = await MODULES['Caml Crush without rules'](computer, 'old');
for (const [name, value] of Object.entries(computer.env)) vi.stubEnv(name, value);
const module = await loadNativeModule({ path: source.module });
afterAll(() => module.C_Finalize());
const [slot = 0n] = await module.C_GetSlotList(true);
const owner = await module.C_OpenSession(slot);
await module.C_Login(owner, CKU.USER, PIN);

const labels = Array.from({ length: MANY }, (_, index) => `key-${index}`);

beforeAll(async () => {
  const flags = [CKA.TOKEN, CKA.SENSITIVE, CKA.EXTRACTABLE, CKA.ENCRYPT].map((type) => boolAttribute(type, true));
  const aes = [ofClass(CKO.SECRET_KEY), ulongAttribute(CKA.KEY_TYPE, CKK.AES), ...flags];
  for (const label of labels)
    await module.C_CreateObject(owner, [...aes, labelled(label), { type: CKA.VALUE, value: randomBytes(32) }]);
  const data = [ofClass(CKO.DATA), labelled('many'), boolAttribute(CKA.TOKEN, false)];
  for (let count = 0; count < MANY; count += 1) await module.C_CreateObject(owner, data);
});

test('searches that are started together through Caml Crush find their own objects', async () => {
  const searches = [
    { template: [ofClass(CKO.DATA)], count: MANY },
    { template: [ofClass(CKO.PUBLIC_KEY)], count: 0 },
    { template: [ofClass(CKO.SECRET_KEY)], limit: 1, count: 1 },
    { template: [labelled('many')], count: MANY },
    { template: [labelled('key-7')], count: 1 },
  ];
  for (let round = 0; round < ROUNDS; round += 1) {
    const found = await Promise.all(
      searches.map(async ({ template, limit }) =>
        module.findObjects(await module.C_OpenSession(slot), template, limit),
      ),
    );
    expect(found.map(({ length }) => length)).toEqual(searches.map(({ count }) => count));
  }
});

test('a killed migration through Caml Crush moves more keys than one search returns, and each of them once', async () => {
  const target = await MODULES.SoftHSM(computer, 'new');
  const write = (name: string, content: object) =>
    writeFileSync(join(computer.dir, name), JSON.stringify(content), { mode: 0o600 });
  const entry = (token: Token) => ({ adapter: 'pkcs11', driver: 'pkcs11', ...token, pin: { env: 'PIN' } });
  write('devices.yaml', { devices: { old: entry(source), new: entry(target) } });
  write('migration.yaml', { keyferry: 1, migration: 'job', from: 'old', to: 'new' });
  const options = { cwd: computer.dir, env: { ...computer.env, PIN } };
  const kill = { signal: 'SIGKILL', kind: 'intent', action: 'unwrap-key', nth: MANY / 2, isStored: true } as const;
  expect(await startCli(['migrate', '--yes'], { ...options, signals: [kill] }).result).toMatchObject({
    signal: 'SIGKILL',
  });
  const { stdout, stderr } = await startCli(['migrate', '--yes'], options).result;
  expect(stdout, stderr).toContain('old can go');
  for (const token of [source, target]) {
    const found = look(computer, token).objects.map(({ label }) => label);
    expect(found.sort()).toEqual(labels.toSorted());
  }
});
