/**
 * What the engine over SoftHSM is measured against: the same calls in one thread of one process, straight on the
 * module, with nothing planned, journalled, read back or reconciled. Per key: OAEP-SHA1 wrap on token A, unwrap as a
 * token object on token B, the ECB fingerprint of both compared.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CK, CLASS, type Handle, KEY, MECHANISM, PlainModule, type Template } from '../test/support/plain-module.ts';
import { makeSoftHsmToken, type SoftHsmToken } from '../test/support/softhsm.ts';

const PROBE = Buffer.alloc(32, 'keyferry');

interface Loop {
  readonly module: PlainModule;
  readonly source: Handle;
  readonly target: Handle;
  readonly wrappingKey: Handle;
  readonly unwrappingKey: Handle;
  readonly keys: readonly Handle[];
}

/** Makes two tokens of its own with `count` AES-256 keys on the first, and times only the moving. */
export async function runBareSoftHsmLoop(options: {
  readonly count: number;
  readonly parentDir: string;
}): Promise<{ readonly keysPerSecond: number }> {
  const before = process.env.SOFTHSM2_CONF;
  const a = makeSoftHsmToken({ label: 'a', dir: mkdtempSync(join(options.parentDir, 'bare-')) });
  const b = makeSoftHsmToken({ label: 'b', dir: a.dir });
  // SoftHSM reads this in every C_Initialize.
  process.env.SOFTHSM2_CONF = b.conf;
  const module = PlainModule.load(a.module);
  try {
    const loop = prepare(module, a, b, options.count);
    const start = performance.now();
    for (const [index, key] of loop.keys.entries()) moveKey(loop, key, index);
    return { keysPerSecond: options.count / ((performance.now() - start) / 1000) };
  } finally {
    module.finalize();
    rmSync(a.dir, { recursive: true, force: true });
    if (before === undefined) delete process.env.SOFTHSM2_CONF;
    else process.env.SOFTHSM2_CONF = before;
  }
}

function moveKey(loop: Loop, key: Handle, index: number): void {
  const { module, source, target, wrappingKey, unwrappingKey } = loop;
  const wrapped = module.wrap(source, MECHANISM.RSA_PKCS_OAEP, wrappingKey, key);
  const arrived = module.unwrap(target, MECHANISM.RSA_PKCS_OAEP, unwrappingKey, wrapped, arrivalTemplate(index));
  const fingerprint = (session: Handle, copy: Handle) => module.encrypt(session, MECHANISM.AES_ECB, copy, PROBE);
  if (!fingerprint(source, key).equals(fingerprint(target, arrived)))
    throw new Error(`key ${index} arrived with another value`);
}

function prepare(module: PlainModule, a: SoftHsmToken, b: SoftHsmToken, count: number): Loop {
  const [source, target] = [module.open(a.token, a.pin), module.open(b.token, b.pin)];
  const [publicKey, unwrappingKey] = module.generatePair(
    target,
    MECHANISM.RSA_PKCS_KEY_PAIR_GEN,
    [
      [CK.TOKEN, true],
      [CK.WRAP, true],
      [CK.MODULUS_BITS, 3072],
      [CK.PUBLIC_EXPONENT, Buffer.from([1, 0, 1])],
    ],
    [
      [CK.TOKEN, true],
      [CK.PRIVATE, true],
      [CK.SENSITIVE, true],
      [CK.UNWRAP, true],
    ],
  );
  const wrappingKey = module.create(source, [
    [CK.CLASS, CLASS.PUBLIC_KEY],
    [CK.KEY_TYPE, KEY.RSA],
    [CK.TOKEN, true],
    [CK.WRAP, true],
    [CK.MODULUS, module.read(target, publicKey, CK.MODULUS)],
    [CK.PUBLIC_EXPONENT, module.read(target, publicKey, CK.PUBLIC_EXPONENT)],
  ]);
  const keys = Array.from({ length: count }, (_, index) =>
    module.generate(source, MECHANISM.AES_KEY_GEN, [[CK.VALUE_LEN, 32], [CK.EXTRACTABLE, true], ...keyTemplate(index)]),
  );
  return { module, source, target, wrappingKey, unwrappingKey, keys };
}

const arrivalTemplate = (index: number): Template => [
  [CK.CLASS, CLASS.SECRET_KEY],
  [CK.KEY_TYPE, KEY.AES],
  [CK.EXTRACTABLE, false],
  ...keyTemplate(index),
];

const keyTemplate = (index: number): Template => [
  [CK.TOKEN, true],
  [CK.PRIVATE, true],
  [CK.SENSITIVE, true],
  [CK.ENCRYPT, true],
  [CK.DECRYPT, true],
  [CK.LABEL, `bench-${index}`],
  [CK.ID, Buffer.from([index >> 24, index >> 16, index >> 8, index])],
];
