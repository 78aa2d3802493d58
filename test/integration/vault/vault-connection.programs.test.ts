/** Addresses, logins, authorities, redirects and proxies, against servers on loopback. */
import { once } from 'node:events';
import { chmodSync, copyFileSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { isExempt } from '../../../src/device/kit/proxy.ts';
import { startCli } from '../../support/cli/built-cli.ts';
import { type Front, FrontFixture, refusal } from '../../support/vault/vault-front.ts';

const LISTED = { code: 0, stdout: expect.stringContaining('payments') };
const TOKEN = { VAULT_TOKEN: 'of-vault' };

/** Refuses other tokens in the words of OpenBao. */
const accepting =
  (isValid: (token: string | undefined) => boolean): Front =>
  ({ path, token }, respond) =>
    path.startsWith('sys/health') || isValid(token) ? respond() : refusal(403, 'permission denied');

test('every call has the name and version of keyferry as its User-Agent', async () => {
  const fixture = new FrontFixture();
  expect(await fixture.keys('', { VAULT_ADDR: await fixture.serve(), ...TOKEN })).toMatchObject(LISTED);
  const version = (await fixture.keyferry(['--version'])).stdout.trim();
  expect([...fixture.userAgents]).toEqual([`keyferry/${version}`]);
});

describe('each token goes only to its own server', () => {
  const OTHER = 'http://127.0.0.1:1';
  test.each<[string, string, Record<string, string>, string[]]>([
    ['VAULT_ADDR', '', { VAULT_ADDR: 'HERE', ...TOKEN, BAO_TOKEN: 'of-bao' }, ['of-vault']],
    ['a slash at the end', 'address: "HERE/"', { VAULT_ADDR: 'HERE', ...TOKEN }, ['of-vault']],
    ['BAO_ADDR', '', { BAO_ADDR: 'HERE', ...TOKEN, BAO_TOKEN: 'of-bao' }, ['of-bao']],
    ['the token file', '', { VAULT_ADDR: 'HERE', BAO_TOKEN: 'of-bao' }, ['of-file']],
    ['the token file with OpenBao', '', { BAO_ADDR: 'HERE', ...TOKEN }, ['of-file']],
    ['BAO_ADDR beside VAULT_ADDR', 'address: "HERE"', { VAULT_ADDR: OTHER, BAO_ADDR: 'HERE', ...TOKEN }, []],
    ['another address', 'address: "HERE"', { VAULT_ADDR: OTHER, ...TOKEN, BAO_TOKEN: 'of-bao' }, []],
    ['an address without VAULT_ADDR', 'address: "HERE"', TOKEN, []],
    ['an agent', 'agent: true', { VAULT_ADDR: 'HERE', ...TOKEN }, []],
    ['VAULT_AGENT_ADDR', '', { VAULT_AGENT_ADDR: 'HERE', ...TOKEN }, []],
  ])('%s', async (_name, settings, env, tokens) => {
    const fixture = new FrontFixture();
    const address = await fixture.serve();
    fixture.write('.vault-token', 'of-file');
    const variables = JSON.parse(JSON.stringify(env).replaceAll('HERE', address));
    expect(await fixture.keys(settings.replace('HERE', address), variables)).toMatchObject(LISTED);
    expect(fixture.tokens()).toEqual(tokens);
  });

  test('no program gets a token or the URL of the proxy', async () => {
    const fixture = new FrontFixture();
    fixture.write('token.sh', 'env > seen\necho of-helper\n');
    const names = ['VAULT_TOKEN', 'BAO_TOKEN', 'VAULT_PROXY_ADDR', 'BAO_PROXY_ADDR'];
    const env = { ...Object.fromEntries(names.map((name) => [name, 'hidden-value'])), BAO_ADDR: OTHER };
    const settings = `address: "${await fixture.serve()}", token: { command: [sh, token.sh] }`;
    expect(await fixture.keys(settings, env)).toMatchObject(LISTED);
    const seen = readFileSync(join(fixture.dir, 'seen'), 'utf8');
    expect([seen.includes('BAO_ADDR'), seen.includes('hidden-value')]).toEqual([true, false]);
  });

  test('a redirect is followed only to a named node', async () => {
    const fixture = new FrontFixture();
    let reached = 0;
    const active = await fixture.serve((_request, respond) => {
      reached += 1;
      return respond();
    });
    const redirect: Front = ({ path }) => ({ status: 307, body: {}, headers: { location: `${active}/v1/${path}` } });
    const env = { VAULT_ADDR: await fixture.serve(redirect), ...TOKEN };
    expect((await fixture.keys('', env)).stderr).toMatch(new RegExp(`redirects to ${active}.*nodes`, 's'));
    expect(reached).toBe(0);
    expect(await fixture.keys(`nodes: ["${active}"]`, env)).toMatchObject(LISTED);
  });

  test.each(['address: "http://vault.invalid"', 'address: "https://127.0.0.1:1", nodes: ["http://vault.invalid"]'])(
    'http stays on loopback: %s',
    async (settings) => {
      expect((await new FrontFixture().keys(settings)).stderr).toMatch(/without TLS.*devices-invalid/s);
    },
  );
});

describe('logins', () => {
  test('an agent on a socket needs no token', async () => {
    const fixture = new FrontFixture();
    expect(await fixture.keys('', { VAULT_ADDR: await fixture.serve(undefined, 'socket') })).toMatchObject(LISTED);
  });

  test('the file is not used with a token helper, or in place of a named token that is missing', async () => {
    const fixture = new FrontFixture();
    const env = { VAULT_ADDR: await fixture.serve(accepting((token) => token !== undefined)) };
    fixture.write('.vault-token', 'of-file');
    expect((await fixture.keys('token: { env: NOT_SET }', env)).stderr).toContain('NOT_SET is not set');
    fixture.write('.vault', 'token_helper = "/usr/bin/helper"\n');
    expect((await fixture.keys('', env)).stderr).toMatch(/has no token.*secret-unavailable.*print,\s+token/s);
    expect(fixture.tokens()).toEqual([]);
  });

  test('a token file that others can read is refused', async () => {
    const fixture = new FrontFixture();
    fixture.write('.vault-token', 'of-file');
    chmodSync(join(fixture.dir, '.vault-token'), 0o644);
    expect((await fixture.keys('', { VAULT_ADDR: await fixture.serve() })).stderr).toContain('file-unsafe');
    expect(fixture.tokens()).toEqual([]);
  });

  test('the token file is read again when its token has ended, and no error quotes the token', async () => {
    const fixture = new FrontFixture();
    fixture.write('.vault-token', 'first');
    const address = await fixture.serve(({ path, token }, respond) => {
      if (!path.startsWith('transit/')) return respond();
      fixture.write('.vault-token', 'second-token');
      return token === 'first' ? refusal(403, 'invalid token') : refusal(400, `bad header ${token}`);
    });
    expect((await fixture.keys('', { VAULT_ADDR: address })).stderr).toContain('bad header [redacted]');
    expect(fixture.tokens()).toEqual(['first', 'second-token']);
  });

  test.each([
    ['an ended token', 'role-id: ferry', true, /payments/, 2],
    ['an ended token of the operator', '', true, /token has expired.*credentials-refused/s, 0],
    ['a missing right', 'role-id: ferry', false, /lacks the right list.*permission-missing/s, 1],
  ])('"permission denied" is understood as %s', async (_name, settings, isEnding, message, expectedLogins) => {
    const fixture = new FrontFixture();
    const ended = new Set<string | undefined>();
    let logins = 0;
    const address = await fixture.serve((request, respond) => {
      if (request.path === 'auth/approle/login') {
        logins += 1;
        return { status: 200, body: { auth: { client_token: `token-${logins}` } } };
      }
      const isList = request.path.includes('list=true');
      if (isList && !isEnding) return refusal(403, 'permission denied');
      if (isList && ended.size === 0) ended.add(request.token);
      return accepting((token) => !ended.has(token))(request, respond);
    });
    const { stdout, stderr } = await fixture.keys(settings, { VAULT_ADDR: address, ...TOKEN });
    expect([stdout + stderr, logins]).toEqual([expect.stringMatching(message), expectedLogins]);
  });
});

test('a root, an intermediate authority and a folder are trusted, and nothing disables the check', async () => {
  const fixture = new FrontFixture();
  const env = { VAULT_ADDR: await fixture.serve(undefined, fixture.certificates()), ...TOKEN };
  const unchecked = { ...env, VAULT_SKIP_VERIFY: 'true', NODE_TLS_REJECT_UNAUTHORIZED: '0' };
  expect((await fixture.keys('', unchecked)).stderr).toMatch(/device-unreachable.*ca-cert/s);
  expect((await fixture.keys('ca-cert: stranger.crt', unchecked)).stderr).toContain('No authority in');
  expect((await fixture.keys('ca-cert: root.key', env)).stderr).toContain('has no certificate');
  expect(fixture.calls).toEqual([]);
  mkdirSync(join(fixture.dir, 'trusted/below'), { recursive: true });
  copyFileSync(join(fixture.dir, 'issuing.crt'), join(fixture.dir, 'trusted/below/issuing.crt'));
  symlinkSync('missing', join(fixture.dir, 'trusted/dangling.0'));
  const pem = readFileSync(join(fixture.dir, 'root.crt'), 'utf8');
  for (const variable of Object.entries({
    VAULT_CACERT: 'issuing.crt',
    VAULT_CAPATH: 'trusted',
    VAULT_CACERT_BYTES: pem,
  }))
    expect(await fixture.keys('', { ...env, ...Object.fromEntries([variable]) })).toMatchObject(LISTED);
});

test('the header Retry-After is respected', async () => {
  const fixture = new FrontFixture();
  const times: number[] = [];
  const address = await fixture.serve((_request, respond) =>
    times.push(Date.now()) === 1 ? { ...refusal(429), headers: { 'retry-after': '1' } } : respond(),
  );
  expect(await fixture.keys('', { VAULT_ADDR: address })).toMatchObject(LISTED);
  expect(Number(times[1]) - Number(times[0])).toBeGreaterThan(900);
});

test('a mount that two clusters show is one device', async () => {
  const fixture = new FrontFixture();
  const replica = await fixture.serve(({ path }, respond) =>
    path.startsWith('sys/health') ? { status: 200, body: { cluster_id: 'replica' } } : respond(),
  );
  const entry = (address: string): string => `{ adapter: vault, driver: https, address: "${address}" }`;
  fixture.write('devices.yaml', `devices:\n  old: ${entry(await fixture.serve())}\n  new: ${entry(replica)}\n`);
  expect((await fixture.keyferry(['check', 'old', 'new'])).stderr).toContain('old and new are the same device');
});

describe('proxies', () => {
  test('Vault is reached by CONNECT, only if the device says so, and with a checked certificate', async () => {
    const fixture = new FrontFixture();
    const address = await fixture.serve(undefined, fixture.certificates());
    const { host, requests } = await fixture.proxy('ferry:open/sesame');
    const url = `http://ferry:open%2Fsesame@${host}`;
    const env = { VAULT_ADDR: address, VAULT_CACERT: 'issuing.crt', ...TOKEN, HTTPS_PROXY: url };
    const GENERAL = 'proxy: { env: HTTPS_PROXY }';
    expect(await fixture.keys('', env)).toMatchObject(LISTED);
    expect(await fixture.keys(GENERAL, { ...env, NO_PROXY: '127.0.0.0/8' })).toMatchObject(LISTED);
    expect(await fixture.keys(GENERAL, { ...env, VAULT_ADDR: await fixture.serve() })).toMatchObject(LISTED);
    expect(requests).toEqual([]);
    expect(await fixture.keys(GENERAL, env)).toMatchObject(LISTED);
    expect(await fixture.keys('', { ...env, VAULT_PROXY_ADDR: url, NO_PROXY: '*' })).toMatchObject(LISTED);
    expect(requests).toEqual(Array(2).fill(`CONNECT ${new URL(address).host}`));
    const open = await fixture.proxy();
    expect(await fixture.keys(`proxy: "http://${open.host}"`, env)).toMatchObject(LISTED);
    expect(open.requests).toHaveLength(1);

    fixture.calls.length = 0;
    const stranger = { VAULT_CACERT: 'stranger.crt', NODE_TLS_REJECT_UNAUTHORIZED: '0' };
    for (const [settings, more, message] of [
      [GENERAL, stranger, /No authority in/],
      [GENERAL, { ...stranger, NO_PROXY: '*' }, /No authority in/],
      [`${GENERAL}, tls-server-name: other.example`, {}, /other\.example.*device-unreachable/s],
      [GENERAL, { HTTPS_PROXY: `http://ferry:sesame@${host}` }, /wants another user or password \(status 407\)/],
      [GENERAL, { HTTPS_PROXY: 'http://ferry:sesame@127.0.0.1:1' }, /proxy 127.0.0.1:1 does not answer/],
      [GENERAL, { HTTPS_PROXY: `socks5://ferry:sesame@${host}` }, /no URL of an HTTP proxy/],
      [`proxy: "${url}"`, {}, /must not contain the password/],
      ['', { VAULT_ADDR: 'https://127.0.0.1:1' }, /proxy: \{ env: HTTPS_PROXY \}/],
    ] as const) {
      const { stdout, stderr } = await fixture.keys(settings, { ...env, ...more });
      expect(stderr).toMatch(message);
      expect(stdout + stderr).not.toContain('sesame');
    }
    expect(fixture.calls).toEqual([]);
  });

  test('AWS KMS is reached by CONNECT, and the password of the proxy is not printed', async () => {
    const fixture = new FrontFixture();
    const service = createServer(fixture.certificates(), ({ headers }, response) => {
      const isList = String(headers['x-amz-target']).includes('.List');
      response.writeHead(isList ? 200 : 400, { 'content-type': 'application/x-amz-json-1.1' });
      response.end(isList ? '{"Keys":[],"Aliases":[]}' : '{"__type":"NotFoundException"}');
    });
    await once(service.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => service.close().closeAllConnections());
    const endpoint = `127.0.0.1:${(service.address() as AddressInfo).port}`;
    const { host, requests } = await fixture.proxy('ferry:sesame');
    const settings = `region: eu-west-1, account: "111122223333", endpoint: "https://${endpoint}", proxy: { env: HTTPS_PROXY }`;
    fixture.write('devices.yaml', `devices:\n  aws: { adapter: kms, driver: aws, ${settings} }\n`);
    const env = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy', AWS_EC2_METADATA_DISABLED: 'true' };
    // Node.js reads its further authorities only when it starts.
    const more = { HTTPS_PROXY: `http://ferry:sesame@${host}`, NODE_EXTRA_CA_CERTS: 'root.crt', DEBUG: '*' };
    const { code, stderr } = await startCli(['keys', 'aws'], {
      cwd: fixture.dir,
      env: { ...env, ...more, HOME: fixture.dir, NO_PROXY: '', no_proxy: '' },
    }).result;
    expect([code, [...new Set(requests)]], stderr).toEqual([0, [`CONNECT ${endpoint}`]]);
    expect(stderr).not.toMatch(new RegExp(`sesame|${btoa('ferry:sesame')}`));
    const refused = await fixture.keyferry(['keys', 'aws'], { ...env, HTTPS_PROXY: `http://ferry:wrong@${host}` });
    expect(refused.stderr).toMatch(/the proxy .* wants another user or password.*device-unreachable/s);
  });

  test.each([
    ['example.com', 'vault.example.com', true],
    ['.example.com, other', 'example.com', true],
    ['*.EXAMPLE.com', 'vault.example.com', true],
    ['example.com', 'badexample.com', false],
    ['example.com:443', 'example.com', false],
    ['example.com:8200', 'example.com', true],
    ['10.0.0.0/8', '10.1.2.3', true],
    ['10.0.0.0/8,2.3,10.0.0.0/', '11.1.2.3', false],
    ['[::1]:8200', '::1', true],
    ['fd00::/8', 'fd00::5', true],
    ['', 'example.com', false],
  ])('NO_PROXY=%s and %s, port 8200: %s', (list, host, expected) => {
    expect(isExempt(list, host, 8200)).toBe(expected);
  });
});
