/**
 * Says what to add to an address whose TLS connection has failed. With every `sslmode` that asks for TLS, keyferry
 * checks the authority and the host name. So it refuses some addresses that psql accepts.
 */

/** `code` is that of the error from Node.js. Returns undefined for an error that is not about the certificate. */
export function certificateAdvice(code: string, url: URL): string | undefined {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `Write a host name from the server's certificate into the address, or add ${url.hostname} to that certificate.`;
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return 'Check the clock of this computer, and renew the certificate of the server.';
  if (code === 'CERT_REVOKED') return 'Give the server a new certificate, because its authority has revoked this one.';
  if (code.includes('CRL'))
    return 'Put the current revocation list of each authority of the server into the file of sslcrl.';
  if (!/CERT|SIGNATURE/.test(code)) return undefined;
  const file = url.searchParams.get('sslrootcert');
  return file === null || file === 'system'
    ? 'Check the certificate of the server. If your own authority or that of your provider has issued it, add sslrootcert=FILE to the address.'
    : `Add the authority that has issued the server's certificate to ${file}, with its root certificate.`;
}

export const NO_TLS_ADVICE =
  'Enable TLS in the server. To connect without TLS, write sslmode=disable into the address.';

export function withDifference(advice: string, mode: string | undefined): string {
  if (mode === undefined || mode === 'verify-full') return advice;
  return `${advice} Unlike psql, keyferry treats sslmode=${mode} as verify-full, which checks the authority and the host name.`;
}
