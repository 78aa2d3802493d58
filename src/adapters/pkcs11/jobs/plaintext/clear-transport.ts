/**
 * Brings keys in plaintext into a token and out of it. Devices refuse CKA_VALUE for secret keys, so the key is always
 * encrypted with RSA-OAEP. For an import, the token generates a session key pair, and this process encrypts the key
 * with the public key. For an export, this process generates a key pair for one call, and the token wraps the key
 * under the public key.
 */
import { constants, generateKeyPair, privateDecrypt, publicEncrypt } from 'node:crypto';
import { promisify } from 'node:util';
import type { ClearKey } from '../../../../primitives/keys/clear-key.ts';
import type { ResolvedWrap } from '../../abilities.ts';
import { CKR } from '../../module/constants.ts';
import { CryptokiError, type Handle } from '../../module/cryptoki.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import type { Template } from '../../objects/template.ts';
import { forgetTransportPair, TRANSPORT_BITS, transportPair } from '../../operations/transport-pair.ts';
import { unwrap } from '../../operations/unwrap.ts';
import { wrappingKeyTemplate } from '../../probes/session-objects.ts';
import type { Token } from '../../token.ts';

/**
 * `transportIn` and `transportOut` return undefined if the token cannot import or export keys in plaintext. SHA-1 is
 * the last choice, but it is safe here, because OAEP does not need a hash that resists collisions.
 */
export const transportIn = (token: Token): ResolvedWrap | undefined => oaepOf(token.abilities.unwrap);
export const transportOut = (token: Token): ResolvedWrap | undefined => oaepOf(token.abilities.wrap);

function oaepOf(mechanisms: ReadonlyMap<string, ResolvedWrap>): ResolvedWrap | undefined {
  const names = ['rsa-oaep-sha256', 'rsa-oaep-sha384', 'rsa-oaep-sha512', 'rsa-oaep-sha1'];
  return names.flatMap((name) => mechanisms.get(name) ?? [])[0];
}

/** Creates the key on the device. Throws CryptokiError. */
export async function importClearKey(
  token: Token,
  wrap: ResolvedWrap,
  key: ClearKey,
  keyTemplate: Template,
): Promise<Handle> {
  const attempt = async () => {
    const pair = await transportPair(token);
    const clear = key.reveal();
    const bytes = publicEncrypt({ key: pair.publicKey, ...padding(wrap) }, clear);
    const payload = { class: 'secret', type: key.type, bits: clear.length * 8 } as const;
    const wrapped = { kind: 'wrapped-key', mechanism: wrap.name, bytes, payload } as const;
    return await unwrap(token, wrap, wrapped, pair.privateKey, keyTemplate);
  };
  try {
    return await attempt();
  } catch (error) {
    // The session key pair was deleted with its session. The refused call has created nothing, so it can be repeated.
    if (!(error instanceof CryptokiError) || error.value !== CKR.UNWRAPPING_KEY_HANDLE_INVALID) throw error;
    forgetTransportPair(token);
    return await attempt();
  }
}

/** Returns the bytes of an extractable secret key. The caller wipes them. Throws CryptokiError. */
export async function exportClearKey(token: Token, wrap: ResolvedWrap, facts: KeyFacts): Promise<Uint8Array> {
  const pair = await promisify(generateKeyPair)('rsa', { modulusLength: TRANSPORT_BITS });
  const wrapped = await token.pool.use(async (session) => {
    const publicKey = await token.module.C_CreateObject(session, wrappingKeyTemplate(pair.publicKey));
    try {
      return await token.module.C_WrapKey(session, wrap.mechanism, publicKey, facts.handle);
    } finally {
      await token.module.C_DestroyObject(session, publicKey);
    }
  });
  try {
    return privateDecrypt({ key: pair.privateKey, ...padding(wrap) }, wrapped);
  } catch {
    throw token.fail('mechanism-invalid', `the private key cannot decrypt what the device wrapped with ${wrap.name}.`);
  }
}

const padding = (wrap: ResolvedWrap) => ({
  padding: constants.RSA_PKCS1_OAEP_PADDING,
  oaepHash: wrap.hash ?? 'sha1',
});
