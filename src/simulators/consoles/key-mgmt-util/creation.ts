/**
 * The shared code of all commands that create keys: their flags and templates, the checks before the creation, and the
 * attestation after it.
 */
import { randomBytes } from 'node:crypto';
import type { CheckedAttestation } from '../../../adapters/cloudhsm/admin/admin-tool.ts';
import {
  boolAttribute,
  CKO_OF,
  textAttribute,
  ulongAttribute,
  ulongOf,
} from '../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKO } from '../../../adapters/pkcs11/module/constants.ts';
import type { Attribute, Handle } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { readFacts } from '../../../adapters/pkcs11/objects/key-facts.ts';
import { KEY_CLASSES } from '../../../primitives/keys/key-record.ts';
import { spkiFromRsa, spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { AttestationRefusal, checkAttestation, readRoot, type ShownKey } from '../../cluster/attestation-check.ts';
import { HsmRefusal } from '../../cluster/hsm-refusal.ts';
import { inPromises } from '../../pkcs11/direct-cryptoki.ts';
import { type Flags, flag } from '../command-flags.ts';
import { Misuse } from '../command-line.ts';
import type { KmuSession, Refusal } from './kmu-session.ts';

export const CREATION_FLAGS = {
  id: flag.text.optional('key ID'),
  sess: flag.switch,
  min_srv: flag.number.optional('number of servers'),
  timeout: flag.number.optional('seconds'),
};

export const SHARED_FLAGS = {
  ...CREATION_FLAGS,
  u: flag.numbers.optional('user ids'),
  attest: flag.switch,
};

export const OWNED_FLAGS = { ...SHARED_FLAGS, m_value: flag.number.optional('0..8') };

/** The flags of a command that creates keys. Each command has some of them. */
export type CreationFlags = Partial<Flags<typeof OWNED_FLAGS>> & { readonly l?: string; readonly nex?: true };

/** The usage attributes that each class has in PKCS#11. */
const USABLE: Readonly<Record<number, readonly number[]>> = {
  [CKO.SECRET_KEY]: [CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP, CKA.SIGN, CKA.VERIFY],
  [CKO.PUBLIC_KEY]: [CKA.ENCRYPT, CKA.WRAP, CKA.VERIFY],
  [CKO.PRIVATE_KEY]: [CKA.DECRYPT, CKA.UNWRAP, CKA.SIGN],
};

/**
 * The usage attributes that are true, for each class and key type. If a type is missing here, all usage attributes of
 * its class are true.
 */
const USAGE: Readonly<Record<string, readonly number[]>> = {
  [`${CKO.SECRET_KEY}/${CKK.AES}`]: [CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP],
  [`${CKO.SECRET_KEY}/${CKK.DES3}`]: [CKA.ENCRYPT, CKA.DECRYPT],
  [`${CKO.SECRET_KEY}/${CKK.GENERIC_SECRET}`]: [],
  [`${CKO.PUBLIC_KEY}/${CKK.EC}`]: [CKA.VERIFY],
  [`${CKO.PRIVATE_KEY}/${CKK.EC}`]: [CKA.SIGN],
};

/**
 * Creates the template from the flags -l, -id, -sess and, except for public keys, -nex. The attributes are those that
 * the user guide shows for genSymKey, genRSAKeyPair and genECCKeyPair. The guide does not show RSA private keys. Their
 * usage attributes are the counterparts of those of the public key.
 */
export function keyTemplate(keyClass: number, keyType: number, flags: CreationFlags): Attribute[] {
  const usable = USABLE[keyClass] ?? [];
  const usage = USAGE[`${keyClass}/${keyType}`] ?? usable;
  return [
    ulongAttribute(CKA.CLASS, keyClass),
    ulongAttribute(CKA.KEY_TYPE, keyType),
    boolAttribute(CKA.TOKEN, !flags.sess),
    textAttribute(CKA.LABEL, flags.l ?? ''),
    ...(flags.id === undefined ? [] : [textAttribute(CKA.ID, flags.id)]),
    ...usable.map((type) => boolAttribute(type, usage.includes(type))),
    ...(keyClass === CKO.PUBLIC_KEY
      ? []
      : [boolAttribute(CKA.SENSITIVE, true), boolAttribute(CKA.EXTRACTABLE, !flags.nex)]),
  ];
}

const NONCE_BYTES = 32;

/**
 * Checks the attestation of a new key (`-attest`) and prints the result. The key exists even if the check fails. An HSM
 * that has the key signs a statement about it, which is checked against the simulated manufacturer's root. The message
 * for success is the vendor's (user guide, imSymKey). The message for failure is keyferry's own.
 */
async function attest(k: KmuSession, object: Handle): Promise<void> {
  try {
    const { statement } = await requestAttestation(k, object);
    k.paragraph('Attestation Check : [PASS]');
    k.terminal.note(`Signed by simulated HSM ${statement.node}, checked against the simulator's own root.`);
  } catch (error) {
    if (!(error instanceof AttestationRefusal || error instanceof HsmRefusal)) throw error;
    k.paragraph(
      `The attestation check failed. In keyferry's words (the vendor's are not known): ${error.message}.`,
      `The key ${k.handleOf(object)} exists nevertheless. Delete it with deleteKey.`,
    );
  }
}

async function requestAttestation(k: KmuSession, object: Handle): Promise<CheckedAttestation> {
  const shown = await shownKey(k, object);
  const root = readRoot(await k.cluster.attestationRoot());
  const nonce = new Uint8Array(randomBytes(NONCE_BYTES));
  let refusal = new HsmRefusal('node-down', null, 'no HSM of the cluster answers');
  for (const { id } of k.upNodes) {
    try {
      const answer = await k.loggedIn.nodes.get(id)?.attest(shown.handle, nonce);
      if (answer !== undefined) return checkAttestation(answer, { nonce, node: id, shown, root, nowMs: Date.now() });
    } catch (error) {
      // A session key exists on one HSM only, so the others refuse.
      if (!(error instanceof HsmRefusal)) throw error;
      refusal = error;
    }
  }
  throw refusal;
}

async function shownKey(k: KmuSession, object: Handle): Promise<ShownKey> {
  const { module } = k;
  const { session } = k.loggedIn;
  const [cls, modulus, exponent] = module.C_GetAttributeValue(session, object, [
    CKA.CLASS,
    CKA.MODULUS,
    CKA.PUBLIC_EXPONENT,
  ]);
  const keyClass = KEY_CLASSES.find((each) => CKO_OF[each] === ulongOf(cls?.value ?? null));
  if (keyClass === undefined) throw new Error('the new key has an unknown class');
  const { facts } = await readFacts(inPromises(module), session, { handle: object, keyClass, withCheckValue: true });
  const [slot] = module.C_GetSlotList(true);
  if (slot === undefined) throw new Error('the cluster has no token');
  const { serial, firmware } = module.C_GetTokenInfo(slot);
  const { local = false, extractable = null, sensitive = null, neverExtractable = null } = facts.attributes;
  return {
    serial,
    firmware,
    handle: k.handleOf(object),
    class: keyClass,
    type: facts.type,
    kcv: facts.checkValue ?? null,
    spkiSha256:
      modulus?.value && exponent?.value
        ? spkiSha256(spkiFromRsa({ modulus: modulus.value, exponent: exponent.value }))
        : null,
    local,
    extractable,
    sensitive,
    neverExtractable,
  };
}

/** The largest quorum value of a key. */
const MAX_APPROVALS = 8;

/** Checks the flags before anything is created. Throws Misuse for combinations that cannot work. */
export function checkCreation(k: KmuSession, flags: CreationFlags): void {
  const login = k.loggedIn;
  checkServers(k, flags);
  const { u: users = [], m_value: approvals = 0 } = flags;
  if (users.includes(login.userId)) throw new Misuse('-u takes the ids of other users, not your own.');
  for (const user of users) {
    const isThere = k.upNodes.some((node) => node.users().some(({ id, type }) => id === user && type === 'CU'));
    if (!isThere) throw new Misuse(`-u ${user}: there is no crypto user with this id.`);
  }
  if (flags.sess && (users.length > 0 || approvals > 0)) {
    throw new Misuse('-u and -m_value do not work with -sess, because session keys cannot be shared.');
  }
  if (approvals > MAX_APPROVALS) throw new Misuse(`-m_value ${approvals}: use 0 to ${MAX_APPROVALS}.`);
  const most = new Set(users).size + 1;
  if (approvals > most) {
    throw new Misuse(`-m_value ${approvals}: this key has too few users (${most}). Share it with more users (-u).`);
  }
}

type ServerFlags = Pick<CreationFlags, 'min_srv' | 'timeout'>;

/** Checks -min_srv and -timeout. Throws Misuse. */
export function checkServers(k: KmuSession, { min_srv: minServers, timeout }: ServerFlags): void {
  if (timeout !== undefined && minServers === undefined) throw new Misuse('-timeout works only with -min_srv.');
  const { length } = k.cluster.nodes;
  if ((minServers ?? 1) > length) {
    throw new Misuse(`-min_srv ${minServers}: the cluster has ${length} HSMs, so the key could never be created.`);
  }
}

/**
 * Creates keys that are shared and require approvals from the start. With -min_srv, the keys must reach that many HSMs.
 * If they do not, they are deleted again. `call` is the name of the function in the client library, which the tool
 * prints.
 */
export async function create<T>(
  k: KmuSession,
  flags: CreationFlags,
  call: string,
  make: () => Promise<T>,
  explain?: (error: unknown) => Refusal | null,
): Promise<T> {
  const { u: users = [], m_value: approvals = 0 } = flags;
  const guard = { users, quorum: { manage: approvals, use: approvals } };
  const isGuarded = users.length > 0 || approvals > 0;
  const makeWithGuard = isGuarded ? () => k.cluster.createGuarded(k.loggedIn.session, guard, make) : make;
  return await k.call(call, () => onEnoughServers(k, flags, makeWithGuard), explain);
}

export async function onEnoughServers<T>(
  k: KmuSession,
  { min_srv: minServers, timeout }: ServerFlags,
  make: () => Promise<T>,
): Promise<T> {
  if (minServers === undefined) return await make();
  const timeoutMs = timeout === undefined ? null : timeout * 1000;
  return await k.cluster.createOnAtLeast(k.loggedIn.session, { minServers, timeoutMs }, make);
}

/** The steps after the creation of a key: checks its attestation and shows the status of the HSMs. */
export async function finishCreation(k: KmuSession, flags: CreationFlags, object: Handle): Promise<void> {
  if (flags.attest) await attest(k, object);
  if ((flags.m_value ?? 0) > 0) {
    k.terminal.note('Every use of this key needs approved tokens. This tool does not accept them; cloudhsm-cli does.');
  }
  const isToken = k.module.C_GetAttributeValue(k.loggedIn.session, object, [CKA.TOKEN])[0]?.value?.[0] === 1;
  const isEverywhere = isToken || k.edition.sessionKeyStatus === 'every-node' || k.upNodes.length === 0;
  k.status(isEverywhere ? k.cluster.nodes : k.upNodes.slice(0, 1));
}
