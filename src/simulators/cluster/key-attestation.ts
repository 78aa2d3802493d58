/**
 * Attests a key: asks an HSM for its statement about the key, and compares the statement with what PKCS#11 shows. The
 * root certificate is pinned in the devices file. If the caller could choose it, the attestation would prove nothing.
 */
import { randomBytes, type X509Certificate } from 'node:crypto';
import { statSync } from 'node:fs';
import type { KeyAttestation } from '../../adapters/cloudhsm/admin/admin-tool.ts';
import type { KeyDevice } from '../../device/adapter.ts';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import { readRegularFile } from '../../primitives/storage/read-file.ts';
import { AttestationRefusal, checkAttestation, readRoot, type ShownKey } from './attestation-check.ts';
import type { Attestation, HsmNode, SimulatedCluster } from './cluster.ts';
import { ROOT_FILE } from './cluster-store.ts';
import { HsmRefusal } from './hsm-refusal.ts';

export interface KeyAttestationOptions {
  readonly cluster: SimulatedCluster;
  /** The device that shows the key through PKCS#11. */
  readonly device: KeyDevice;
  /** Name in the devices file. */
  readonly name: string;
  /** The crypto user's PIN. It was already used for a successful login. */
  readonly pin: Secret;
  /** Path of the pinned root certificate, or null if the devices file names none. */
  readonly rootPath: string | null;
}

const NONCE_BYTES = 32;
const MAX_ROOT_BYTES = 65_536;
const GROUP_OR_OTHERS_WRITE = 0o022;

interface NodeAnswer {
  readonly node: number;
  readonly answer: Attestation;
}

export function keyAttestation(options: KeyAttestationOptions): KeyAttestation {
  const { cluster, device, name, rootPath } = options;
  const fail = (code: ErrorCode, message: string, details: { hint?: string; cause?: unknown } = {}): KeyferryError =>
    new KeyferryError(code, `${name}: ${message}`, { device: name, outcome: 'not-applied', ...details });

  async function root(): Promise<X509Certificate> {
    if (rootPath === null) {
      throw fail('capability-missing', 'the devices file names no root certificate for attestations.', {
        hint: `Name one in the devices file: attestation-root: PATH. A simulated cluster writes its own to ${ROOT_FILE} in its state folder.`,
      });
    }
    // The pinned file may be the simulator's own root, which this call creates.
    await cluster.attestationRoot();
    const pem = readPinned(rootPath, fail);
    try {
      return readRoot(pem);
    } catch (error) {
      throw refused(error, rootPath);
    }
  }

  function refused(error: unknown, what: string): unknown {
    if (!(error instanceof AttestationRefusal)) return error;
    return fail('attestation-failed', `${what}: ${error.message}.`, { cause: error });
  }

  async function ask(handle: number, nonce: Uint8Array, nodeId: number | null): Promise<NodeAnswer> {
    const nodes = cluster.nodes.filter(({ id, isUp }) => (nodeId === null ? isUp : id === nodeId));
    let refusal = new HsmRefusal('no-such-node', null, nodeId === null ? 'no HSM is up' : `there is no HSM ${nodeId}`);
    for (const node of nodes) {
      try {
        return { node: node.id, answer: await askNode(node, options.pin, handle, nonce) };
      } catch (error) {
        if (!(error instanceof HsmRefusal)) throw error;
        refusal = error;
      }
    }
    throw fail('device-refused', `the key was not attested: ${refusal.message}.`, { cause: refusal });
  }

  return {
    root,
    async attest(key, handle, nodeId) {
      const pinned = await root();
      const nonce = new Uint8Array(randomBytes(NONCE_BYTES));
      const { node, answer } = await ask(handle, nonce, nodeId);
      const shown = await shownKey(device, key, handle);
      try {
        return checkAttestation(answer, { nonce, node, shown, root: pinned, nowMs: Date.now() });
      } catch (error) {
        throw refused(error, `the attestation of key ${handle} by HSM ${node} is not valid`);
      }
    },
  };
}

async function askNode(node: HsmNode, pin: Secret, handle: number, nonce: Uint8Array): Promise<Attestation> {
  const [user = '', ...password] = pin.reveal().split(':');
  const session = node.login('CU', user, password.join(':'), 'sdk5');
  try {
    return await session.attest(handle, nonce);
  } finally {
    // If the HSM is down by now, its sessions have already ended.
    if (node.isUp) session.logout();
  }
}

async function shownKey(device: KeyDevice, key: KeyRef, handle: number): Promise<ShownKey> {
  const { serial, firmware } = await device.describe();
  const record = await device.read(key);
  const { local = false, extractable = null, sensitive = null, neverExtractable = null } = record.attributes;
  return {
    serial,
    firmware,
    handle,
    class: record.class,
    type: record.type,
    kcv: record.kcv,
    spkiSha256: record.class === 'secret' ? null : spkiSha256(await device.publicKey(key)),
    local,
    extractable,
    sensitive,
    neverExtractable,
  };
}

function readPinned(path: string, fail: (code: ErrorCode, message: string, details?: object) => KeyferryError): string {
  try {
    const { mode, size } = statSync(path);
    if ((mode & GROUP_OR_OTHERS_WRITE) !== 0) throw fail('file-unsafe', `${path} can be written by others.`);
    if (size > MAX_ROOT_BYTES) throw fail('file-unreadable', `${path} is too large for a certificate.`);
    return readRegularFile(path, MAX_ROOT_BYTES).toString('utf8');
  } catch (cause) {
    if (cause instanceof KeyferryError) throw cause;
    throw fail('file-unreadable', `the root certificate ${path} could not be read.`, { cause });
  }
}
