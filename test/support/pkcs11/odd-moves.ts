/** Plans and runs to-hsm between two odd devices, and has an oracle that moves keys with the bare calls of PKCS#11. */

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { files } from '../../../src/adapters/files/adapter.ts';
import { pkcs11 } from '../../../src/adapters/pkcs11/adapter.ts';
import { boolAttributes, ulongAttribute } from '../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKG, CKK, CKM, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import {
  type Attribute,
  CryptokiError,
  type Handle,
  type Mechanism,
} from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import { bindContracts, contractRoles } from '../../../src/playbook/bind-contracts.ts';
import type { Json, Playbook } from '../../../src/playbook/model.ts';
import { parsePlaybook } from '../../../src/playbook/parse-playbook.ts';
import type { Plan } from '../../../src/records/plans/model.ts';
import type { DirectCryptoki } from '../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { ADAPTERS } from '../engine/adapters.ts';
import { fixtureAt, openedDevices } from '../engine/engine-fixture.ts';
import { inputsOf, planOf, runPlan } from '../engine/engine-harness.ts';
import { objectsIn } from '../secrets/canary-device-state.ts';
import { type OpenOddDevice, openOdd } from './odd-devices.ts';
import { temporaryHome } from './pkcs11-devices.ts';

/** The keys of the source, by their labels. */
export const ESTATE = {
  aes: { keyType: CKK.AES, bytes: 32, args: { type: 'aes', bits: 256 } },
  hmac: { keyType: CKK.GENERIC_SECRET, bytes: 32, args: { type: 'generic-secret', bits: 256 } },
  short: { keyType: CKK.GENERIC_SECRET, bytes: 20, args: { type: 'generic-secret', bits: 160 } },
  rsa: { keyType: CKK.RSA, bytes: null, args: { purpose: 'signing', 'modulus-bits': 2048 } },
  ec: { keyType: CKK.EC, bytes: null, args: { curve: 'P-256' } },
} as const;
export type Label = keyof typeof ESTATE;
export const LABELS = Object.keys(ESTATE) as Label[];

/** Returns the state directory of a device with these keys. */
export async function newEstate(labels: readonly Label[] = LABELS): Promise<string> {
  const { bound, stateDir } = await openOdd('source', {});
  for (const label of labels) {
    const { bytes, args } = ESTATE[label];
    const action = bytes === null ? `generate-${label}-key-pair` : 'generate-key';
    await bound.device.perform({ action, args: { ...args, label, extractable: true } });
  }
  await bound.device.close();
  return stateDir;
}

export function shippedPlaybook(name: string, edit = (text: string) => text): Playbook {
  const text = edit(readFileSync(join(import.meta.dirname, `../../../playbooks/${name}.yaml`), 'utf8'));
  const playbook = parsePlaybook({ file: `${name}.yaml`, text, adapters: ADAPTERS, files });
  const adapters = contractRoles(playbook).map((role) => [role, pkcs11] as const);
  return bindContracts(playbook, new Map(adapters), {});
}

export type Ends = readonly [source: OpenOddDevice, target: OpenOddDevice];

export const devicesOf = (ends: Ends) => openedDevices(new Map(ends.map(({ bound }) => [bound.role, bound])));

export async function planBetween(ends: Ends, playbook: Playbook, inputs: Record<string, Json> = {}): Promise<Plan> {
  return await planOf(devicesOf(ends), playbook, { ...(await inputsOf(playbook)), ...inputs });
}

/** With `skipsBlocked`, the run starts as in `migrate`. */
export async function runBetween(ends: Ends, playbook: Playbook, { head, items }: Plan, skipsBlocked = true) {
  const fixture = fixtureAt(temporaryHome());
  const plan = { head: { ...head, ...(skipsBlocked && { skipsBlocked }) }, items };
  return { fixture, result: await runPlan(fixture, plan, { playbook, opened: devicesOf(ends), inputs: head.inputs }) };
}

/** Lists the token objects in the state files, each as `label/class/material`. */
export const tokenObjects = ({ stateDir }: OpenOddDevice): string[] =>
  objectsIn(stateDir)
    .filter(({ isDeleted }) => !isDeleted)
    .map((object) => {
      const label = Buffer.from(object.values.get(CKA.LABEL) ?? []).toString();
      return `${label}/${object.class}/${Buffer.from(object.material ?? []).toString('hex')}`;
    })
    .sort();

const oaep = (type: number, hash: number, mgf: number): Mechanism => ({ type, parameter: { kind: 'oaep', hash, mgf } });
const withBothHashes = (type: number) => [
  oaep(type, CKM.SHA256, CKG.MGF1_SHA256),
  oaep(type, CKM.SHA_1, CKG.MGF1_SHA1),
];
const HEADS = [...withBothHashes(CKM.RSA_PKCS_OAEP), { type: CKM.RSA_PKCS }];
const PADDING_TAILS: readonly Mechanism[] = [
  { type: CKM.AES_KEY_WRAP_KWP },
  { type: CKM.AES_KEY_WRAP_PAD },
  { type: CKM.AES_CBC_PAD, parameter: { kind: 'bytes', value: randomBytes(16) } },
];

