/**
 * Makes the slow functions of node:crypto fast for all tests. Generating an RSA key takes up to a second, and almost
 * every run needs one. Nearly all of this time is the search for primes. So a few primes of each size are stored in the
 * folder for temporary files, and every two of them make another key. There are enough pairs that no test gets the same
 * key twice. Keys that share a prime are worthless outside of tests. The results of scrypt are cached, because they
 * depend only on its arguments. In device hosts, stored-primes.c gives SoftHSM such RSA keys too.
 *
 * Every Node.js process that a test starts loads this file too, through NODE_OPTIONS in vitest.config.ts. `startCli`
 * (built-cli.ts) loads it once more, with the number of the command in `?command=`, so that commands which run at the
 * same time have different keys.
 */
import crypto from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isMainThread } from 'node:worker_threads';

/**
 * A test process uses its keys again and again. Keys as text are others, because test files often keep them. A command
 * that needs more keys generates them.
 */
const KEYS_OF_PROCESS = 24;
const COMMANDS = 10;
const FOLDER = tmpdir();
/** A process may run this file several times, but only the first time may replace the functions. */
const REPLACED = Symbol.for('keyferry.costly-crypto');
const command = new URL(import.meta.url).searchParams.get('command');

/** Returns the number of the key that the process gets next, or null if it needs a key that nobody has. */
function numberOf(count, isText) {
  const { command, isUnique } = crypto[REPLACED];
  if (isUnique) return null;
  if (command === null) return (isText ? KEYS_OF_PROCESS : 0) + (count % KEYS_OF_PROCESS);
  return count < KEYS_OF_PROCESS ? ((Number(command) % COMMANDS) + 2) * KEYS_OF_PROCESS + count : null;
}

/**
 * Keys from `generateKeyPairSync` can make Node.js 20 hang (src/primitives/keys/new-key-pair.ts), so tests get copies
 * of them. This hides nothing in keyferry, because the linter forbids that function in `src`.
 */
function returningCopies(generate) {
  const encodings = { private: { format: 'der', type: 'pkcs8' }, public: { format: 'der', type: 'spki' } };
  const copy = (key, create) =>
    key instanceof crypto.KeyObject ? create({ key: key.export(encodings[key.type]), ...encodings[key.type] }) : key;
  return (type, options) => {
    const { privateKey, publicKey } = generate(type, options);
    return {
      privateKey: copy(privateKey, crypto.createPrivateKey),
      publicKey: copy(publicKey, crypto.createPublicKey),
    };
  };
}

/** `generate` with stored primes for each size. */
function reusingPrimes(generate) {
  const counts = new Map();
  const pairs = new Map();
  return (type, options) => {
    const { modulusLength, publicExponent = 65_537, publicKeyEncoding, privateKeyEncoding, ...rest } = options ?? {};
    const isText = privateKeyEncoding !== undefined;
    const isUnusual = Object.keys(rest).length > 0 || isText !== (publicKeyEncoding !== undefined);
    if (type !== 'rsa' || modulusLength % 2 !== 0 || isUnusual) return generate(type, options);
    const size = `${modulusLength / 2}-${publicExponent}`;
    const count = counts.get(size + isText) ?? 0;
    counts.set(size + isText, count + 1);
    const number = numberOf(count, isText);
    if (number === null) return generate(type, options);
    const name = `${size}-${number}`;
    const pair = pairs.get(name) ?? pairOf(number, modulusLength / 2, BigInt(publicExponent));
    pairs.set(name, pair);
    if (!isText) return pair;
    return {
      publicKey: pair.publicKey.export(publicKeyEncoding),
      privateKey: pair.privateKey.export(privateKeyEncoding),
    };
  };
}

