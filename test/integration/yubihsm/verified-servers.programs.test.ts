/** Nothing in the environment disables the check of a server's certificate. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import type { RequestListener } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { HttpConnector } from '../../../src/adapters/yubihsm/connector/http-connector.ts';
import { startCli } from '../../support/cli/built-cli.ts';
import { readFile } from '../../support/files/listed-data.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';

/** Returns the address of a server with a self-signed certificate, which is in server.crt. */
async function serve(fixture: MigrationFixture, listener: RequestListener): Promise<string> {
  const name = '-subj /CN=server -addext subjectAltName=IP:127.0.0.1';
  const args = `req -x509 -newkey ed25519 -nodes -keyout server.key -out server.crt ${name}`;
  execFileSync('openssl', args.split(' '), { cwd: fixture.dir, stdio: 'pipe' });
  const server = createServer(
    { key: readFile(fixture, 'server.key'), cert: readFile(fixture, 'server.crt') },
    listener,
  );
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test.each([
  'adapter: yubihsm, driver: connector, password: { env: PASSWORD }, url',
  'adapter: kms, driver: aws, region: eu-west-1, endpoint',
])('an unknown server gets no request, despite NODE_TLS_REJECT_UNAUTHORIZED (%s)', async (settings) => {
  const fixture = new MigrationFixture();
  let requests = 0;
  const address = await serve(fixture, (_request, response) => {
    requests += 1;
    response.writeHead(400).end();
  });
  fixture.write('devices.yaml', `devices:\n  far: { ${settings}: "${address}" }\n`);
  const credentials = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy', AWS_EC2_METADATA_DISABLED: 'true' };
  const env = { ...credentials, PASSWORD: 'password', NODE_TLS_REJECT_UNAUTHORIZED: '0' };
  const { code, stderr } = await startCli(['keys', 'far'], { cwd: fixture.dir, env }).result;
  expect({ code, requests }, stderr).toEqual({ code: 7, requests: 0 });
});

test('a request to a connector that is repeated on a new connection trusts the same authority', async () => {
  const fixture = new MigrationFixture();
  let requests = 0;
  const url = await serve(fixture, (request, response) => {
    requests += 1;
    if (requests === 2) request.socket.destroy();
    else response.end(Uint8Array.of(0x81, 0, 0));
  });
  const connector = new HttpConnector({ url, ca: String(readFile(fixture, 'server.crt')) });
  onTestFinished(() => connector.close());
  await connector.send(Uint8Array.of(1, 0, 0));
  expect([...(await connector.send(Uint8Array.of(1, 0, 0))), requests]).toEqual([0x81, 0, 0, 3]);
});
