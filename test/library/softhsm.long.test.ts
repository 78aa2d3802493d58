/**
 * Tests the library with a real module, which runs in a process of its own, and with PINs that only the session has.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import { aPair, aSecret, write } from '../support/modules/object-kinds.ts';
import { KEY, PlainModule } from '../support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { SOURCE_PIN, softHsmMigration } from '../support/modules/softhsm-migration.ts';

const { dir, env } = softHsmMigration();
const KINDS = [
  aSecret('aes', KEY.AES, 32),
  aSecret('odd', KEY.GENERIC_SECRET, 100),
  aPair('rsa', 'rsa-2048', { certificates: 1 }),
  aPair('ec', 'P-256'),
];
const token = (label: string, pin: string) =>
  `{ adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${label}, pin: { env: ${pin} } }`;
afterAll(() => rmSync(dir, { recursive: true, force: true }));

test('a session moves secrets and pairs between two SoftHSM tokens with to-hsm, and rolls them back', async () => {
  const module = PlainModule.load(SOFTHSM_MODULE);
  const old = module.open('old-hsm', SOURCE_PIN);
  for (const kind of KINDS) write(module, old, kind);
  writeFileSync(
    join(dir, 'devices.yaml'),
    `devices:\n  source: ${token('old-hsm', 'SOURCE_PIN')}\n  target: ${token('new-hsm', 'TARGET_PIN')}\n`,
  );
  const session = await openSession({ devices: join(dir, 'devices.yaml'), home: join(dir, '.keyferry'), env });
  const { run, ...result } = await session.run('to-hsm');
  expect(result).toMatchObject({ state: 'done', summary: { migrated: KINDS.length, failed: 0 } });
  expect((await session.check('source', ['target'])).canGo).toBe(true);
  await session.rollback(run);
  expect((await session.check('source', ['target'])).canGo).toBe(false);
});
