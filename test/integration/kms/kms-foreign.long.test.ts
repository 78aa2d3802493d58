/**
 * Tests the aws driver and the playbooks that end in KMS with a service that follows the documented API but is not
 * keyferry's simulator.
 */
import { createServer, type ServerResponse } from 'node:http';
import { type AddressInfo, createServer as createTcpServer, type Server } from 'node:net';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type ForeignCli, foreignFixture } from '../../support/kms/kms-foreign-fixture.ts';
import { newForeignKey } from '../../support/kms/kms-foreign-keys.ts';
import { expectMoved, runPlaybook as run } from '../../support/kms/kms-foreign-run.ts';
import type { ForeignWays } from '../../support/kms/kms-foreign-ways.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';

beforeEach(() => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'AKIDTEST');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'test');
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
});

const statesOf = ({ kms }: ForeignCli): string[] =>
  [...kms.keys.values()].filter(({ manager }) => manager === 'CUSTOMER').map(({ state }) => state);

const STRONG = { strength: 'strong', result: 'same' };

const COMMON: readonly (readonly [string, Partial<ForeignWays>])[] = [
  ['documented HTTP statuses, and error names with a namespace', { statuses: 'published', errorName: 'namespaced' }],
  [
    'error names only in a header, no error text, and no predefined aliases',
    { errorName: 'header-only', errorText: 'none', hasPredefinedAliases: false },
  ],
  [
    'error texts in "Message", and documented HTTP statuses',
    { errorText: 'Message', statuses: 'published', hasPredefinedAliases: false },
  ],
  [
    'no material ids, a required expiration model, and no fractions of seconds',
    { hasMaterialIds: false, wantsExpirationModel: true, refusesFractions: true },
  ],
  ['import tokens of which only the newest works, and only once', { tokens: 'newest-once' }],
  ['pages with one entry, and tags from other people', { pageSize: 1, tagsByOthers: true }],
  [
    'no algorithms in descriptions, unknown members, fractions of seconds',
    { saysAlgorithms: false, unknownMembers: true, fractionsOfSeconds: true },
  ],
  ['new keys that take no material at first', { earlyRefusals: 3 }],
  [
    'delayed reads, slow answers, and a new connection for each answer',
    { lag: 3, delayMs: 3, closesConnections: true },
  ],
];

describe('keyferry moves and verifies every type of key, and finds each again, with a service that has', () => {
  it.each(everyNth(4, COMMON))('%s', async (_name, ways) => {
    const keys = [newForeignKey({ description: 'theirs', state: 'Enabled', origin: 'AWS_KMS' }), newForeignKey({})];
    const fixture = await foreignFixture({ ways, keys, source: 'cluster', aes: 1, hmac: 1, pairs: ['rsa', 'P-384'] });
    const labels = ['payments-0001', 'payments-mac-1', 'payments-rsa', 'payments-P-384'];
    expect(await run(fixture)).toMatchObject({ code: 0, json: { state: 'done', leftovers: [] } });
    expectMoved(fixture, labels);
    const items = await fixture.items();
    for (const label of labels) expect(items[label]).toMatchObject({ state: 'migrated', verification: STRONG });
    expect(items['payments-0001']?.verification?.method).toBe('same-material re-import');
    const again = await run(fixture);
    expect(again).toMatchObject({ code: 0, json: { summary: { migrated: 0, skipped: 4 } } });
    expectMoved(fixture, labels);
  });
});

it('the check of a key does not change its expiry date', async () => {
  const fixture = await foreignFixture({ ways: { refusesFractions: true, fractionsOfSeconds: true, lag: 2 } });
  const edit = (text: string) => text.replace('default: keep', 'default: 90d');
  expect(await run(fixture, edit)).toMatchObject({ code: 0 });
  expectMoved(fixture, ['payments-0001', 'payments-0002']);
  for (const { description, validTo } of fixture.kms.keys.values()) {
    if (description !== '') expect(Number.isInteger(validTo) && (validTo ?? 0) > Date.now() / 1000).toBe(true);
  }
});

it.each(['CreateKey', 'ImportKeyMaterial', 'CreateAlias', 'GetParametersForImport'])(
  'keyferry creates no second key if the answer to %s is lost',
  async (operation) => {
    const fixture = await foreignFixture({ ways: { lag: 1, statuses: 'published', errorText: 'none' } });
    fixture.kms.loseAnswer(operation, 1);
    fixture.kms.loseAnswer(operation, 2);
    expect(await run(fixture)).toMatchObject({ code: 0, json: { leftovers: [] } });
    expectMoved(fixture, ['payments-0001', 'payments-0002']);
  },
);

