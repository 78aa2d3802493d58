/** A migration of many data keys under one KEK between two SoftHSM tokens, and a loop that does the same work. */
import { spawnSync } from 'node:child_process';
import { createCipheriv, randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CK, CLASS, type Handle, KEY, MECHANISM, PlainModule } from '../test/support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import { meterSettings, readMeter } from './metered-module.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';

const LABEL = 'orders-kek';
const KEY_WRAP_IV = Buffer.alloc(8, 0xa6);
const PEAK_MEMORY = new URL('./peak-memory.js', import.meta.url).href;

const flags = (...types: readonly number[]) => types.map((type) => [type, true] as const);
const AES = [[CK.CLASS, CLASS.SECRET_KEY], [CK.KEY_TYPE, KEY.AES], ...flags(CK.PRIVATE, CK.SENSITIVE)] as const;
const KEK = [...AES, [CK.LABEL, LABEL], [CK.EXTRACTABLE, false], ...flags(CK.TOKEN, CK.WRAP, CK.UNWRAP)] as const;
const DEK = [...AES, [CK.TOKEN, false], ...flags(CK.EXTRACTABLE, CK.ENCRYPT)] as const;

export interface Cost {
  readonly seconds: number;
  readonly deviceSeconds: number;
  readonly calls: number;
  readonly megabytes: number;
}

/** Only one job can exist at a time, because it sets the tokens of this process. */
export class DataKeyJob {
  readonly #dir: string;
  readonly #paths: readonly string[];

  constructor(parent: string, module: string, count: number) {
    this.#dir = mkdtempSync(join(parent, 'data-keys-'));
    this.#paths = Array.from({ length: count }, (_, index) => `deks/${index}`);
    const write = (name: string, content: string | Buffer): void =>
      writeFileSync(join(this.#dir, name), content, { mode: 0o600 });
    makeSoftHsmTokens(join(this.#dir, 'softhsm'), 0);
    const kek = randomBytes(32);
    withModule((plain) => plain.create(plain.open('source', BENCH_PIN), [...KEK, [CK.VALUE, kek]]));
    mkdirSync(join(this.#dir, 'deks'));
    for (const path of this.#paths)
      write(path, createCipheriv('id-aes256-wrap', kek, KEY_WRAP_IV).update(randomBytes(32)));
    write('deks.csv', `path,key,algorithm\n${this.#paths.map((path) => `${path},${LABEL},aes-kw\n`).join('')}`);
    const device = { adapter: 'pkcs11', driver: 'pkcs11', module, pin: { env: 'BENCH_PIN' } };
    const devices = { source: { ...device, token: 'source' }, target: { ...device, token: 'target' } };
    write('devices.yaml', JSON.stringify({ devices }));
    const data = { deks: 'deks.csv', inputs: { elsewhere: 'nothing: the manifest lists all data keys' } };
    write('migration.yaml', JSON.stringify({ keyferry: 1, migration: 'bench', from: 'source', to: 'target', ...data }));
  }

  /** Throws unless the command ends with this exit code. */
  measure(main: string, line: string, exitCode: number): Cost {
    const meter = join(this.#dir, 'calls');
    rmSync(meter, { force: true });
    const start = performance.now();
    const { status, output } = spawnSync(process.execPath, ['--import', PEAK_MEMORY, main, ...line.split(' ')], {
      cwd: this.#dir,
      env: { ...process.env, ...meterSettings(meter, 0), BENCH_PIN, HOME: this.#dir },
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
      encoding: 'utf8',
    });
    const seconds = (performance.now() - start) / 1000;
    if (status !== exitCode) throw new Error(`${line} ended with ${status}:\n${output[1]}${output[2]}`);
    const { deviceSeconds, counts } = readMeter(meter);
    const calls = [...counts.values()].reduce((sum, count) => sum + count, 0);
    return { seconds, deviceSeconds, calls, megabytes: Number(output[3]) / 1024 };
  }

  requireAllReplaced(): void {
    const replaced = readdirSync(join(this.#dir, 'deks')).filter((name) => name.endsWith('.original')).length;
    if (replaced !== this.#paths.length) throw new Error(`${replaced} of ${this.#paths.length} files were replaced`);
  }

  /** In one thread, carries each data key under RSA-OAEP, compares what the new KEK unwraps, and syncs its file. */
  loopSeconds(): number {
    return withModule((module) => {
      const start = performance.now();
      const { AES_KEY_WRAP, RSA_PKCS_OAEP } = MECHANISM;
      const [source, target] = [module.open('source', BENCH_PIN), module.open('target', BENCH_PIN)];
      const [oldKek = 0] = module.objects(source, [[CK.LABEL, LABEL]]);
      const newKek = module.generate(target, MECHANISM.AES_KEY_GEN, [...KEK, [CK.VALUE_LEN, 32]]);
      const [publicKey, privateKey] = transitPair(module, source, target);
      const fingerprint = (session: Handle, key: Handle): Buffer =>
        module.encrypt(session, MECHANISM.AES_ECB, key, Buffer.alloc(16));
      for (const path of this.#paths.map((each) => join(this.#dir, each))) {
        const old = module.unwrap(source, AES_KEY_WRAP, oldKek, readFileSync(path), DEK);
        const crossing = module.wrap(source, RSA_PKCS_OAEP, publicKey, old);
        const arrived = module.unwrap(target, RSA_PKCS_OAEP, privateKey, crossing, DEK);
        const result = module.wrap(target, AES_KEY_WRAP, newKek, arrived);
        const again = module.unwrap(target, AES_KEY_WRAP, newKek, result, DEK);
        if (!fingerprint(source, old).equals(fingerprint(target, again))) throw new Error(`${path} has changed`);
        module.destroy(source, old);
        for (const key of [arrived, again]) module.destroy(target, key);
        writeFileSync(`${path}.new`, result, { flush: true });
      }
      return (performance.now() - start) / 1000;
    });
  }

  remove(): void {
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

/** Returns the public key on the source, and the private key on the target. */
function transitPair(module: PlainModule, source: Handle, target: Handle): [Handle, Handle] {
  const [publicKey, privateKey] = module.generatePair(
    target,
    MECHANISM.RSA_PKCS_KEY_PAIR_GEN,
    [[CK.MODULUS_BITS, 3072]],
    flags(CK.PRIVATE, CK.SENSITIVE, CK.UNWRAP),
  );
  const numbers = [CK.MODULUS, CK.PUBLIC_EXPONENT].map((type) => [type, module.read(target, publicKey, type)] as const);
  const copy = [[CK.CLASS, CLASS.PUBLIC_KEY], [CK.KEY_TYPE, KEY.RSA], ...flags(CK.WRAP), ...numbers] as const;
  return [module.create(source, copy), privateKey];
}

function withModule<T>(use: (module: PlainModule) => T): T {
  const module = PlainModule.load(SOFTHSM_MODULE);
  try {
    return use(module);
  } finally {
    module.finalize();
  }
}
