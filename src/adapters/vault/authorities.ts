/** The TLS settings of a server. Its certificate is always checked, because it protects the wrapping key. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type ConnectionOptions, createSecureContext } from 'node:tls';
import { KeyferryError } from '../../adapter.ts';
import type { Server } from './variables.ts';

type TlsSettings = Readonly<Partial<Record<'ca-cert' | 'client-cert' | 'client-key' | 'tls-server-name', string>>>;

export interface Tls {
  readonly options: ConnectionOptions;
  /** Says what to do about a certificate that was refused with this code of Node.js. */
  hintFor(code: string | undefined): string;
}

export function tlsOf(settings: TlsSettings, server: Server, device: string): Tls {
  const file = settings['ca-cert'] ?? server.value('CACERT');
  const pem = file === undefined ? server.value('CACERT_BYTES') : undefined;
  const place = pem === undefined ? (file ?? server.value('CAPATH')) : server.nameOf('CACERT_BYTES');
  const ca = pem === undefined ? filesAt(place, device) : [Buffer.from(pem)];
  if (ca?.some((text) => text.includes('CERTIFICATE-----')) === false)
    throw new KeyferryError('devices-invalid', `${device}: ${place} has no certificate in PEM.`, {
      hint: 'Name the certificate of the authority. To convert DER, run: openssl x509 -inform DER -in FILE',
    });
  const cert = filesAt(settings['client-cert'] ?? server.value('CLIENT_CERT'), device);
  const key = filesAt(settings['client-key'] ?? server.value('CLIENT_KEY'), device);
  const servername = settings['tls-server-name'] ?? server.value('TLS_SERVER_NAME');
  const hintFor = (code = ''): string => {
    if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return 'Use a name of the certificate in address or tls-server-name.';
    if (/EXPIRED|NOT_YET_VALID/.test(code)) return 'Check the clock of this computer, and renew the certificate.';
    return place === undefined
      ? 'Name the authority of the server in ca-cert or VAULT_CACERT. keyferry ignores VAULT_SKIP_VERIFY.'
      : `No authority in ${place} has issued the certificate. Add its issuer, or the root and each intermediate authority that the server does not send.`;
  };
  try {
    // Like the program vault, keyferry trusts a named intermediate authority without its root.
    const secureContext = createSecureContext({ ca, cert, key, allowPartialTrustChain: ca !== undefined });
    // NODE_TLS_REJECT_UNAUTHORIZED must not disable the check.
    return { options: { secureContext, rejectUnauthorized: true, ...(servername && { servername }) }, hintFor };
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new KeyferryError('devices-invalid', `${device}: its client certificate cannot be used (${code}).`, {
      hint: 'Check that client-cert and client-key are PEM files that belong together, and that the key has no password.',
    });
  }
}

/** Reads a file, or all files in and below a folder. */
function filesAt(place: string | undefined, device: string): Buffer[] | undefined {
  if (place === undefined) return undefined;
  try {
    if (!statSync(place).isDirectory()) return [readFileSync(place)];
    return readdirSync(place, { recursive: true, encoding: 'utf8' })
      .map((name) => join(place, name))
      .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile())
      .map((file) => readFileSync(file));
  } catch (error) {
    throw new KeyferryError(
      'file-unreadable',
      `${device}: ${place} cannot be read (${(error as NodeJS.ErrnoException).code}).`,
    );
  }
}
