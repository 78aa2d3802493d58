/**
 * Tests errors on the way into KMS, with the command line. If an error can be known in advance, it is reported before
 * anything is created. Otherwise, everything that was created is deleted. The test reads the content of KMS without
 * keyferry.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { KmsFault } from '../../../src/simulators/kms/faults.ts';
import type { CliResult } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { keysOn } from '../../support/engine/engine-fixture.ts';
import { changed, journalOf } from '../../support/engine/engine-harness.ts';
import { type FixtureOptions, writeKmsDevices, writeKmsPlaybook } from '../../support/kms/kms-route-files.ts';
import {
  type KmsFixture,
  type KmsFixtureKeys,
  type KmsRoute,
  newKmsFixture,
  openKmsRoute,
} from '../../support/kms/kms-route-fixture.ts';
import { expectKmsMigrated, keysInKms, type SeenKmsKey } from '../../support/kms/kms-route-oracle.ts';
import { runKmsRoute } from '../../support/kms/kms-route-runs.ts';
import { aKey, aKmsService } from '../../support/kms/kms-service-client.ts';
import { serveBuiltKms } from '../../support/kms/kms-service-served.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';

const CREDENTIALS = {
  AWS_ACCESS_KEY_ID: 'AKIAIOSFODNN7EXAMPLE',
  AWS_SECRET_ACCESS_KEY: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
  AWS_EC2_METADATA_DISABLED: 'true',
};

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

interface Operator {
  readonly fixture: KmsFixture;
  keyferry(...args: string[]): Promise<CliResult>;
  inKms(): Promise<SeenKmsKey[]>;
}

interface FixtureSetting extends FixtureOptions {
  readonly route?: KmsRoute;
  readonly keys?: KmsFixtureKeys;
  readonly edit?: (text: string) => string;
}

async function anOperator({
  route = 'classic-to-kms',
  keys = { aes: 2 },
  edit,
  ...options
}: FixtureSetting = {}): Promise<Operator> {
  const fixture = await newKmsFixture(route, keys);
  writeKmsDevices(fixture, options);
  writeKmsPlaybook(fixture, edit);
  return {
    fixture,
    keyferry: (...args) => runCli([...args, '--home', 'home', '--json'], { cwd: fixture.dir, env: CREDENTIALS }),
    inKms: () => keysInKms(fixture.state('account')),
  };
}

/** Checks what the plan says about each key, and that a run refuses the plan and creates nothing. */
async function expectBlocked(operator: Operator, reason: RegExp, ...inputs: string[]): Promise<void> {
  const before = await operator.inKms();
  const plan = await operator.keyferry('plan', 'playbook.yaml', ...inputs);
  expect(plan.stdout).toMatch(reason);
  const run = await operator.keyferry('run', 'playbook.yaml', '--yes', ...inputs);
  expect([run.code, JSON.parse(run.stderr).error.code]).toEqual([3, 'plan-blocked']);
  expect(await operator.inKms()).toEqual(before);
}

const errorOf = ({ stderr }: CliResult): { code: string; message: string; hint: string } => JSON.parse(stderr).error;

const isOnSource = (fixture: KmsFixture): string[] => keysOn(fixture, fixture.source).map(({ label }) => label);

