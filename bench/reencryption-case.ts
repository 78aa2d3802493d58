/**
 * `reencrypt-data` between two SoftHSM tokens, against a loop that makes the same device calls for the same file. The
 * loop runs in one thread, straight on the module. It computes the four digests that keyferry needs, and compares those
 * of the content.
 */
import { execFile } from 'node:child_process';
import { createCipheriv, createHash, randomBytes } from 'node:crypto';
import { closeSync, fsyncSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { recordPath, resultPath } from '../src/adapters/files/listed/reencrypted-file.ts';
import { CALL_BYTES } from '../src/adapters/pkcs11/jobs/data/data-encryption.ts';
import type { RunDocument } from '../src/operations/report/documents.ts';
import { CK, CLASS, type Handle, KEY, PlainModule } from '../test/support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import { type CaseOptions, type CaseResult, caseResult, median, PROVING_GOAL, round } from './case.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';

const MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const MB = 1024 * 1024;
const BLOCK = 16;
const IV = randomBytes(BLOCK);
const LABEL = 'archive';

type ReencryptionOptions = Omit<CaseOptions, 'keys'> & { readonly megabytes: number };

/** The two sides alternate, because the machine's own speed changes. */
export async function reencryptionCase(options: ReencryptionOptions): Promise<CaseResult> {
  const { megabytes, rounds, progress } = options;
  const dir = mkdtempSync(join(options.dir, 'reencryption-'));
  try {
    writeJob(dir, megabytes);
    const seconds: Readonly<Record<'loop' | 'run' | 'command', number>>[] = [];
    let before = loopSeconds(dir, megabytes);
    for (let number = 1; number <= rounds; number += 1) {
      progress(`reencryption: round ${number} of ${rounds}, ${megabytes} MB`);
      const own = await keyferrySeconds(dir);
      const after = loopSeconds(dir, megabytes);
      seconds.push({ ...own, loop: (before + after) / 2 });
      before = after;
    }
    const speedOf = (side: keyof (typeof seconds)[number]): number =>
      round(median(seconds.map((each) => megabytes / each[side])));
    const ratios = seconds.map(({ loop, run }) => loop / run);
    return caseResult({
      name: 'reencryption-proving',
      keysPerSecond: null,
      ratio: median(ratios),
      goal: PROVING_GOAL,
      better: 'higher',
      unit: 'share',
      detail: {
        megabytes,
        mbPerSecond: speedOf('run'),
        commandMbPerSecond: speedOf('command'),
        loopMbPerSecond: speedOf('loop'),
        ratios: ratios.map((ratio) => round(ratio, 2)),
      },
    });
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/** Creates the tokens with one key each, a file that is encrypted under the key of the source, and its manifest. */
function writeJob(dir: string, megabytes: number): void {
  makeSoftHsmTokens(join(dir, 'softhsm'), 0);
  const values = { source: randomBytes(32), target: randomBytes(32) };
  const module = PlainModule.load(SOFTHSM_MODULE);
  try {
    for (const [token, value] of Object.entries(values))
      module.create(module.open(token, BENCH_PIN), [
        [CK.CLASS, CLASS.SECRET_KEY],
        [CK.KEY_TYPE, KEY.AES],
        [CK.LABEL, LABEL],
        [CK.VALUE, value],
        ...[CK.TOKEN, CK.PRIVATE, CK.SENSITIVE, CK.ENCRYPT, CK.DECRYPT].map((type) => [type, true] as const),
      ]);
  } finally {
    module.finalize();
  }
  const cipher = createCipheriv('aes-256-cbc', values.source, IV);
  // With its padding, the file has whole megabytes.
  const encrypted = [cipher.update(Buffer.alloc(megabytes * MB - 1, 'keyferry\n')), cipher.final()];
  writeFileSync(join(dir, 'data.bin'), Buffer.concat(encrypted), { flush: true });
  writeFileSync(join(dir, 'files.csv'), `path,key,algorithm,iv\ndata.bin,${LABEL},aes-cbc,${IV.toString('hex')}\n`);
  const device = { adapter: 'pkcs11', driver: 'pkcs11', module: SOFTHSM_MODULE, pin: { env: 'PIN' } };
  const devices = { source: { ...device, token: 'source' }, target: { ...device, token: 'target' } };
  writeFileSync(join(dir, 'devices.yaml'), JSON.stringify({ devices }), { mode: 0o600 });
}

/** `run` is the time that the journal shows. `command` also has the start of the processes, the logins and the plan. */
async function keyferrySeconds(dir: string): Promise<{ readonly run: number; readonly command: number }> {
  const args = [MAIN, ...'run reencrypt-data -i manifest=files.csv --allow-plaintext --yes --json'.split(' ')];
  const start = performance.now();
  const env = { ...process.env, PIN: BENCH_PIN };
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: dir, env });
  const command = (performance.now() - start) / 1000;
  rmSync(resultPath(join(dir, 'data.bin')));
  rmSync(recordPath(join(dir, 'data.bin')));
  return { run: (JSON.parse(stdout) as RunDocument).seconds, command };
}

function loopSeconds(dir: string, megabytes: number): number {
  const module = PlainModule.load(SOFTHSM_MODULE);
  const path = join(dir, 'loop.bin');
  const [file, result] = [openSync(join(dir, 'data.bin'), 'r'), openSync(path, 'w+')];
  /** Returns a function that takes the pieces of one file in their order, and reuses its output buffer. */
  const cbc = (call: 'C_Encrypt' | 'C_Decrypt', token: string): ((piece: Buffer) => Buffer) => {
    const session = module.open(token, BENCH_PIN);
    const [key = 0]: readonly Handle[] = module.objects(session, [[CK.LABEL, LABEL]]);
    const [iv, output] = [Buffer.from(IV), Buffer.alloc(CALL_BYTES)];
    return (piece) => {
      module.cbc(call, session, key, iv, piece, output);
      iv.set((call === 'C_Encrypt' ? output : piece).subarray(-BLOCK));
      return output;
    };
  };
  const eachPiece = (descriptor: number, use: (piece: Buffer) => unknown): void => {
    const piece = Buffer.alloc(CALL_BYTES);
    for (let at = 0; at < megabytes * MB; at += CALL_BYTES) {
      readSync(descriptor, piece, 0, CALL_BYTES, at);
      use(piece);
    }
  };
  try {
    const [decrypt, encrypt] = [cbc('C_Decrypt', 'source'), cbc('C_Encrypt', 'target')];
    const readBack = cbc('C_Decrypt', 'target');
    const [source, content, written, contentAgain] = [digester(), digester(), digester(), digester()];
    const start = performance.now();
    eachPiece(file, (piece) => writeSync(result, written.add(encrypt(content.add(decrypt(source.add(piece)))))));
    fsyncSync(result);
    eachPiece(result, (piece) => contentAgain.add(readBack(piece)));
    if (content.end() !== contentAgain.end()) throw new Error('the result of the loop has another content');
    return (performance.now() - start) / 1000;
  } finally {
    for (const descriptor of [file, result]) closeSync(descriptor);
    rmSync(path);
    module.finalize();
  }
}

/** `add` returns its piece. */
function digester(): { readonly add: (piece: Buffer) => Buffer; readonly end: () => string } {
  const digest = createHash('sha256');
  return {
    add: (piece) => {
      digest.update(piece);
      return piece;
    },
    end: () => digest.digest('hex'),
  };
}
