/**
 * A loop that does the work which no migration may leave out. It generates a wrapping key pair and destroys it at
 * the end. For each key, it writes a durable intent, moves the key, reads all attributes back, compares the
 * fingerprints and writes the outcome. It makes one call at a time in one thread, and plans, looks up and retries
 * nothing.
 */
import { hash } from 'node:crypto';
import { closeSync, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import * as koffi from 'koffi';
import { boolAttributes, textAttribute, ulongAttribute } from '../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKG, CKK, CKM, CKO } from '../src/adapters/pkcs11/module/constants.ts';
import type { Attribute, Cryptoki, Handle, Mechanism } from '../src/adapters/pkcs11/module/cryptoki.ts';
import { ModuleFunctions, RunningCalls } from '../src/adapters/pkcs11/native/module-functions.ts';
import { NativeCryptoki } from '../src/adapters/pkcs11/native/native-cryptoki.ts';
import { readFacts } from '../src/adapters/pkcs11/objects/key-facts.ts';
import { CLOUDHSM_PIN, cloudhsmPersonality } from '../src/simulators/cluster/cloudhsm-personality.ts';
import { LUNA_CLASSIC_PIN, lunaClassicPersonality } from '../src/simulators/luna-classic/driver.ts';
import { inPromises } from '../src/simulators/pkcs11/direct-cryptoki.ts';
import type { Personality } from '../src/simulators/pkcs11/personality.ts';
import { createSimulatedModule } from '../src/simulators/pkcs11/simulated-module.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';

/** So many keys share one write to the disk, as they do in the engine. */
const GROUP = 64;
const CKU_USER = 1;
const PROBE = Buffer.alloc(32, 'keyferry');
const OAEP: Mechanism = {
  type: CKM.RSA_PKCS_OAEP,
  parameter: { kind: 'oaep', hash: CKM.SHA_1, mgf: CKG.MGF1_SHA1 },
};

interface Side {
  readonly module: Cryptoki;
  readonly session: Handle;
}

interface Devices {
  readonly source: Side;
  readonly target: Side;
  /** The length of the wrapping key in the playbook that the engine runs on these devices. */
  readonly wrappingBits: number;
  close(): Promise<unknown>;
}

/** Returns keys per second. `library` is the path of a module for SoftHSM. Without it, the devices are simulated. */
export async function runProvingLoop(library: string | undefined, count: number, parentDir: string): Promise<number> {
  const dir = mkdtempSync(join(parentDir, 'proving-'));
  const devices = await (library === undefined ? openSimulators(dir) : openSoftHsm(library, dir));
  const journal = new Journal(join(dir, 'journal'));
  try {
    const { module, session } = devices.source;
    const keys: Handle[] = [];
    for (let index = 0; index < count; index += 1) {
      const template = [ulongAttribute(CKA.VALUE_LEN, 32), ...keyTemplate(index, true)];
      keys.push(await module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template));
    }
    const start = performance.now();
    await moveAll(devices, keys, journal);
    return count / ((performance.now() - start) / 1000);
  } finally {
    journal.close();
    await devices.close();
    rmSync(dir, { recursive: true, force: true });
  }
}

async function moveAll({ source, target, wrappingBits }: Devices, keys: readonly Handle[], journal: Journal) {
  const { publicKey, privateKey } = await target.module.C_GenerateKeyPair(
    target.session,
    { type: CKM.RSA_PKCS_KEY_PAIR_GEN },
    [
      ...boolAttributes({ TOKEN: true, WRAP: true }),
      ulongAttribute(CKA.MODULUS_BITS, wrappingBits),
      { type: CKA.PUBLIC_EXPONENT, value: Uint8Array.of(1, 0, 1) },
    ],
    boolAttributes({ TOKEN: true, PRIVATE: true, SENSITIVE: true, UNWRAP: true }),
  );
  const numbers = await target.module.C_GetAttributeValue(target.session, publicKey, [
    CKA.MODULUS,
    CKA.PUBLIC_EXPONENT,
  ]);
  const wrappingKey = await source.module.C_CreateObject(source.session, [
    ulongAttribute(CKA.CLASS, CKO.PUBLIC_KEY),
    ulongAttribute(CKA.KEY_TYPE, CKK.RSA),
    ...boolAttributes({ TOKEN: true, WRAP: true }),
    ...numbers.map(({ type, value }) => ({ type, value: value ?? new Uint8Array(0) })),
  ]);
  for (const [index, key] of keys.entries()) {
    if (index % GROUP === 0) {
      for (let item = index; item < Math.min(index + GROUP, keys.length); item += 1) journal.add({ intent: item });
      journal.commit();
    }
    const wrapped = await source.module.C_WrapKey(source.session, OAEP, wrappingKey, key);
    const template = [...SECRET_KEY, ...keyTemplate(index, false)];
    const handle = await target.module.C_UnwrapKey(target.session, OAEP, privateKey, wrapped, template);
    const request = { handle, keyClass: 'secret', withCheckValue: false } as const;
    const { attributes } = (await readFacts(target.module, target.session, request)).facts;
    const fingerprint = await fingerprintOf(target, handle);
    if (attributes.extractable !== false || fingerprint !== (await fingerprintOf(source, key)))
      throw new Error(`key ${index} differs from its source`);
    journal.add({ outcome: index, fingerprint });
  }
  await source.module.C_DestroyObject(source.session, wrappingKey);
  for (const half of [publicKey, privateKey]) await target.module.C_DestroyObject(target.session, half);
  journal.commit();
}

