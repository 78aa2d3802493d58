/**
 * Keeps V8's compiled form of a joined file, which saves every later command the time to compile it. The compile cache
 * of Node.js does not exist in version 20, and by default lies in a folder for temporary files.
 *
 * A cache runs in place of its code, so it must be no easier to change. It lies beside the code, only the owner of the
 * code writes it, and it counts only with that owner and with no further right to write. It holds nothing but code.
 */
import type { Stats } from 'node:fs';
import type { Script } from 'node:vm';

// An `import` of these modules would also load their parts that most commands never use.
const fs = process.getBuiltinModule('node:fs');
const v8 = process.getBuiltinModule('node:v8');
const vm = process.getBuiltinModule('node:vm');
const { dirname } = process.getBuiltinModule('node:path');
const { crc32 } = process.getBuiltinModule('node:zlib');

export interface Code {
  readonly path: string;
  readonly text: string;
  /** The CRC-32 of the text. */
  readonly checksum: number;
}

const WRITABLE_BY_OTHERS = 0o022;
/** V8 checks neither the content of a cache nor that of its source. So a cache begins with one CRC-32 over both. */
const CHECKSUM_BYTES = 4;

export function compileWithCache(code: Code): Script {
  const compile = (cachedData?: Buffer): Script => new vm.Script(code.text, { filename: code.path, cachedData });
  if (process.env.NODE_DISABLE_COMPILE_CACHE) return compile();
  const { uid, mode } = fs.statSync(code.path);
  // The tag stands for the version of V8, its settings and the processor.
  const path = `${code.path}.${v8.cachedDataVersionTag().toString(16)}.cache`;
  const cached = readCache(path, code, { uid, mode });
  if (cached !== undefined) return compile(cached);
  if (uid !== process.geteuid?.() || !canWriteIn(dirname(path))) return compile();

  // V8 compiles a function at its first call. The cache must also serve the commands that call other functions.
  v8.setFlagsFromString('--no-lazy');
  try {
    const script = compile();
    v8.setFlagsFromString('--lazy');
    writeCache(path, code, script.createCachedData(), mode);
    return script;
  } finally {
    v8.setFlagsFromString('--lazy');
  }
}

function readCache(path: string, code: Code, ofCode: Pick<Stats, 'uid' | 'mode'>): Buffer | undefined {
  let descriptor: number | undefined;
  try {
    descriptor = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK);
    const { uid, mode } = fs.fstatSync(descriptor);
    if (uid !== ofCode.uid || (mode & ~ofCode.mode & WRITABLE_BY_OTHERS) !== 0) return undefined;
    const bytes = fs.readFileSync(descriptor);
    const data = bytes.subarray(CHECKSUM_BYTES);
    return bytes.readUInt32BE() === crc32(data, code.checksum) ? data : undefined;
  } catch {
    // Without its cache, the code is compiled as usual.
    return undefined;
  } finally {
    if (descriptor !== undefined) fs.closeSync(descriptor);
  }
}

function canWriteIn(folder: string): boolean {
  try {
    fs.accessSync(folder, fs.constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** A process that reads the file meanwhile finds a wrong checksum, so the file needs no temporary name. */
function writeCache(path: string, code: Code, data: Buffer, modeOfCode: number): void {
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(data, code.checksum));
  try {
    fs.rmSync(path, { force: true });
    fs.writeFileSync(path, Buffer.concat([checksum, data]), { flag: 'wx', mode: modeOfCode & 0o644 });
  } catch {
    // Another process is writing the same cache, or the disk is full.
  }
}