describe('a service that accepts any key material', () => {
  it('fails the control check, and the key with the random bytes is deleted', async () => {
    const fixture = await foreignFixture({ ways: { comparesMaterial: false } });
    const ended = await run(fixture);
    expect(ended).toMatchObject({ code: 5, json: { summary: { migrated: 0 } } });
    expect(ended.stderr).toContain('TOOK RANDOM BYTES');
    const { 'payments-0001': item } = await fixture.items();
    expect(item).toMatchObject({ state: 'failed', verification: null, error: { code: 'verification-failed' } });
    const [key] = [...fixture.kms.keys.values()].filter(({ description }) => description === 'payments-0001');
    expect(key).toMatchObject({ state: 'PendingDeletion', material: null });
    expect([...fixture.kms.aliases.keys()]).toEqual(['alias/aws/s3']);
  });

  it('is not noticed without the control check, so the keys count as not compared', async () => {
    const fixture = await foreignFixture({ ways: { comparesMaterial: false } });
    const edit = (text: string) =>
      text
        .replace(/ {2}- id: control\n {4}do: account\.refuse-other-material\n.*\n.*\n/, '')
        .replace(/ {6}control: .*\n/, '');
    expect(await run(fixture, edit)).toMatchObject({ code: 0 });
    for (const { verification } of Object.values(await fixture.items())) {
      expect(verification).toMatchObject({ strength: 'none', result: 'not-compared' });
    }
  });

  it('is not noticed by a functional check, so the keys count as not compared', async () => {
    const fixture = await foreignFixture({ ways: { comparesMaterial: false } });
    expect(await run(fixture, (text) => text.replace('default: re-import', 'default: functional'))).toMatchObject({
      code: 0,
    });
    for (const { verification } of Object.values(await fixture.items())) {
      expect(verification).toMatchObject({ method: 'functional', strength: 'none', result: 'not-compared' });
    }
  });
});