const fingerprintOf = async ({ module, session }: Side, key: Handle): Promise<string> =>
  hash('sha256', await module.encrypt(session, { type: CKM.AES_ECB }, key, PROBE));

const SECRET_KEY = [ulongAttribute(CKA.CLASS, CKO.SECRET_KEY), ulongAttribute(CKA.KEY_TYPE, CKK.AES)];

const keyTemplate = (index: number, isExtractable: boolean): Attribute[] => [
  ...boolAttributes({ TOKEN: true, PRIVATE: true, SENSITIVE: true, ENCRYPT: true, EXTRACTABLE: isExtractable }),
  textAttribute(CKA.LABEL, `bench-${index}`),
  ulongAttribute(CKA.ID, index),
];

/** A file of lines in a hash chain. */
class Journal {
  readonly #file: number;
  #lines = '';
  #lastHash = '';

  constructor(path: string) {
    this.#file = openSync(path, 'w');
  }

  add(entry: object): void {
    const text = JSON.stringify(entry);
    this.#lastHash = hash('sha256', this.#lastHash + text);
    this.#lines += `${this.#lastHash} ${text}\n`;
  }

  commit(): void {
    writeSync(this.#file, this.#lines);
    fdatasyncSync(this.#file);
    this.#lines = '';
  }

  close(): void {
    closeSync(this.#file);
  }
}

/** Without a label, this takes the first token of the module. */
async function logIn(module: Cryptoki, pin: string, label?: string): Promise<Side> {
  for (const slot of await module.C_GetSlotList(true)) {
    if (label !== undefined && (await module.C_GetTokenInfo(slot)).label !== label) continue;
    const session = await module.C_OpenSession(slot);
    await module.C_Login(session, CKU_USER, pin);
    return { module, session };
  }
  throw new Error(`there is no token ${label}`);
}

/** Makes every call in this thread. Waiting for another thread is no necessary work. */
const DIRECT_KOFFI = {
  ...koffi,
  decode: Object.assign((address: bigint, type: koffi.TypeObject) => {
    const call = koffi.decode(address, type) as (...args: unknown[]) => unknown;
    return {
      async: (...args: unknown[]) => (args.pop() as (error: null, result: unknown) => void)(null, call(...args)),
    };
  }, koffi.decode),
};

async function openSoftHsm(library: string, dir: string): Promise<Devices> {
  // This comes first, because it changes settings of koffi that are fixed once any library is loaded.
  const module = new NativeCryptoki(new ModuleFunctions(DIRECT_KOFFI, library, new RunningCalls()), undefined);
  makeSoftHsmTokens(dir, 0);
  await module.C_Initialize();
  const [source, target] = [await logIn(module, BENCH_PIN, 'source'), await logIn(module, BENCH_PIN, 'target')];
  return { source, target, wrappingBits: 3072, close: () => module.C_Finalize() };
}

async function openSimulators(dir: string): Promise<Devices> {
  const common = { label: undefined, pin: undefined, defects: {} };
  const open = (personality: Personality) => {
    const module = createSimulatedModule({ stateDir: join(dir, personality.name), personality, cryptoWorkers: 0 });
    module.C_Initialize();
    return module;
  };
  const classic = open(lunaClassicPersonality({ ...common, serial: 'classic', members: 1 }));
  const cluster = open(cloudhsmPersonality({ ...common, serial: 'cluster', hsmType: 'unlimited' }));
  return {
    source: await logIn(inPromises(classic), LUNA_CLASSIC_PIN),
    target: await logIn(inPromises(cluster), CLOUDHSM_PIN),
    wrappingBits: 2048,
    close: () => Promise.all([classic.close(), cluster.close()]),
  };
}