async function orNull<T>(call: () => T | Promise<T>): Promise<T | null> {
  try {
    return await call();
  } catch (error) {
    if (error instanceof CryptokiError) return null;
    throw error;
  }
}

const PROTECTED = { TOKEN: false, PRIVATE: true, SENSITIVE: true };
const keyOf = (keyClass: number, keyType: number, flags: Parameters<typeof boolAttributes>[0]): Attribute[] => [
  ulongAttribute(CKA.CLASS, keyClass),
  ulongAttribute(CKA.KEY_TYPE, keyType),
  ...boolAttributes(flags),
];

/**
 * Returns the keys that a person can move with session objects and one of the rungs of the ladder. The devices must not
 * be in use.
 */
export async function movableByHand([{ module: source }, { module: target }]: Ends): Promise<readonly Label[]> {
  const [from, to] = [await source.C_OpenSession(0n), await target.C_OpenSession(0n)];
  const exponent = { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array([1, 0, 1]) };
  const pair = await orNull(() =>
    target.C_GenerateKeyPair(
      to,
      { type: CKM.RSA_PKCS_KEY_PAIR_GEN },
      [...boolAttributes({ TOKEN: false, WRAP: true }), ulongAttribute(CKA.MODULUS_BITS, 2048), exponent],
      boolAttributes({ ...PROTECTED, UNWRAP: true }),
    ),
  );
  if (pair === null) return [];
  const [modulus] = await target.C_GetAttributeValue(to, pair.publicKey, [CKA.MODULUS]);
  const publicKey = [...keyOf(CKO.PUBLIC_KEY, CKK.RSA, { TOKEN: false, WRAP: true }), exponent, modulus as Attribute];
  const wrapper = await orNull(() => source.C_CreateObject(from, publicKey));
  if (wrapper === null) return [];

  const send = async (
    mechanism: Mechanism,
    under: readonly [Handle, Handle],
    key: Handle,
    template: Attribute[],
    bytes: number | null,
  ) => {
    const wrapped = await orNull(() => source.C_WrapKey(from, mechanism, under[0], key));
    if (wrapped === null) return null;
    const unwrap = (more: Attribute[]) =>
      orNull(() => target.C_UnwrapKey(to, mechanism, under[1], wrapped, [...template, ...more]));
    return (await unwrap([])) ?? (bytes === null ? null : await unwrap([ulongAttribute(CKA.VALUE_LEN, bytes)]));
  };
  const underRsa = [wrapper, pair.privateKey] as const;
  const kekTemplate = [
    ...boolAttributes({ ...PROTECTED, WRAP: true, EXTRACTABLE: true }),
    ulongAttribute(CKA.VALUE_LEN, 32),
  ];
  const kek = await orNull(() => source.C_GenerateKey(from, { type: CKM.AES_KEY_GEN }, kekTemplate));
  let twin: Handle | null = null;
  for (const head of kek === null ? [] : HEADS)
    twin ??= await send(head, underRsa, kek ?? 0n, keyOf(CKO.SECRET_KEY, CKK.AES, { ...PROTECTED, UNWRAP: true }), 32);

  const movable: Label[] = [];
  for (const label of LABELS) {
    const { keyType, bytes } = ESTATE[label];
    const keyClass = bytes === null ? CKO.PRIVATE_KEY : CKO.SECRET_KEY;
    const [key = 0n] = await find(source, from, label, keyClass);
    // Some devices pad secrets under AES, so keyferry takes no fallback for one that is not made of whole blocks.
    const tails =
      bytes === null ? PADDING_TAILS : bytes % 8 === 0 ? [...PADDING_TAILS, { type: CKM.AES_KEY_WRAP }] : [];
    const heads = [...withBothHashes(CKM.RSA_AES_KEY_WRAP), ...(bytes === null ? HEADS.slice(0, 2) : HEADS)];
    const ways = [
      ...heads.map((mechanism) => [mechanism, underRsa] as const),
      ...(kek === null || twin === null ? [] : tails.map((mechanism) => [mechanism, [kek, twin ?? 0n]] as const)),
    ];
    let copy: Handle | null = null;
    for (const [mechanism, under] of ways)
      copy ??= await send(mechanism, under, key, keyOf(keyClass, keyType, PROTECTED), bytes);
    if (copy !== null) movable.push(label);
  }
  return movable;
}

const find = async (module: DirectCryptoki, session: Handle, label: string, keyClass: number) =>
  await module.findObjects(session, [
    ulongAttribute(CKA.CLASS, keyClass),
    { type: CKA.LABEL, value: Buffer.from(label) },
  ]);
