/**
 * This test has a file of its own, because a process can load SoftHSM with only one folder of tokens. In CI,
 * cli/certificate-owners.long.test.ts has certificates of other keys.
 */
import { rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { aPair, write } from '../../support/modules/object-kinds.ts';
import { PlainModule } from '../../support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { SOURCE_PIN, softHsmMigration } from '../../support/modules/softhsm-migration.ts';

const token = (name: string, label: string) =>
  `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${label}, pin: { env: ${name.toUpperCase()}_PIN } }\n`;

test('a moved pair is retired although its certificate is for another key', async () => {
  const { dir, env } = softHsmMigration();
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const fixture = new MigrationFixture(token('source', 'old-hsm') + token('target', 'new-hsm'), env);
  const module = PlainModule.load(SOFTHSM_MODULE);
  const { certificates } = aPair('other', 'P-256', { certificates: 1 });
  write(module, module.open('old-hsm', SOURCE_PIN), { ...aPair('www', 'P-256'), certificates });
  module.finalize();
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  await fixture.migrate(0);
  expect((await fixture.retire(0, 1)).stages).toMatchObject([{ summary: { skip: 0 } }]);
});
