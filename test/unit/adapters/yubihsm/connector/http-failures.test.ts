import { expect, test } from 'vitest';
import { failureOfTransport } from '../../../../../src/adapters/yubihsm/connector/http-failures.ts';

test.each([
  ['ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED', '', 'demands a client certificate'],
  ['EPROTO', 'ssl3_read_bytes:sslv3 alert handshake failure', 'may demand a client certificate'],
  ['ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE', '', 'may demand a client certificate'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', 'self-signed certificate', 'could not be trusted'],
])('the TLS error %s names its cause', (code, message, cause) => {
  const error = Object.assign(new Error(message), { code });
  expect(failureOfTransport(error, new URL('https://127.0.0.1'), { timeoutMs: 1 }).message).toContain(cause);
});
