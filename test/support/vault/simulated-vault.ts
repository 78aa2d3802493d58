/** Lets a test act as the owner of a simulated Vault. */
import { TransitEngine } from '../../../src/simulators/vault/transit-engine.ts';

/** `path` begins behind `transit/keys/`. A call with a body is a POST. Returns the data of the reply. */
export function callVault(state: string, path: string, body?: Readonly<Record<string, unknown>>): unknown {
  const engine = new TransitEngine(state);
  try {
    const reply = engine.respond({ method: body ? 'POST' : 'GET', path: `transit/keys/${path}`, body });
    if (reply.status >= 300) throw new Error(`${path}: ${JSON.stringify(reply.body)}`);
    return reply.body.data;
  } finally {
    engine.close();
  }
}

/** Creates an exportable key with this many versions. */
export function createVaultKey(state: string, name: string, versions: number, options = {}): void {
  callVault(state, name, { exportable: true, ...options });
  for (let version = 1; version < versions; version += 1) callVault(state, `${name}/rotate`, {});
}
