/** The command aesWrapUnwrap, which wraps any small file of the host under an AES key in the HSMs, and unwraps it. */
import { hexOf } from '../../../../adapters/pkcs11/module/attribute-codec.ts';
import { readNamedFile, unusable, writeNamedFile } from '../../../named-files.ts';
import { flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import { kmuCommand, Refused, wantsApproval } from '../kmu-session.ts';
import { unwrapHostKey, wrapHostKey } from './wrap-mechanisms.ts';

/** Files of this size in bytes or more are refused. */
const TOO_LARGE = 4096;

/** Lines of 8 bytes, such as `A6 00 …`. */
const hexLines = (bytes: Uint8Array): string[] =>
  (
    hexOf(bytes)
      .toUpperCase()
      .match(/.{1,16}/g) ?? []
  ).map((line) => line.replace(/..(?=.)/g, '$& '));

/** Wraps any data of the host under an AES key in the HSMs, and unwraps it. The format differs from that of wrapKey. */
export const aesWrapUnwrap = kmuCommand({
  name: 'aesWrapUnwrap',
  summary: 'wrap or unwrap a file under an AES key',
  flags: {
    m: flag.number.required('1 wrap, 0 unwrap'),
    f: flag.text.required('file'),
    w: flag.number.required('wrapping key handle'),
    i: flag.text.optional('IV, 16 hex digits'),
    out: flag.text.optional('file'),
  },
  async run(k, { m: mode, f: path, w, i: iv, out }) {
    if (mode !== 0 && mode !== 1) throw new Misuse('-m must be 1 (wrap) or 0 (unwrap).');
    if (iv !== undefined && !/^[0-9a-f]{16}$/i.test(iv)) throw new Misuse('-i needs 16 hex digits.');
    const input = readNamedFile(path);
    if (input.length >= TOO_LARGE || input.length === 0)
      throw unusable(path, `has ${input.length} bytes, but this command accepts 1 to ${TOO_LARGE - 1}`);
    const call = mode === 1 ? 'Cfm3WrapHostKey' : 'Cfm3UnWrapHostKey';
    const key = await k.object(call, w);
    const convert = () => (mode === 1 ? wrapHostKey(k, key, input, iv) : unwrapHostKey(k, key, input, iv));
    const result = await k.call(call, convert, wantsApproval(k, key));
    if (result === null) throw new Refused(call, 'the file cannot be decrypted with this key and IV');
    k.terminal.line();
    if (iv === undefined) {
      k.lines('Warning: IV (-i) is missing.', '\t\t 0xA6A6A6A6A6A6A6A6 is considered as default IV');
    }
    k.lines('result data:', ...hexLines(result));
    if (out !== undefined) {
      writeNamedFile(out, result);
      k.margin(`result written to file ${out}`);
    }
    k.returned(call);
  },
});
