/** Starts a real Vault for tests: in memory, with TLS under an authority of its own, on a loopback port. */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import { request } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { printedVaultPolicy } from '../repository/printed-policies.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';

/** Systems take the ports of outgoing connections from 32768 on. */
const PORTS = [20_000, 32_000] as const;
const PORT_ATTEMPTS = 10;

interface Call {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

interface Answer {
  readonly status: number;
  readonly body: string;
}

/** Decides what a proxy does with a call. Null cuts the connection. */
export type Interceptor = (call: Call, forward: () => Promise<Answer>) => Promise<Answer | null>;

// biome-ignore lint/suspicious/noExplicitAny: tests read many different replies
export type Data = any;

export class VaultServer {
  readonly root = `root-${randomUUID()}`;
  readonly #dir = temporaryFolder();
  readonly caFile = join(this.#dir, 'vault-ca.pem');
  address = '';
  unsealKey = '';
  #child: ChildProcess | undefined;

  async start(): Promise<void> {
    let log = '';
    for (let attempt = 0; attempt < PORT_ATTEMPTS; attempt += 1) {
      const listener = `127.0.0.1:${randomInt(...PORTS)}`;
      const args = [
        'server',
        '-dev',
        '-dev-tls',
        `-dev-tls-cert-dir=${this.#dir}`,
        '-dev-no-store-token',
        `-dev-listen-address=${listener}`,
        '-log-level=error',
      ];
      const env = {
        PATH: process.env.PATH,
        HOME: this.#dir,
        CHECKPOINT_DISABLE: '1',
        VAULT_DEV_ROOT_TOKEN_ID: this.root,
      };
      const child = spawn('vault', args, { env, stdio: ['ignore', 'pipe', 'pipe'] });
      this.#child = child;
      log = '';
      const isUp = await new Promise<boolean>((resolve, reject) => {
        for (const stream of [child.stdout, child.stderr])
          stream.on('data', (chunk) => {
            log += chunk;
            if (log.includes('Root Token:')) resolve(true);
          });
        child.on('close', () => resolve(false));
        child.on('error', () =>
          reject(new Error('The program vault is not on the PATH: micromamba install -c conda-forge vault')),
        );
      });
      if (!isUp) continue;
      this.address = `https://${listener}`;
      this.unsealKey = /Unseal Key: (\S+)/.exec(log)?.[1] ?? '';
      return;
    }
    throw new Error(`Vault did not start:\n${log}`);
  }

  async stop(): Promise<void> {
    const child = this.#child;
    if (child?.pid !== undefined && child.kill('SIGKILL')) await once(child, 'close');
    rmSync(this.#dir, { recursive: true, force: true });
  }

  /** Calls the API as root, without keyferry. Returns `data` or `auth`, and null for status 404. */
  async call(method: string, path: string, body?: object): Promise<Data> {
    const headers = { 'x-vault-token': this.root };
    const answer = await this.#send({ method, url: `/v1/${path}`, headers, body: body ? JSON.stringify(body) : '' });
    if (answer.status === 404) return null;
    if (answer.status > 204) throw new Error(`${method} ${path}: ${answer.status} ${answer.body}`);
    const { data, auth } = JSON.parse(answer.body || '{}');
    return data ?? auth;
  }

  /**
   * Lets a mount take only `rate` calls in each interval, also from `call`. Returns a function that lifts the quota.
   * With `retryAfter`, the refusals of the whole server say how long to wait.
   */
  async limitRate(
    mount: string,
    rate: number,
    { interval = '1s', retryAfter = false } = {},
  ): Promise<() => Promise<void>> {
    const quota = `sys/quotas/rate-limit/${mount}`;
    await this.call('POST', 'sys/quotas/config', { enable_rate_limit_response_headers: retryAfter });
    await this.call('POST', quota, { path: `${mount}/`, rate, interval });
    return () => this.call('DELETE', quota);
  }

  async names(mount: string, prefix = ''): Promise<string[]> {
    const names: string[] = (await this.call('GET', `${mount}/keys?list=true`))?.keys ?? [];
    return names.filter((name) => name.startsWith(prefix));
  }

  /** Stores a policy of the manual for a mount, and returns its name. */
  async printedPolicy(role: 'target' | 'source', mount: string): Promise<string> {
    const policy = printedVaultPolicy(role).replaceAll('"transit/', `"${mount}/`);
    await this.call('PUT', `sys/policies/acl/${role}-${mount}`, { policy });
    return `${role}-${mount}`;
  }

  /** Returns a token that has this policy and no other. */
  async token(policy: string): Promise<string> {
    return (await this.call('POST', 'auth/token/create', { policies: [policy], no_default_policy: true })).client_token;
  }

  /** Returns the address of a proxy without TLS, which ends with the test. */
  async proxy(intercept: Interceptor): Promise<string> {
    const server = createServer(async (incoming, response) => {
      try {
        const { method = '', url = '', headers } = incoming;
        const call = { method, url, headers, body: await text(incoming) };
        const answer = await intercept(call, () => this.#send(call));
        if (answer === null) response.destroy();
        else response.writeHead(answer.status, { 'content-type': 'application/json' }).end(answer.body);
      } catch {
        // The caller was killed in the middle of its request.
        response.destroy();
      }
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  #send({ method, url, headers, body }: Call): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const options = { method, headers, ca: readFileSync(this.caFile) };
      request(`${this.address}${url}`, options, (response) => {
        text(response).then((answer) => resolve({ status: response.statusCode ?? 0, body: answer }), reject);
      })
        .on('error', reject)
        .end(body);
    });
  }
}
