/** Serves a SoftHSM token through p11-kit on a Unix socket, as a network HSM would be reached. */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { machine } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import type { SoftHsmToken } from './softhsm.ts';

export const P11_KIT_CLIENT = `/usr/lib/${machine()}-linux-gnu/pkcs11/p11-kit-client.so`;

/** Returns the environment for the client and for SoftHSM itself. The server ends with the test. */
export async function serveToken({ dir, conf, module, token }: SoftHsmToken): Promise<Record<string, string>> {
  const socket = join(dir, 'socket');
  const server = spawn('p11-kit', ['server', '-f', '--provider', module, '-n', socket, `pkcs11:token=${token}`], {
    env: { ...process.env, SOFTHSM2_CONF: conf, XDG_RUNTIME_DIR: dir },
    stdio: 'ignore',
  });
  onTestFinished(() => void server.kill());
  await vi.waitFor(() => expect(existsSync(socket), 'p11-kit must open its socket').toBe(true), { timeout: 60_000 });
  return { SOFTHSM2_CONF: conf, P11_KIT_SERVER_ADDRESS: `unix:path=${socket}` };
}
