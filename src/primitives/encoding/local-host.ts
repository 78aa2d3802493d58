/**
 * True for the names under which a server is certainly on this computer, so that a connection needs no TLS. A URL
 * writes an IPv6 address in brackets.
 */
export const isLocalHost = (host: string): boolean =>
  ['localhost', '127.0.0.1', '::1', '[::1]'].includes(host.toLowerCase());
