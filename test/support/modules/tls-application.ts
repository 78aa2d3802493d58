/**
 * An application that uses a key pair on a PKCS#11 device: a TLS server made of `openssl` and its PKCS#11 engine. Web
 * servers use their keys in the same way. It finds the private key by its label and id.
 */
import { spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect } from 'node:tls';
import { temporaryFolder } from '../runner/temporary-folder.ts';

/** The part of the application's configuration that changes when its keys move to another device. */
export interface KeyPlace {
  readonly module: string;
  /** For C_Initialize. */
  readonly parameters?: string;
  readonly token: string;
  readonly pin: string;
}

interface ServerIdentity {
  readonly label: string;
  readonly id: Buffer;
  /** DER. */
  readonly certificate: Buffer;
  /** The certificates that the client trusts (PEM). By default only that of the server. */
  readonly trusted?: string;
}

const ENGINES = ['x86_64', 'aarch64'].map((machine) => `/usr/lib/${machine}-linux-gnu/engines-3/pkcs11.so`);

const escaped = (bytes: Buffer): string => bytes.toString('hex').replaceAll(/../g, '%$&');

/**
 * Starts the server, connects to it once, and returns the certificate for which it has proven that it has the private
 * key.
 */
export async function visitServer(
  place: KeyPlace,
  { label, id, certificate, trusted }: ServerIdentity,
): Promise<Buffer> {
  const dir = temporaryFolder();
  const pem = new X509Certificate(certificate).toString();
  writeFileSync(join(dir, 'server.pem'), pem);
  writeFileSync(join(dir, 'openssl.cnf'), configuration(place), { mode: 0o600 });
  const key = `pkcs11:token=${escaped(Buffer.from(place.token))};object=${escaped(Buffer.from(label))};id=${escaped(id)};type=private`;
  const args = ['s_server', '-engine', 'pkcs11', '-keyform', 'engine', '-key', key, '-cert', 'server.pem'];
  const server = spawn('openssl', [...args, '-accept', '127.0.0.1:0', '-naccept', '1', '-www'], {
    cwd: dir,
    env: { ...process.env, OPENSSL_CONF: join(dir, 'openssl.cnf') },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const closed = once(server, 'close');
  try {
    const errors: Buffer[] = [];
    server.stderr.on('data', (chunk: Buffer) => errors.push(chunk));
    for await (const line of createInterface({ input: server.stdout })) {
      const port = /^ACCEPT .*:(\d+)$/.exec(line)?.[1];
      if (port !== undefined) return await visit(Number(port), trusted ?? pem);
    }
    throw new Error(`openssl did not start its server: ${Buffer.concat(errors)}`);
  } finally {
    server.kill();
    await closed;
    rmSync(dir, { recursive: true, force: true });
  }
}

async function visit(port: number, trusted: string): Promise<Buffer> {
  // The certificate has the name of its key, not of this computer.
  const socket = connect({ host: '127.0.0.1', port, ca: trusted, checkServerIdentity: () => undefined });
  try {
    await once(socket, 'secureConnect');
    return socket.getPeerCertificate().raw;
  } finally {
    socket.destroy();
  }
}

function configuration({ module, parameters, pin }: KeyPlace): string {
  const engine = ENGINES.find((path) => existsSync(path));
  if (engine === undefined) {
    throw new Error(`${ENGINES.join(' and ')} are missing (apt-get install libengine-pkcs11-openssl)`);
  }
  return [
    'openssl_conf = application',
    '[application]',
    'engines = engines',
    '[engines]',
    'pkcs11 = device',
    '[device]',
    'engine_id = pkcs11',
    `dynamic_path = ${engine}`,
    `MODULE_PATH = ${module}`,
    ...(parameters === undefined ? [] : [`INIT_ARGS = "${parameters}"`]),
    `PIN = ${pin}`,
    'init = 0',
    '',
  ].join('\n');
}