describe('errors that are known before anything is created', () => {
  it.each(everyNth(3, ['aes-128', 'aes-192', 'des3'] as const))(
    'a key type that KMS does not support: %s',
    async (type) => {
      const operator = await anOperator({
        edit: (text) => changed(text, / && key\.type == "aes" && key\.bits == inputs\.aes_bits/, ''),
      });
      const devices = await openKmsRoute(operator.fixture);
      await devices.of('classic').device.fill?.({ count: 1, type, prefix: 'payments-odd-', nonextractableShare: 0 });
      await devices.close();
      await expectBlocked(
        operator,
        type === 'des3' ? /triple DES has no counterpart/ : new RegExp(`AES-${type.slice(4)}`),
      );
    },
  );

  it('an alias that exists and points to another key', async () => {
    const operator = await anOperator();
    const kms = await aKmsService({ stateDir: operator.fixture.state('account'), clock: Date.now });
    const other = await aKey(kms);
    await kms.call('CreateAlias', { AliasName: 'alias/keyferry/payments-0001', TargetKeyId: other });
    await kms.service.close();
    await expectBlocked(
      operator,
      new RegExp(`alias/keyferry/payments-0001 will not be moved: it points to the key ${other}`),
    );
    expect((await operator.inKms()).map(({ id, aliases }) => [id, aliases])).toEqual([
      [other, ['alias/keyferry/payments-0001']],
    ]);
  });

  it('a key policy that would lock its author out', async () => {
    const policy = {
      Version: '2012-10-17',
      Statement: [{ Effect: 'Allow', Principal: '*', Action: 'kms:Encrypt', Resource: '*' }],
    };
    const edit = (text: string) =>
      changed(text, /^ {6}administrators: .*\n {6}users: .*$/m, `      policy: ${JSON.stringify(policy)}`);
    await expectBlocked(await anOperator({ edit }), /would lock its author out/);
  });

  soakTest('an administrator from another partition than the Region', async () => {
    const arn = 'arn:aws-cn:iam::123456789012:role/Admin';
    const why = /is of the partition aws-cn, and eu-west-1 is in aws/;
    await expectBlocked(await anOperator(), why, '-i', `administrators=${arn}`);
  });

  it.each(everyNth(3, ['ListKeys', 'ListResourceTags', 'DescribeKey']))(
    'a caller who may not %s',
    async (operation) => {
      const faults: readonly KmsFault[] = [{ operation, kind: 'access-denied' }];
      const operator = await anOperator({ faults });
      const run = await operator.keyferry('run', 'playbook.yaml', '--yes');
      expect(run.code).toBe(3);
      const plan = await operator.keyferry('plan', 'playbook.yaml');
      expect(plan.stdout).toMatch(
        new RegExp(`lost reply could be reconciled on account: the caller lacks kms:${operation}`),
      );
      expect(await operator.inKms()).toEqual([]);
    },
  );
});

