import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { KmsFault } from '../../../../src/simulators/kms/faults.ts';
import { serveKms } from '../../../../src/simulators/kms/kms-server.ts';
import type { ListeningServer } from '../../../../src/simulators/listen.ts';
import { aKmsService, type KmsUnderTest } from '../../../support/kms/kms-service-client.ts';

const open: ListeningServer[] = [];
afterEach(async () => {
  for (const server of open.splice(0)) await server.close();
});

async function served(
  fault?: KmsFault,
  timeouts: { readonly headersTimeoutMs?: number; readonly requestTimeoutMs?: number } = {},
): Promise<{ readonly url: string; readonly kms: KmsUnderTest }> {
  const kms = await aKmsService({ faults: { faults: fault === undefined ? [] : [fault] } });
  const server = await serveKms(kms.service, { port: 0, ...timeouts });
  open.push(server);
  return { url: server.url, kms };
}

const post = (url: string, operation: string, body = '{}'): Promise<Response> =>
  fetch(url, {
    method: 'POST',
    headers: { 'x-amz-target': `TrentService.${operation}`, 'content-type': 'application/x-amz-json-1.1' },
    body,
  });

/** Sends bytes and gives what comes back until the connection ends. */
function raw(url: string, ...parts: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    let text = '';
    const socket = connect(Number(new URL(url).port), '127.0.0.1', () => {
      for (const part of parts) socket.write(part);
    });
    socket.setEncoding('utf8').on('data', (part: string) => {
      text += part;
    });
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(text));
  });
}

describe('the served simulator', () => {
  it('answers over HTTP in the same way as in the process', async () => {
    const { url, kms } = await served();
    const { KeyMetadata } = (await (await post(url, 'CreateKey')).json()) as { KeyMetadata: { KeyId: string } };
    expect((await kms.call('DescribeKey', { KeyId: KeyMetadata.KeyId })).KeyMetadata).toEqual(KeyMetadata);
    const empty = await post(url, 'DisableKey', JSON.stringify({ KeyId: KeyMetadata.KeyId }));
    expect([empty.status, await empty.text(), empty.headers.get('content-length')]).toEqual([200, '', '0']);
    expect(empty.headers.get('x-amzn-requestid')).toMatch(/^[0-9a-f-]{36}$/);
  });

  it('never closes an idle connection, because the next CreateKey may be on its way', async () => {
    // Otherwise this header would tell after how many seconds.
    expect((await post((await served()).url, 'ListKeys')).headers.get('keep-alive')).toBeNull();
  });

  it('listens on the loopback address only', async () => {
    expect((await served()).url).toMatch(/^http:\/\/127\.0\.0\.1:\d+$/);
  });

  it('ends the connection if a planned fault says so', async () => {
    const { url, kms } = await served({ operation: 'CreateKey', kind: 'lose-reply', nth: 1 });
    await expect(post(url, 'CreateKey')).rejects.toThrow();
    expect((await kms.call('ListKeys')).Keys).toHaveLength(1);
    expect((await post(url, 'CreateKey')).status).toBe(200);
  });

  it('refuses a port that is in use', async () => {
    const { url, kms } = await served();
    const port = Number(new URL(url).port);
    await expect(serveKms(kms.service, { port })).rejects.toMatchObject({
      code: 'usage',
      message: expect.stringContaining('in use'),
    });
  });
});

describe('invalid requests', () => {
  it.each([
    ['GET', (url: string) => fetch(url), 405],
    ['PUT', (url: string) => fetch(url, { method: 'PUT', body: 'x' }), 405],
    ['no target', (url: string) => fetch(url, { method: 'POST', body: '{}' }), 400],
    ['no JSON', (url: string) => post(url, 'ListKeys', 'x'), 400],
    ['a body without end', (url: string) => post(url, 'ListKeys', 'x'.repeat(3 << 20)), 413],
    [
      'a header as large as a book',
      (url: string) => fetch(url, { method: 'POST', headers: { a: 'x'.repeat(60_000) } }),
      431,
    ],
  ])('%s', async (_what, act, status) => {
    const { url } = await served();
    const answer = await act(url).then(
      (response) => response.status,
      () => 'connection ended',
    );
    // A client that is still sending when the refusal comes may meet the end of the connection first.
    expect(status === 413 ? [413, 'connection ended'] : [status]).toContain(answer);
    expect((await post(url, 'ListKeys')).status).toBe(200);
  });

  it('random bytes instead of HTTP get an error', async () => {
    const { url } = await served();
    expect(await raw(url, '\x16\x03\x01\x02\x00 not http\r\n\r\n')).toMatch(/^HTTP\/1\.1 400/);
    expect((await post(url, 'ListKeys')).status).toBe(200);
  });

  it('a client that never finishes its request is disconnected', async () => {
    const { url } = await served(undefined, { headersTimeoutMs: 200, requestTimeoutMs: 400 });
    const [headers, body] = await Promise.all([
      raw(url, 'POST / HTTP/1.1\r\nHost: x\r\n'),
      raw(url, 'POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n', '{'),
    ]);
    expect(headers).toMatch(/^HTTP\/1\.1 408/);
    expect(body).toMatch(/^HTTP\/1\.1 408/);
  });

  it('a client that disconnects early changes nothing', async () => {
    const { url, kms } = await served();
    const gone = connect(Number(new URL(url).port), '127.0.0.1');
    gone.write(
      'POST / HTTP/1.1\r\nHost: x\r\nX-Amz-Target: TrentService.CreateKey\r\nContent-Type: application/x-amz-json-1.1\r\nContent-Length: 2\r\n\r\n{',
    );
    await new Promise((resolve) => setTimeout(resolve, 50));
    gone.destroy();
    expect((await post(url, 'ListKeys')).status).toBe(200);
    expect((await kms.call('ListKeys')).Keys).toEqual([]);
  });
});
