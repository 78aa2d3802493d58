/** Serves the simulated transit engine on loopback, behind a function that plays a standby, a quota or an agent. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { type AddressInfo, connect, type Server } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import type { Reply, Request } from '../../../src/adapters/vault/messages.ts';
import { TransitEngine } from '../../../src/simulators/vault/transit-engine.ts';
import { runCli, type Said } from '../cli/cli-in-process.ts';
import { folderOfTest } from '../runner/test-folders.ts';

export type Answer = Reply & { readonly headers?: Readonly<Record<string, string>> };
export type Front = (request: Request, respond: () => Reply) => Answer;

export const refusal = (status: number, ...errors: string[]): Reply => ({ status, body: { errors } });

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** A folder that is also the home directory, and an engine with the key `payments`. Both end with the test. */
export class FrontFixture {
  readonly dir = folderOfTest();
  readonly engine = new TransitEngine(null);
  /** The calls that have reached any server of this fixture. */
  readonly calls: Request[] = [];
  readonly userAgents = new Set<string | undefined>();

  constructor() {
    this.engine.create('payments', {});
  }

  write(name: string, content: string, mode = 0o600): void {
    writeFileSync(join(this.dir, name), content, { mode });
  }

  /** Writes root.crt, issuing.crt and a certificate for 127.0.0.1. Returns the options of a server. */
  certificates(): https.ServerOptions {
    const make = (name: string, issuer?: string, more = ''): unknown => {
      const signer = issuer === undefined ? '' : ` -CA ${issuer}.crt -CAkey ${issuer}.key`;
      const args = `req -x509 -newkey ed25519 -nodes -keyout ${name}.key -out ${name}.crt -subj /CN=${name}${signer}${more}`;
      return execFileSync('openssl', args.split(' '), { cwd: this.dir, stdio: 'pipe' });
    };
    make('root');
    make('stranger');
    make('issuing', 'root');
    make('server', 'issuing', ' -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE');
    const read = (name: string): string => readFileSync(join(this.dir, name), 'utf8');
    return { key: read('server.key'), cert: read('server.crt') + read('issuing.crt') };
  }

  /** Returns the address of the server. */
  async serve(front: Front = (_request, respond) => respond(), on?: https.ServerOptions | 'socket'): Promise<string> {
    const listener: http.RequestListener = async (incoming, response) => {
      const body = await text(incoming);
      const request = {
        method: incoming.method as Request['method'],
        path: String(incoming.url).slice('/v1/'.length),
        body: body === '' ? undefined : JSON.parse(body),
        token: incoming.headersDistinct['x-vault-token']?.[0],
        index: incoming.headersDistinct['x-vault-index']?.[0],
      };
      this.calls.push(request);
      this.userAgents.add(incoming.headers['user-agent']);
      const answer = front(request, () => this.engine.respond(request));
      response.writeHead(answer.status, { 'content-type': 'application/json', ...answer.headers });
      response.end(JSON.stringify(answer.body));
    };
    const server = typeof on === 'object' ? https.createServer(on, listener) : http.createServer(listener);
    onTestFinished(() => server.close().closeAllConnections());
    if (on !== 'socket') return `${on === undefined ? 'http' : 'https'}://127.0.0.1:${await portOf(server)}`;
    await once(server.listen(join(this.dir, 'agent.sock')), 'listening');
    return `unix://${join(this.dir, 'agent.sock')}`;
  }

  /** Starts a proxy that opens tunnels to loopback ports. With `login`, it demands this user and password. */
  async proxy(login?: string): Promise<{ readonly host: string; readonly requests: readonly string[] }> {
    const requests: string[] = [];
    const server = http.createServer(({ method, url }, response) => {
      requests.push(`${method} ${url}`);
      response.writeHead(405).end();
    });
    server.on('connect', ({ url = '', headers }, client) => {
      requests.push(`CONNECT ${url}`);
      client.on('error', () => undefined);
      if (login !== undefined && headers['proxy-authorization'] !== `Basic ${btoa(login)}`) {
        client.end('HTTP/1.1 407 Login\r\ncontent-length: 0\r\n\r\n');
        return;
      }
      const service = connect(Number(url.split(':')[1]), '127.0.0.1', () => client.write('HTTP/1.1 200 OK\r\n\r\n'));
      client.pipe(service.on('error', () => client.destroy())).pipe(client);
    });
    onTestFinished(() => server.close().closeAllConnections());
    return { host: `127.0.0.1:${await portOf(server)}`, requests };
  }

  /** Lists the keys of a Vault device that has these further settings. */
  keys(settings: string, env: Readonly<Record<string, string>> = {}): Promise<Said> {
    this.write('devices.yaml', `devices:\n  vault: { adapter: vault, driver: https, ${settings} }\n`);
    return this.keyferry(['keys', 'vault'], env);
  }

  keyferry(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Said> {
    const own = Object.keys(process.env).filter((name) => /^(VAULT_|BAO_|no_proxy$)/i.test(name));
    const cleared = Object.fromEntries(own.map((name) => [name, '']));
    return runCli(args, { cwd: this.dir, env: { ...cleared, HOME: this.dir, ...env } });
  }

  /** The different tokens that the servers have got. */
  tokens(): readonly string[] {
    return [...new Set(this.calls.flatMap(({ token }) => token ?? []))];
  }
}