/** The first keys need the fewest primes: key 0 is made of the primes 1 and 0, key 1 of 2 and 0, key 2 of 2 and 1. */
function pairOf(number, bits, e) {
  const larger = Math.floor((1 + Math.sqrt(1 + 8 * number)) / 2);
  const p = storedPrime(larger, bits, e);
  const q = storedPrime(number - (larger * (larger - 1)) / 2, bits, e);
  const d = inverse(e, (p - 1n) * (q - 1n));
  const numbers = { n: p * q, e, d, p, q, dp: d % (p - 1n), dq: d % (q - 1n), qi: inverse(q, p) };
  const fields = Object.entries(numbers).map(([name, value]) => [name, bytesOf(value).toString('base64url')]);
  const privateKey = crypto.createPrivateKey({ format: 'jwk', key: { kty: 'RSA', ...Object.fromEntries(fields) } });
  return { privateKey, publicKey: crypto.createPublicKey(privateKey) };
}

function storedPrime(number, bits, e) {
  const path = join(FOLDER, `prime-${bits}-${e}-${number}`);
  try {
    return BigInt(readFileSync(path, 'latin1'));
  } catch {
    let prime = 0n;
    do prime = crypto.generatePrimeSync(bits, { bigint: true });
    while ((prime - 1n) % e === 0n);
    try {
      const part = `${path}.${process.pid}`;
      writeFileSync(part, String(prime), { mode: 0o600 });
      renameSync(part, path);
    } catch {
      // Some tests fill the disk. The next process looks for this prime again.
    }
    return prime;
  }
}

/** The number that gives 1 when it is multiplied by `value`, modulo `modulus` (extended Euclidean algorithm). */
function inverse(value, modulus) {
  let [remainder, next] = [modulus, value % modulus];
  let [factor, nextFactor] = [0n, 1n];
  while (next !== 0n) {
    const quotient = remainder / next;
    [remainder, next] = [next, remainder - quotient * next];
    [factor, nextFactor] = [nextFactor, factor - quotient * nextFactor];
  }
  return factor < 0n ? factor + modulus : factor;
}

function bytesOf(value) {
  const hex = value.toString(16);
  return Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex');
}

function keepingResults(scrypt) {
  const results = new Map();
  return (password, salt, length, options) => {
    const name = JSON.stringify([password, salt, length, options]);
    const result = results.get(name) ?? scrypt(password, salt, length, options);
    results.set(name, result);
    return Buffer.from(result);
  };
}

/** In the soak tests, and in a process with another folder for temporary files, SoftHSM searches for its own primes. */
function storePrimesOfSoftHsm() {
  const addon = join(FOLDER, 'stored-primes.node');
  const isHost = isMainThread && process.argv[1]?.endsWith('/host-main.js');
  if (!isHost || process.env.KEYFERRY_TEST_SIZE === 'full' || !existsSync(addon)) return;
  process.dlopen({ exports: {} }, addon, constants.dlopen.RTLD_LAZY | constants.dlopen.RTLD_DEEPBIND);
}

if (REPLACED in crypto) crypto[REPLACED].command = command;
else {
  const generateOther = promisify(crypto.generateKeyPair);
  const generateKeyPairSync = reusingPrimes(returningCopies(crypto.generateKeyPairSync));
  const generateKeyPair = Object.assign(
    () => {
      throw new Error('Use promisify(generateKeyPair): the tests replace only that form.');
    },
    {
      [promisify.custom]: async (type, options) =>
        type === 'rsa' ? generateKeyPairSync(type, options) : await generateOther(type, options),
    },
  );
  const scryptSync = keepingResults(crypto.scryptSync);
  // The pair for the tests of a device needs two different primes, which may be the same in every process.
  let primes = 0;
  const generatePrime = (bits, _options, done) => done(undefined, storedPrime(primes++, bits, 65_537n));
  Object.assign(crypto, { generateKeyPair, generateKeyPairSync, generatePrime, scryptSync, [REPLACED]: { command } });
  syncBuiltinESMExports();
  storePrimesOfSoftHsm();
}
