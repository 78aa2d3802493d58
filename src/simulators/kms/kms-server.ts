/**
 * Serves the simulated AWS KMS on a loopback port, for clients in other processes such as the aws command line. It uses
 * HTTP/1.1 without TLS. Wrong methods, endless bodies, and clients that never finish a request cannot harm the service.
 */
import { randomUUID } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type ListeningServer, LOOPBACK, listen } from '../listen.ts';
import { DroppedConnection, type HttpRequest, type HttpResponse } from './http-messages.ts';
import type { KmsService } from './kms-service.ts';
import { jsonResponse } from './service-error.ts';

const MAX_BODY_BYTES = 1 << 20;
const HEADERS_TIMEOUT_MS = 10_000;
const REQUEST_TIMEOUT_MS = 30_000;
const MAX_CONNECTIONS = 1_000;

export interface KmsServerOptions {
  /** 0: any free port. */
  readonly port: number;
  /** The longest time to wait for the headers and for the whole request. Tests use shorter times. */
  readonly headersTimeoutMs?: number;
  readonly requestTimeoutMs?: number;
}

/** Rejects with KeyferryError `usage` if the port is not available. The server may be closed twice. */
export async function serveKms(service: KmsService, options: KmsServerOptions): Promise<ListeningServer> {
  const server = createServer(
    {
      headersTimeout: options.headersTimeoutMs ?? HEADERS_TIMEOUT_MS,
      requestTimeout: options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS,
      connectionsCheckingInterval: 500,
      // Idle connections stay open. If the server closed one while a client sends CreateKey, the client would not know
      // whether there is a new key.
      keepAliveTimeout: 0,
    },
    (incoming, outgoing) => void exchange(service, incoming, outgoing),
  );
  server.maxConnections = MAX_CONNECTIONS;
  const port = await listen(server, options.port);
  return { url: `http://${LOOPBACK}:${port}`, close: () => close(server) };
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });
}

async function exchange(service: KmsService, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
  try {
    const body = await readBody(incoming);
    if (body === null) {
      // The rest of a body that is too large is not read.
      outgoing.once('finish', () => incoming.destroy());
      return send(outgoing, refusal(413, 'The request is too large.', { connection: 'close' }));
    }
    if (incoming.method !== 'POST') return send(outgoing, refusal(405, 'Only POST is accepted.', { allow: 'POST' }));
    send(outgoing, await service.respond(requestOf(incoming, body)));
  } catch (error) {
    if (error instanceof DroppedConnection || incoming.destroyed || outgoing.destroyed) outgoing.destroy();
    else send(outgoing, jsonResponse(500, randomUUID(), { __type: 'KMSInternalException' }));
  }
}

/** Null if the body is larger than any valid call. Rejects if the client disconnects. */
async function readBody(incoming: IncomingMessage): Promise<Buffer | null> {
  const parts: Buffer[] = [];
  let length = 0;
  for await (const part of incoming.iterator({ destroyOnReturn: false })) {
    length += (part as Buffer).length;
    if (length > MAX_BODY_BYTES) return null;
    parts.push(part as Buffer);
  }
  return Buffer.concat(parts);
}

function requestOf(incoming: IncomingMessage, body: Buffer): HttpRequest {
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(incoming.headers))
    if (value !== undefined) headers[name] = Array.isArray(value) ? value.join(',') : value;
  return { method: incoming.method ?? '', path: incoming.url ?? '', headers, body };
}

function refusal(status: number, message: string, headers: Readonly<Record<string, string>> = {}): HttpResponse {
  const response = jsonResponse(status, randomUUID(), { message });
  return { ...response, headers: { ...response.headers, ...headers } };
}

function send(outgoing: ServerResponse, response: HttpResponse): void {
  outgoing.writeHead(response.status, response.headers);
  outgoing.end(response.body);
}
