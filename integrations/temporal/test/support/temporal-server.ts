/** A real Temporal server on a free loopback port, with its database in a file, so that it can restart. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import { Client, Connection } from '@temporalio/client';
import { type Started, startProcess, until } from './processes.ts';

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await new Promise((resolve) => server.once('listening', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

export class TemporalServer {
  readonly folder: string;
  readonly port: number;
  readonly client: Client;
  #process: Started | undefined;

  constructor(folder: string, port: number) {
    if (spawnSync('temporal', ['--version']).error !== undefined)
      throw new Error('These tests need the program temporal on the PATH: the package temporalio-cli of conda-forge.');
    this.folder = folder;
    this.port = port;
    this.client = new Client({ connection: Connection.lazy({ address: `127.0.0.1:${port}` }) });
  }

  async start(): Promise<void> {
    const command = `temporal server start-dev --headless --ip 127.0.0.1 --port ${this.port} --db-filename temporal.db`;
    const started = startProcess(
      [...command.split(' '), '--dynamic-config-value', 'frontend.enableServerVersionCheck=false'],
      this.folder,
      { PATH: process.env.PATH, HOME: this.folder, TEMPORAL_VERSION_CHECK_DISABLED: 'true' },
    );
    this.#process = started;
    const explain = (): string => JSON.stringify(started.output);
    await until(() => started.output.stdout.includes(`:${this.port}`), explain);
    await until(() => this.client.workflow.count().catch(() => false), explain);
  }

  async kill(): Promise<void> {
    await this.#process?.stop('SIGKILL');
  }

  /** The development server has no TLS, so a proxy demands the client certificate. Returns the SDK's variables. */
  async behindMutualTls(): Promise<Record<string, string>> {
    const [certificate, key] = [join(this.folder, 'tls.pem'), join(this.folder, 'tls.key')];
    const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=temporal.test';
    const extensions = '-addext subjectAltName=DNS:temporal.test -addext basicConstraints=CA:FALSE';
    execFileSync('openssl', [...`${request} ${extensions}`.split(' '), '-keyout', key, '-out', certificate], {
      stdio: 'pipe',
    });
    const cert = readFileSync(certificate);
    const options = { cert, key: readFileSync(key), ca: cert, requestCert: true, ALPNProtocols: ['h2'] };
    const proxy = createTlsServer({ ...options, noDelay: true }, (socket) => {
      const server = connect({ port: this.port, host: '127.0.0.1', noDelay: true });
      socket.on('error', () => server.destroy()).pipe(server);
      server.on('error', () => socket.destroy()).pipe(socket);
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve).unref());
    return {
      TEMPORAL_ADDRESS: `127.0.0.1:${(proxy.address() as AddressInfo).port}`,
      TEMPORAL_TLS_SERVER_NAME: 'temporal.test',
      TEMPORAL_TLS_SERVER_CA_CERT_PATH: certificate,
      TEMPORAL_TLS_CLIENT_CERT_PATH: certificate,
      TEMPORAL_TLS_CLIENT_KEY_PATH: key,
    };
  }
}
