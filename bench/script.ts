/**
 * The fastest alternative to keyferry: one PKCS#11 script in one process, with one session on each token. It carries
 * each key under RSA-OAEP and compares the copy, but it has no plan, no journal and no way to resume.
 *
 *   node script.js keys MODULE        moves the secret keys
 *   node script.js data-keys MODULE   rewraps the files in the folder `deks` under a new KEK
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { CK, CLASS, type Handle, KEY, MECHANISM, PlainModule } from '../test/support/modules/plain-module.ts';
import { AES_KEY, flags, KEK } from './templates.ts';

const { AES_KEY_WRAP, RSA_PKCS_OAEP } = MECHANISM;

const [work, path = ''] = process.argv.slice(2);
const module = PlainModule.load(path);
const pin = process.env.BENCH_PIN ?? '';
const [source, target] = [module.open('source', pin), module.open('target', pin)];
const [publicKey, privateKey] = transitPair();
if (work === 'keys') moveKeys();
else rewrapDataKeys();
module.finalize();

/** Returns the public key on the source, and the private key on the target. */
function transitPair(): [Handle, Handle] {
  const [publicHalf, privateHalf] = module.generatePair(
    target,
    MECHANISM.RSA_PKCS_KEY_PAIR_GEN,
    [[CK.MODULUS_BITS, 3072]],
    flags(CK.PRIVATE, CK.SENSITIVE, CK.UNWRAP),
  );
  const numbers = [CK.MODULUS, CK.PUBLIC_EXPONENT].map(
    (type) => [type, module.read(target, publicHalf, type)] as const,
  );
  const copy = [[CK.CLASS, CLASS.PUBLIC_KEY], [CK.KEY_TYPE, KEY.RSA], ...flags(CK.WRAP), ...numbers] as const;
  return [module.create(source, copy), privateHalf];
}

function requireSame(old: Handle, copy: Handle): void {
  const fingerprint = (session: Handle, key: Handle): Buffer =>
    module.encrypt(session, MECHANISM.AES_ECB, key, Buffer.alloc(16));
  if (!fingerprint(source, old).equals(fingerprint(target, copy))) throw new Error('A copy differs from its key');
}

function moveKeys(): void {
  const stored = [...AES_KEY, ...flags(CK.TOKEN, CK.ENCRYPT, CK.DECRYPT)];
  for (const old of module.objects(source, [[CK.CLASS, CLASS.SECRET_KEY]])) {
    const name = [CK.LABEL, CK.ID].map((type) => [type, module.read(source, old, type)] as const);
    const crossing = module.wrap(source, RSA_PKCS_OAEP, publicKey, old);
    requireSame(old, module.unwrap(target, RSA_PKCS_OAEP, privateKey, crossing, [...stored, ...name]));
  }
}

function rewrapDataKeys(): void {
  const dataKey = [...AES_KEY, [CK.TOKEN, false], ...flags(CK.EXTRACTABLE, CK.ENCRYPT)] as const;
  const [oldKek = 0] = module.objects(source, [[CK.CLASS, CLASS.SECRET_KEY]]);
  const newKek = module.generate(target, MECHANISM.AES_KEY_GEN, [...KEK, [CK.VALUE_LEN, 32]]);
  for (const file of readdirSync('deks').map((name) => `deks/${name}`)) {
    const old = module.unwrap(source, AES_KEY_WRAP, oldKek, readFileSync(file), dataKey);
    const crossing = module.wrap(source, RSA_PKCS_OAEP, publicKey, old);
    const arrived = module.unwrap(target, RSA_PKCS_OAEP, privateKey, crossing, dataKey);
    const result = module.wrap(target, AES_KEY_WRAP, newKek, arrived);
    const again = module.unwrap(target, AES_KEY_WRAP, newKek, result, dataKey);
    requireSame(old, again);
    module.destroy(source, old);
    for (const key of [arrived, again]) module.destroy(target, key);
    writeFileSync(`${file}.new`, result, { flush: true });
  }
}
