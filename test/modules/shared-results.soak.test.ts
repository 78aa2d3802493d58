/** Caml Crush keeps one list of results for the searches of all sessions. search-turns.test.ts has a model of it. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { boolAttribute, ulongAttribute } from '../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKO, CKU } from '../../src/adapters/pkcs11/module/constants.ts';
import { loadNativeModule } from '../../src/adapters/pkcs11/native/native-module.ts';
import { Computer, MODULES, PIN } from './modules.ts';
import { fill } from './oracle.ts';

/** More than one call of C_FindObjects asks for. */
const DATA_OBJECTS = 1010;
const ROUNDS = 10;

const ofClass = (objectClass: number) => ulongAttribute(CKA.CLASS, objectClass);
const labelled = (label: string) => ({ type: CKA.LABEL, value: Buffer.from(label) });

test('searches that are started together through Caml Crush find their own objects', async () => {
  const computer = new Computer();
  onTestFinished(() => computer.close());
  const token = await MODULES['Caml Crush without rules'](computer, 'old');
  fill(computer, token);
  for (const [name, value] of Object.entries(computer.env)) vi.stubEnv(name, value);
  const module = await loadNativeModule({ path: token.module });
  onTestFinished(() => module.C_Finalize());
  const [slot = 0n] = await module.C_GetSlotList(true);
  const owner = await module.C_OpenSession(slot);
  await module.C_Login(owner, CKU.USER, PIN);
  const data = [ofClass(CKO.DATA), labelled('many'), boolAttribute(CKA.TOKEN, false)];
  for (let count = 0; count < DATA_OBJECTS; count += 1) await module.C_CreateObject(owner, data);

  const searches = [
    { template: [ofClass(CKO.DATA)], count: DATA_OBJECTS },
    { template: [ofClass(CKO.PUBLIC_KEY)], count: 2 },
    { template: [ofClass(CKO.SECRET_KEY)], limit: 1, count: 1 },
    { template: [labelled('many')], count: DATA_OBJECTS },
    { template: [labelled('hmac')], count: 1 },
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
