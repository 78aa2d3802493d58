/** Sessions of the simulated device: the table of open sessions, and the two ways to open one. */

import { createECDH, randomBytes, timingSafeEqual } from 'node:crypto';
import { STATIC_KEY_BYTES } from '../../adapters/yubihsm/session/login.ts';
import {
  CHALLENGE_BYTES,
  ChannelError,
  deriveAsymmetricSession,
  deriveSymmetricSession,
  SecureChannel,
} from '../../adapters/yubihsm/session/secure-channel.ts';
import { ALGORITHM } from '../../adapters/yubihsm/wire/algorithms.ts';
import { ByteReader, ByteWriter } from '../../adapters/yubihsm/wire/bytes.ts';
import { type FirmwareVersion, isFirmwareAtLeast } from '../../adapters/yubihsm/wire/frame.ts';
import { OBJECT_TYPE } from '../../adapters/yubihsm/wire/objects.ts';
import { keyFromPkcs8 } from './attestation.ts';
import { refuse, type SessionIdentity } from './command-context.ts';
import { type DeviceState, objectKey, type StoredObject } from './device-state.ts';

const SLOTS = 16;
const IDLE_MS = 30_000;

export interface DeviceSession {
  readonly identity: SessionIdentity;
  readonly channel: SecureChannel;
  /** The cryptogram with which the host must prove that it knows the key. Null: the host is authenticated. */
  awaited: Uint8Array | null;
}

interface Slot {
  readonly session: DeviceSession;
  expiresMs: number;
}

/**
 * The 16 session slots of the device. A session ends after 30 seconds without a message, even if its login is not
 * complete.
 */
export class SessionTable {
  readonly #slots = new Map<number, Slot>();
  readonly #clock: () => number;

  /** `clock` returns milliseconds. */
  constructor(clock: () => number) {
    this.#clock = clock;
  }

