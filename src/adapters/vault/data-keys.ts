/**
 * Data keys (DEKs) under transit keys. A ciphertext is the text `vault:vN:…`, which names the version of its key. So
 * the oldest version stands for the whole key here, and new ciphertexts get the latest version.
 */
import { constants, createPublicKey, publicEncrypt, randomBytes } from 'node:crypto';
import type { DataKeyService } from '../../adapter.ts';
import { errorText } from './api.ts';
import type { TransitKey } from './keys.ts';
import { base64, type Transit } from './transit.ts';

/** With these texts, Vault says that the key does not decrypt a ciphertext. */
const UNREADABLE =
  /message authentication failed|invalid ciphertext|invalid key version|decryption error|disallowed by policy/;

/** Returns null if the key does not decrypt the ciphertext. */
async function call(
  transit: Transit,
  operation: 'encrypt' | 'decrypt' | 'rewrap',
  { policy }: TransitKey,
  body: object,
): Promise<Readonly<Record<string, unknown>> | null> {
  const { api } = transit;
  const request = { method: 'POST', path: transit.pathOf(`${operation}/${policy.name}`), body } as const;
  const reply = await api.reply(request);
  if (operation !== 'encrypt') return UNREADABLE.test(errorText(reply)) ? null : api.dataOf(request, reply);
  if (reply.status === 200) return api.dataOf(request, reply);
  // A gateway can quote the request in its refusal, in any encoding, so only Vault's own known texts are shown.
  const { code, message, ...details } = api.refusal(request, reply).toRecord();
  if (reply.status === 403 || code === 'device-unreachable') throw api.refusal(request, reply);
  throw api.fail(code, `Vault refused POST ${request.path} (status ${reply.status}).`, details);
}

const textOf = (ciphertext: Uint8Array): string => Buffer.from(ciphertext).toString('latin1').trim();

/** Only a ciphertext is sent. A wrong row of a manifest may name a file with a data key in plaintext. */
const isCiphertext = (bytes: Uint8Array): boolean => /^vault:v\d+:[A-Za-z0-9+/]+=*$/.test(textOf(bytes));

/** `scheme` is the value of the parameter `padding_scheme`, as tried with Vault 2.0.1. */
const PADDINGS = {
  'rsa-oaep-sha256': { scheme: 'oaep', oaepHash: 'sha256' },
  'rsa-pkcs1': { scheme: 'pkcs1v15', padding: constants.RSA_PKCS1_PADDING },
};

export const dataKeys: DataKeyService<Transit> = {
  format: 'vault-transit',
  refusal({ policy }) {
    if (!policy.supports_encryption) return `has the type ${policy.type}, which does not encrypt`;
    return policy.derived ? 'is derived, and a manifest has no column for the context' : null;
  },
  // Versions below min_decryption_version do not concern the other versions of the key.
  isUsable: ({ policy }) => policy.soft_deleted !== true,
  async encrypt(transit, key, dataKey) {
    // `encrypt` creates a key that is missing. It uses `type` only then, so an invalid type prevents that.
    const result = await call(transit, 'encrypt', key, { plaintext: base64(dataKey), type: 'none' });
    return Buffer.from(String(result?.ciphertext));
  },
  async decrypt(transit, key, ciphertext, aad) {
    if (!isCiphertext(ciphertext)) return null;
    const body = { ciphertext: textOf(ciphertext), ...(aad.length > 0 && { associated_data: base64(aad) }) };
    const result = await call(transit, 'decrypt', key, body);
    return result && Buffer.from(String(result.plaintext ?? ''), 'base64');
  },
  async reads(transit, key, ciphertext) {
    if (!isCiphertext(ciphertext)) return false;
    const result = await call(transit, 'rewrap', key, { ciphertext: textOf(ciphertext) });
    return typeof result?.ciphertext === 'string';
  },
  async tryPaddings(transit, key) {
    const publicKey = createPublicKey({ key: Buffer.from(await transit.publicKey(key)), type: 'spki', format: 'der' });
    const content = randomBytes(32);
    const opened: string[] = [];
    for (const [name, { scheme, ...padding }] of Object.entries(PADDINGS)) {
      const ciphertext = `vault:v${key.version}:${base64(publicEncrypt({ key: publicKey, ...padding }, content))}`;
      const result = await call(transit, 'decrypt', key, { ciphertext, padding_scheme: scheme });
      if (result?.plaintext === base64(content)) opened.push(name);
    }
    return opened;
  },
};
