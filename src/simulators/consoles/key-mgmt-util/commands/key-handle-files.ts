/** The commands getCaviumPrivKey and IsValidKeyHandlefile, for files that name a private key in the HSMs. */
import { createPrivateKey } from 'node:crypto';
import { CKO } from '../../../../adapters/pkcs11/module/constants.ts';
import { readNamedFile, writeNamedFile } from '../../../named-files.ts';
import { flag } from '../../command-flags.ts';
import { type KmuSession, kmuCommand, Refused, refusalOf } from '../kmu-session.ts';

/**
 * The label of a "fake PEM" file, which names a private key in the HSMs but does not contain it. The vendor's format is
 * not documented. The format of this console is keyferry's own, and TLS programs do not mistake the file for a key. The
 * file also names the cluster, because key handles are valid in one cluster only.
 */
const LABEL = 'SIMULATED HSM KEY HANDLE';
const MAGIC = 'keyferry handle 1';

interface NamedKey {
  readonly cluster: string;
  readonly handle: number;
}

function handleFile({ cluster, handle }: NamedKey): string {
  const body = Buffer.from([MAGIC, cluster, String(handle)].join('\n'), 'utf8').toString('base64');
  return [`-----BEGIN ${LABEL}-----`, ...(body.match(/.{1,64}/g) ?? []), `-----END ${LABEL}-----`, ''].join('\n');
}

/** Null if the text is not a file of this format. */
function readHandleFile(text: string): NamedKey | null {
  const [, body = ''] =
    new RegExp(`-----BEGIN ${LABEL}-----\\s([A-Za-z0-9+/=\\s]+)-----END ${LABEL}-----`).exec(text) ?? [];
  const [magic, cluster, handle] = Buffer.from(body, 'base64').toString('utf8').split('\n');
  if (magic !== MAGIC || cluster === undefined || !/^\d{1,10}$/.test(handle ?? '')) return null;
  return { cluster, handle: Number(handle) };
}

export const getCaviumPrivKey = kmuCommand({
  name: 'getCaviumPrivKey',
  summary: 'write a file that names a private key (fake PEM)',
  flags: { k: flag.number.required('private key handle'), out: flag.text.required('file') },
  async run(k, { k: handle, out }) {
    const call = 'getCaviumPrivKey';
    const key = await k.object(call, handle);
    if ((await k.classOf(call, key)) !== CKO.PRIVATE_KEY) throw new Refused(call, 'the key is not a private key');
    writeNamedFile(out, handleFile({ cluster: k.cluster.id, handle }));
    k.margin(`Private Key Handle is written to ${out} in fake PEM format`);
    k.returned(call);
    k.terminal.note(`Only this console can read ${out}, because the vendor's format is not published.`);
  },
});

function holdsPrivateKey(file: Buffer): boolean {
  try {
    createPrivateKey({ key: file, format: 'pem' });
    return true;
  } catch {
    return /-----BEGIN ENCRYPTED PRIVATE KEY-----|Proc-Type: 4,ENCRYPTED/.test(file.toString('latin1'));
  }
}

function whatIsNamed(k: KmuSession, { cluster, handle }: NamedKey): string {
  const { session, user } = k.loggedIn;
  if (cluster !== k.cluster.id) return `It was written on another cluster (${cluster}).`;
  try {
    k.cluster.objectHandle(session, handle);
    return 'The key exists.';
  } catch (error) {
    if (refusalOf(error) === null) throw error;
    return `${user} can see no key ${handle}.`;
  }
}

export const isValidKeyHandlefile = kmuCommand({
  name: 'IsValidKeyHandlefile',
  summary: 'check whether a file contains a private key or only names one',
  flags: { f: flag.text.required('file') },
  run(k, { f: path }) {
    const file = readNamedFile(path);
    const named = readHandleFile(file.toString('latin1'));
    if (named === null) {
      const isReal = holdsPrivateKey(file);
      file.fill(0);
      if (isReal) k.margin('Input key file has real private key');
      else
        k.paragraph(
          `In keyferry's words (the vendor's are not known): ${path} neither names nor contains a private key.`,
        );
      return;
    }
    // The real tool prints this line for every file that names a key, although it says "invalid".
    k.margin(`Input file has invalid key handle: ${named.handle}`);
    k.terminal.note(`The vendor's tool says this for every file that names a key. ${whatIsNamed(k, named)}`);
  },
});
