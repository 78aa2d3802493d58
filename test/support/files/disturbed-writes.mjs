/**
 * With `--import`, this disturbs the process that writes the result of a re-encryption. The name of the file says how:
 * - file-full: the disk has no room.
 * - file-busy: an application overwrites the file with file-good.
 * - file-garbled: the disk stores one wrong bit in the first piece.
 * - file-crash: the process dies after its first piece, once.
 */
import { copyFileSync, existsSync, readlinkSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

const handle = await open(process.execPath);
const prototype = Object.getPrototypeOf(handle);
await handle.close();
const { appendFile } = prototype;

prototype.appendFile = async function (bytes) {
  const path = readlinkSync(`/proc/self/fd/${this.fd}`);
  const [name] = basename(path).split('.');
  const beside = (other) => join(dirname(path), other);
  const isFirst = (await this.stat()).size === 0;
  if (name === 'file-full') throw Object.assign(new Error('no space'), { code: 'ENOSPC', syscall: 'write' });
  if (name === 'file-busy') copyFileSync(beside('file-good'), beside(name));
  if (name === 'file-garbled' && isFirst) bytes[70] ^= 1;
  if (name === 'file-crash' && !isFirst && !existsSync(beside('file-has-crashed'))) {
    writeFileSync(beside('file-has-crashed'), '');
    process.kill(process.pid, 'SIGKILL');
  }
  return await appendFile.call(this, bytes);
};