describe('a service that lacks an operation or a key', () => {
  it.each(
    everyNth(3, [
      ['ListResourceTags', { unknownOperations: ['ListResourceTags'] }],
      ['ListResourceTags', { unsupportedOperations: ['ListResourceTags'] }],
      ['ListAliases', { unknownOperations: ['ListAliases'] }],
      ['ListAliases', { unsupportedOperations: ['ListAliases'] }],
      ['ListKeys', { unsupportedOperations: ['ListKeys'] }],
    ]),
  )('blocks the plan, which names the operation: %s', async (operation, ways) => {
    const fixture = await foreignFixture({ ways });
    const planned = await fixture.keyferry('plan', fixture.playbook(), '--json');
    expect(planned.code).toBe(3);
    expect(planned.stdout).toContain(`the endpoint does not do ${operation}`);
    expect(fixture.kms.asked.get('CreateKey')).toBeUndefined();
  });

  /** The answers of different services to an operation that they do not have. */
  const LACKING: readonly (readonly [string, ForeignWays['unknownAnswer']])[] = [
    ['by name', null],
    ['with 501 and a name of all failures', [501, '{"__type":"InternalFailure","message":"not implemented"}']],
    ['with another name', [400, '{"__type":"NotImplemented"}']],
    ['with a web page', [404, '<html>Not Found</html>']],
    ['with an internal error', [500, '<html>Internal Server Error</html>']],
    ['with nothing', [404, '']],
  ];

  it.each(everyNth(2, LACKING))('blocks the plan if it cannot import keys: %s', async (_name, unknownAnswer) => {
    for (const operation of ['GetParametersForImport', 'ImportKeyMaterial', 'ListAliases']) {
      const fixture = await foreignFixture({ aes: 1, ways: { unknownOperations: [operation], unknownAnswer } });
      const planned = await fixture.keyferry('plan', fixture.playbook(), '--json');
      expect(planned.code, planned.stderr).toBe(3);
      expect(planned.stdout).toContain(`the endpoint does not do ${operation}`);
    }
  });

  it.each(everyNth(2, LACKING))(
    'fails the run, which names the missing operation and deletes the key: %s',
    async (_name, unknownAnswer) => {
      const fixture = await foreignFixture({ aes: 1, ways: { unknownOperations: ['Encrypt'], unknownAnswer } });
      const ended = await run(fixture);
      expect(ended).toMatchObject({ code: 1, json: { summary: { failed: 1 }, leftovers: [] } });
      const { 'payments-0001': item } = await fixture.items();
      expect(item?.error).toMatchObject({
        code: 'capability-missing',
        message: expect.stringContaining('kms:Encrypt'),
      });
      expect(statesOf(fixture)).toEqual(['PendingDeletion']);
    },
  );

  it('pauses the run with a hint about proxies, and cancel deletes the unfinished key', async () => {
    const page = [502, '<html>Bad Gateway</html>'] as const;
    const fixture = await foreignFixture({ ways: { unknownOperations: ['CreateAlias'], unknownAnswer: page } });
    const paused = await run(fixture);
    expect(paused).toMatchObject({ code: 7, json: { state: 'paused', summary: { migrated: 0 } } });
    expect(paused.stderr).toMatch(/not in the format of AWS KMS, and may come from a proxy \(HTTP 502\)/);
    expect(paused.stderr).toMatch(/AWS KMS may have done it/);
    expect(statesOf(fixture)).toEqual(['Enabled']);
    const { run: id } = paused.json as { run: string };
    const cancelled = await fixture.keyferry('cancel', id, '--yes', '--json');
    expect(cancelled).toMatchObject({ code: 0, json: { state: 'cancelled', leftovers: [], summary: { pending: 2 } } });
    expect(statesOf(fixture)).toEqual(['PendingDeletion']);
  });

  it.each(
    everyNth(2, [
      ['GenerateMac', 'payments-mac-1'],
      ['GetPublicKey', 'payments-P-384'],
    ]),
  )('blocks the keys that cannot be compared: %s', async (operation, label) => {
    const fixture = await foreignFixture({
      ways: { unsupportedOperations: [operation] },
      source: 'cluster',
      aes: 1,
      hmac: 1,
      pairs: ['P-384'],
    });
    const planned = await fixture.keyferry('plan', fixture.playbook(), '--json');
    expect(planned.code).toBe(3);
    const { items } = planned.json as { items: { label: string; action: string }[] };
    expect(items.filter(({ action }) => action === 'block').map((item) => item.label)).toEqual([label]);
  });

  it.each([
    ['tags', { keepsTags: false }, /does not show its tags/],
    ['the origin', { keepsOrigin: false }, /has Origin AWS_KMS, not EXTERNAL/],
    ['the wrapping', { unsupportedAlgorithms: ['RSAES_OAEP_SHA_1'] }, /RSAES_OAEP_SHA_1.*not support/],
    ['the trial encryption', { unknownOperations: ['Encrypt'] }, /does not know.*Encrypt/],
  ] as const)('stops the run at the first key, which is deleted: %s', async (_name, ways, words) => {
    const fixture = await foreignFixture({ ways });
    const ended = await run(fixture);
    expect(ended).toMatchObject({ code: 1, json: { summary: { migrated: 0, failed: 1 } } });
    expect(ended.stderr).toMatch(words);
    expect(statesOf(fixture)).toEqual(['PendingDeletion']);
  });

  it('does not stop the run if the caller may not read other keys, and the plan reports those', async () => {
    const closed = newForeignKey({ description: 'of another team' });
    const fixture = await foreignFixture({ keys: [closed], ways: { deniedKeys: new Set([closed.id]) } });
    const planned = await fixture.keyferry('plan', fixture.playbook());
    expect(planned.stdout).toMatch(/1 keys? of account/);
    expect(await run(fixture)).toMatchObject({ code: 0 });
    expectMoved(fixture, ['payments-0001', 'payments-0002']);
    const listed = await fixture.keyferry('keys', 'account', '--json');
    expect((listed.json as { keys: unknown[] }).keys).toHaveLength(2);
  });
});

soakTest('a plan reads a large account once, and a run adds only reads for its keys and lost answers', async () => {
  const [theirs, ours, moving] = [150, 150, 12];
  const old = { created: 1_600_000_000 };
  const keys = [
    ...Array.from({ length: theirs }, () => newForeignKey({ ...old, state: 'Enabled', origin: 'AWS_KMS' })),
    ...Array.from({ length: ours }, () => newForeignKey({ ...old, tags: [{ TagKey: 'team', TagValue: 'x' }] })),
  ];
  const fixture = await foreignFixture({ keys, aes: moving, ways: { pageSize: 100 } });
  const asked = (operation: string): number => fixture.kms.asked.get(operation) ?? 0;
  expect(await fixture.keyferry('plan', fixture.playbook(), '--json')).toMatchObject({ code: 0 });
  const pages = 4;
  expect(asked('ListKeys')).toBeLessThanOrEqual(pages + 1);
  expect(asked('DescribeKey')).toBeLessThanOrEqual(theirs + ours + moving + 5);
  expect(asked('ListResourceTags')).toBeLessThanOrEqual(ours + 5);

  fixture.kms.asked.clear();
  expect(await run(fixture)).toMatchObject({ code: 0, json: { summary: { migrated: moving } } });
  const lists = asked('ListKeys');
  const [described, tags] = [asked('DescribeKey'), asked('ListResourceTags')];
  // One read is for the plan, another for the run. If other runs begin or end on this computer, which other tests do,
  // keyferry lists the keys up to two more times.
  expect(lists).toBeLessThanOrEqual(4 * (pages + 1));
  expect(tags).toBeLessThanOrEqual(2 * ours + 10);
  expect(described).toBeLessThanOrEqual(2 * (theirs + ours) + 20 * moving);
});