describe('errors that are known at the first call', () => {
  const endpoint = (url: string, region = 'eu-west-1') => ({ adapter: 'kms', driver: 'aws', region, endpoint: url });

  soakTest('an endpoint of another region', async () => {
    const operator = await anOperator({ account: endpoint('https://kms.us-east-1.amazonaws.com') });
    const plan = await operator.keyferry('plan', 'playbook.yaml');
    expect([plan.code, errorOf(plan).code]).toEqual([2, 'devices-invalid']);
    expect(errorOf(plan).message).toMatch(/endpoint is that of us-east-1, and the region is eu-west-1/);
  });

  it('a service from another region', async () => {
    const operator = await anOperator();
    const served = await serveBuiltKms(['--region', 'us-east-1', '--signatures', 'format'], {
      cwd: operator.fixture.dir,
    });
    closing.push(() => served.stop('SIGTERM'));
    writeKmsDevices(operator.fixture, { account: endpoint(served.facts.url ?? '') });
    const plan = await operator.keyferry('plan', 'playbook.yaml');
    expect(plan.code).not.toBe(0);
    expect(errorOf(plan).message).toMatch(/region/);
  });

  it.each(everyNth(3, [200, 404, 503]))('an endpoint that answers a web page with %i', async (status) => {
    const server = createServer((request, response) => {
      request.resume();
      response.writeHead(status, { 'content-type': 'text/html' }).end('<html><h1>Welcome to the intranet</h1></html>');
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    closing.push(() => server.close());
    const { port } = server.address() as AddressInfo;
    const operator = await anOperator({ account: endpoint(`http://127.0.0.1:${port}`) });
    const plan = await operator.keyferry('plan', 'playbook.yaml');
    expect([plan.code, errorOf(plan).code]).toEqual([7, 'device-unreachable']);
    expect(errorOf(plan).message).toMatch(new RegExp(`at 127\\.0\\.0\\.1:${port}: the server is not AWS KMS`));
    expect(plan.stderr).not.toContain('intranet');
  });
});

describe('errors that only the run shows', () => {
  it('a caller who may not create keys: the run names the problem and creates nothing', async () => {
    const operator = await anOperator({ faults: [{ operation: 'CreateKey', kind: 'access-denied' }] });
    const run = await operator.keyferry('run', 'playbook.yaml', '--yes');
    expect(run.code).not.toBe(0);
    expect(errorOf(run)).toMatchObject({ code: 'permission-missing', hint: expect.stringContaining('kms:CreateKey') });
    expect(await operator.inKms()).toEqual([]);
  });

  it('a caller who may not import: the run deletes the empty KMS keys and the wrapping keys', async () => {
    const operator = await anOperator({ faults: [{ operation: 'ImportKeyMaterial', kind: 'access-denied' }] });
    const run = await operator.keyferry('run', 'playbook.yaml', '--yes');
    expect(run.code).toBe(1);
    expect(run.stdout + run.stderr).toMatch(/kms:ImportKeyMaterial/);
    const left = await operator.inKms();
    expect(left.length).toBeGreaterThan(0);
    expect(left.filter(({ state, aliases }) => state !== 'PendingDeletion' || aliases.length > 0)).toEqual([]);
    expect(isOnSource(operator.fixture).filter((label) => label === 'kms-import')).toEqual([]);
  });

  it('the token of another key: keyferry does not send it, and deletes everything that it created', async () => {
    const edit = (text: string): string => {
      const other =
        'prepare:\n  - id: other\n    do: account.create-key\n    with: { spec: SYMMETRIC_DEFAULT, label: other }\n\n';
      const end = '\nfinally:\n  - do: account.schedule-deletion\n    with: { key: "${{ steps.other.key }}" }\n';
      const mixed = changed(
        text,
        'with: { key: "${{ steps.kms_key.key }}", like: "${{ key }}", mechanism: rsa-oaep-sha1',
        'with: { key: "${{ steps.other.key }}", like: "${{ key }}", mechanism: rsa-oaep-sha1',
      );
      return changed(
        changed(mixed, /^each:$/m, `${other}each:`),
        /^policy:$/m,
        `${end.replaceAll('$', '$$$$')}\npolicy:`,
      );
    };
    const operator = await anOperator({ edit });
    const run = await operator.keyferry('run', 'playbook.yaml', '--yes');
    expect(run.code).toBe(1);
    expect(run.stderr).toMatch(/the import parameters are for the key/);
    const left = await operator.inKms();
    expect(left.filter(({ state }) => state === 'Enabled')).toEqual([]);
    expect(isOnSource(operator.fixture).filter((label) => label === 'kms-import')).toEqual([]);
  });

  // CI has this protection in workflows/renewal.long.test.ts.
  soakTest('a day that passes during the import: the run asks again for whatever has expired', async () => {
    let refused = 0;
    let hasDayPassed = true;
    // The day passes at each request in turn, until a run ends before it.
    for (let nth = 1; hasDayPassed; nth += 2) {
      const fixture = await newKmsFixture('classic-to-kms', { aes: 1 });
      const before = keysOn(fixture, fixture.source);
      // KMS looks at its clock twice for each request.
      let looks = 0;
      const clock = (): number => Date.now() + (++looks >= nth ? 25 * 3_600_000 : 0);
      const result = await runKmsRoute(fixture, { account: { service: { clock } } });
      await expectKmsMigrated(fixture, before, result);
      const { entries } = await journalOf(fixture, result.run);
      refused += entries.filter(
        ({ entry }) => entry.kind === 'outcome' && entry.error?.code === 'import-parameters-expired',
      ).length;
      hasDayPassed = looks >= nth;
      fixture.remove();
    }
    // The import, the random bytes and the proof each have a token.
    expect(refused).toBeGreaterThanOrEqual(2);
  });
});