  /** The lowest free session id. Refuses with `sessions-full` if there is none. */
  freeId(): number {
    this.#expire();
    for (let id = 0; id < SLOTS; id += 1) if (!this.#slots.has(id)) return id;
    return refuse('sessions-full');
  }

  add(session: DeviceSession): void {
    this.#slots.set(session.channel.sessionId, { session, expiresMs: this.#clock() + IDLE_MS });
  }

  /** Finds a session and restarts its idle time. Refuses with `invalid-session`. */
  find(id: number | undefined): DeviceSession {
    this.#expire();
    const slot = id === undefined ? undefined : this.#slots.get(id);
    if (slot === undefined) return refuse('invalid-session');
    slot.expiresMs = this.#clock() + IDLE_MS;
    return slot.session;
  }

  /** Finds a session without restarting its idle time. */
  peek(id: number | undefined): DeviceSession | undefined {
    return id === undefined ? undefined : this.#slots.get(id)?.session;
  }

  drop(session: DeviceSession): void {
    this.#slots.delete(session.channel.sessionId);
    session.channel.wipe();
  }

  clear(): void {
    for (const { session } of [...this.#slots.values()]) this.drop(session);
  }

  #expire(): void {
    const now = this.#clock();
    for (const { session, expiresMs } of [...this.#slots.values()]) if (expiresMs <= now) this.drop(session);
  }
}

const CURVE = 'prime256v1';
const POINT_BYTES = 65;

export interface Opening {
  readonly state: DeviceState;
  readonly firmware: FirmwareVersion;
  readonly sessions: SessionTable;
  /** The device's challenge. Random, except in tests with recorded messages. */
  readonly challenge: (() => Uint8Array) | undefined;
}

/** The id of the authentication key that the request names. The key may not exist. */
export const requestedKey = (payload: Uint8Array): number | undefined =>
  payload.length < 2 ? undefined : new ByteReader(payload).u16();

/**
 * Opens a session with the two keys derived from a password (SCP03), or with a P-256 key (SCP11, firmware 2.3 and
 * later).
 */
export function createSession(payload: Uint8Array, opening: Opening): Uint8Array {
  const request = new ByteReader(payload);
  const id = request.u16();
  const host = request.rest();
  const isSymmetric = host.length === CHALLENGE_BYTES;
  const isAsymmetric = host.length === POINT_BYTES && isFirmwareAtLeast(opening.firmware, 2, 3);
  if (!isSymmetric && !isAsymmetric) refuse('wrong-length');
  const key = opening.state.objects.get(objectKey(OBJECT_TYPE['authentication-key'], id));
  if (key === undefined) return refuse('object-not-found');
  const isSymmetricKey = key.algorithm === ALGORITHM['aes128-yubico-authentication'];
  if (isSymmetricKey !== isSymmetric) refuse('invalid-data');
  return isSymmetric ? openSymmetric(key, host, opening) : openAsymmetric(key, host, opening);
}

const identityOf = (key: StoredObject) => ({
  keyId: key.id,
  capabilities: key.capabilities,
  delegated: key.delegated,
  domains: key.domains,
});

function openSymmetric(key: StoredObject, host: Uint8Array, { sessions, challenge }: Opening): Uint8Array {
  const sessionId = sessions.freeId();
  const card = challenge?.() ?? randomBytes(CHALLENGE_BYTES);
  const enc = key.material.subarray(0, STATIC_KEY_BYTES);
  const mac = key.material.subarray(STATIC_KEY_BYTES);
  const derived = deriveSymmetricSession({ enc, mac }, { host, card });
  const channel = new SecureChannel({ sessionId, keys: derived.keys });
  sessions.add({ identity: identityOf(key), channel, awaited: derived.hostCryptogram });
  return new ByteWriter().u8(sessionId).bytes(card).bytes(derived.cardCryptogram).toBytes();
}

/** The session is authenticated immediately. The MAC of the host's first message proves that the host has the key. */
function openAsymmetric(key: StoredObject, host: Uint8Array, { state, sessions }: Opening): Uint8Array {
  const sessionId = sessions.freeId();
  const ephemeral = createECDH(CURVE);
  const card = ephemeral.generateKeys();
  const hostStatic = Buffer.concat([Uint8Array.of(4), key.material]);
  const secrets = { ephemeral: agree(ephemeral, host), static: agree(deviceEcdh(state), hostStatic) };
  const { keys, receipt } = deriveAsymmetricSession(secrets, { host, card });
  // The channel gets a copy, because it later wipes these bytes.
  const channel = new SecureChannel({ sessionId, keys, chain: receipt.slice() });
  sessions.add({ identity: identityOf(key), channel, awaited: null });
  return new ByteWriter().u8(sessionId).bytes(card).bytes(receipt).toBytes();
}

function agree(ecdh: ReturnType<typeof createECDH>, point: Uint8Array): Uint8Array {
  try {
    return ecdh.computeSecret(point);
  } catch {
    return refuse('invalid-data');
  }
}

function deviceEcdh(state: DeviceState): ReturnType<typeof createECDH> {
  if (state.identity === undefined) throw new Error('the device has no key for asymmetric logins');
  const ecdh = createECDH(CURVE);
  const { d } = keyFromPkcs8(state.identity.authenticationKey).export({ format: 'jwk' });
  ecdh.setPrivateKey(Buffer.from(d ?? '', 'base64url'));
  return ecdh;
}

/** Returns the algorithm, followed by X|Y. */
export function devicePublicKey(state: DeviceState): Uint8Array {
  const point = deviceEcdh(state).getPublicKey();
  return new ByteWriter().u8(ALGORITHM['ecp256-yubico-authentication']).bytes(point.subarray(1)).toBytes();
}

/** Completes a login. If the host's proof is wrong, the session ends. */
export function authenticate(message: Uint8Array, session: DeviceSession, sessions: SessionTable): void {
  const { awaited } = session;
  if (awaited === null) refuse('invalid-session');
  if (proves(message, session.channel, awaited)) {
    session.awaited = null;
    return;
  }
  sessions.drop(session);
  refuse('authentication-failed');
}

function proves(message: Uint8Array, channel: SecureChannel, awaited: Uint8Array): boolean {
  try {
    const cryptogram = channel.unwrapAuthenticate(message);
    return cryptogram.length === awaited.length && timingSafeEqual(cryptogram, awaited);
  } catch (error) {
    if (error instanceof ChannelError) return false;
    throw error;
  }
}
