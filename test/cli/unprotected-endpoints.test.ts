/** A device on another host is not reached without TLS. The address 127.0.0.2 stands for that host. */
import { expect, test } from 'vitest';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

const URL = 'http://127.0.0.2:9';
const ENV = { SECRET: 'password', AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy' };

test.each([
  `adapter: yubihsm, driver: connector, url: "${URL}", password: { env: SECRET }`,
  `adapter: vault, driver: https, address: "${URL}", token: { env: SECRET }`,
  `adapter: kms, driver: aws, region: eu-west-1, endpoint: "${URL}"`,
])('%s is refused', async (entry) => {
  const fixture = new MigrationFixture(`  source: { ${entry} }\n`, { ...ENV, AWS_EC2_METADATA_DISABLED: 'true' });
  const error = { code: 'devices-invalid', hint: expect.stringContaining('https://') };
  expect(await fixture.json(2, 'keys', 'source')).toMatchObject({ error });
});