soakTest('after a lost answer, keyferry searches only the new keys if it already knows the others', async () => {
  const known = Array.from({ length: 200 }, () => newForeignKey({ created: 1_600_000_000 }));
  const fixture = await foreignFixture({ keys: known, aes: 6 });
  fixture.kms.loseAnswer('CreateKey', 3);
  fixture.kms.loseAnswer('CreateKey', 5);
  expect(await run(fixture)).toMatchObject({ code: 0, json: { summary: { migrated: 6 } } });
  expect(fixture.kms.asked.get('ListResourceTags')).toBeLessThanOrEqual(2 * known.length + 30);
});

/** A server at an endpoint that is not KMS. It is closed at the end of the test. */
async function listening(server: Server): Promise<string> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const web = (answer: (response: ServerResponse) => void): Server =>
  createServer((_request, response) => answer(response.setHeader('connection', 'close')));

describe('before anything else, keyferry reports an endpoint with', () => {
  const ENDPOINTS: readonly (readonly [string, () => Server, string, string, RegExp])[] = [
    ['a web page', () => web((r) => r.end('<html>Welcome</html>')), 'http', 'device-unreachable', /not AWS KMS/],
    ['any JSON', () => web((r) => r.end('{}')), 'http', 'device-unreachable', /not AWS KMS/],
    [
      'a gateway',
      () => web((r) => r.writeHead(404).end('{"message":"Not Found"}')),
      'http',
      'device-unreachable',
      /not AWS KMS \(HTTP 404\)/,
    ],
    [
      'a redirection',
      () => web((r) => r.writeHead(302, { location: '/login' }).end()),
      'http',
      'device-unreachable',
      /not AWS KMS \(HTTP 302\)/,
    ],
    ['no TLS', () => web((r) => r.end()), 'https', 'device-unreachable', /does not use TLS/],
    [
      'another protocol',
      () => createTcpServer((s) => s.end('SSH-2.0-OpenSSH_9.2\r\n')),
      'http',
      'device-unreachable',
      /not AWS KMS/,
    ],
    [
      'silence',
      () => createTcpServer((s) => s.on('error', () => undefined)),
      'http',
      'device-busy',
      /ended without an answer/,
    ],
  ];

  it.each(everyNth(3, ENDPOINTS))('%s', async (name, server, scheme, code, words) => {
    const fixture = await foreignFixture({ aes: 1 });
    const host = await listening(server());
    fixture.devices(`endpoint: "${scheme}://${host}", timeout: ${name === 'silence' ? '300ms' : '10m'}`);
    const said = await fixture.keyferry('plan', fixture.playbook(), '--json');
    const { error } = JSON.parse(said.stderr) as { error: { code: string; message: string; hint: string } };
    expect(said.code).toBe(7);
    expect(error).toMatchObject({ code, device: 'account', outcome: 'not-applied' });
    expect(error.message).toMatch(words);
    expect(error.message).toContain(host);
    expect(error.hint).not.toBe('');
  });

  it('no credentials', async () => {
    const fixture = await foreignFixture({ aes: 1 });
    vi.stubEnv('AWS_ACCESS_KEY_ID', '');
    vi.stubEnv('AWS_CONFIG_FILE', '/nowhere/config');
    vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', '/nowhere/credentials');
    const said = await fixture.keyferry('plan', fixture.playbook());
    expect(said.code).toBe(7);
    expect(said.stderr).toContain('credentials-refused');
    expect(said.stderr).toContain('the AWS SDK found no credentials');
    expect(fixture.kms.asked.size).toBe(0);
  });

  it.each([
    ['by its aliases', true],
    ['by its answer about an unknown key', false],
  ])('another region, which it recognises %s', async (_name, hasPredefinedAliases) => {
    const fixture = await foreignFixture({ aes: 1, ways: { region: 'us-east-1', hasPredefinedAliases } });
    const said = await fixture.keyferry('plan', fixture.playbook());
    expect(said.code).toBe(2);
    expect(said.stderr).toMatch(/keys of us-east-1 answer, and the region is eu-west-1/);
  });

  it('another account', async () => {
    const fixture = await foreignFixture({ aes: 1, account: 'account: "123456789012"' });
    const said = await fixture.keyferry('plan', fixture.playbook());
    expect(said.code).toBe(2);
    expect(said.stderr).toMatch(/210987654321 answers, and the devices file says 123456789012/);
  });
});
