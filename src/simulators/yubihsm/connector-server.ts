/**
 * Serves a simulated device over HTTP as Yubico's connector does (yubihsm-connector 3.0.7): `GET /connector/status` and
 * `POST /connector/api`. It listens only on the loopback address. TLS, USB and the configuration file are not
 * supported.
 */
import { randomUUID } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type ListeningServer, LOOPBACK, listen } from '../listen.ts';
import { DroppedReply } from './faults.ts';
import type { SimulatedYubiHsm } from './simulated-yubihsm.ts';

const SHORTEST_MESSAGE = 3;
const LONGEST_MESSAGE = 3139;
/** The longest time for one request, headers and body. */
const REQUEST_TIMEOUT_MS = 10_000;
const MAX_CONNECTIONS = 1_000;
const HOSTS: readonly string[] = ['localhost', 'localhost.', '127.0.0.1', '[::1]'];

export interface ConnectorOptions {
  /** 0: any free port. */
  readonly port: number;
}

type ServedDevice = Pick<SimulatedYubiHsm, 'exchange' | 'status'>;

/** Rejects with KeyferryError `usage` if the port is not available. */
export async function serveConnector(device: ServedDevice, { port }: ConnectorOptions): Promise<ListeningServer> {
  const server = createServer({
    requestTimeout: REQUEST_TIMEOUT_MS,
    headersTimeout: REQUEST_TIMEOUT_MS,
    connectionsCheckingInterval: 500,
  });
  server.maxConnections = MAX_CONNECTIONS;
  const bound = await listen(server, port);
  const status = device.status(LOOPBACK, bound);
  server.on('request', (request, response) => {
    respond({ device, status, request, response }).catch(() => answer(response, 500));
  });
  return {
    url: `http://${LOOPBACK}:${bound}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

interface Exchange {
  readonly device: ServedDevice;
  readonly status: string;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

const METHODS: Readonly<Record<string, string>> = { '/connector/status': 'GET', '/connector/api': 'POST' };

async function respond(exchange: Exchange): Promise<void> {
  const { request, response, status } = exchange;
  response.setHeader('X-Request-ID', request.headers['x-request-id'] || randomUUID());
  if (!isAllowedHost(request.headers.host)) return answer(response, 403);
  const [path = ''] = (request.url ?? '').split('?');
  const method = Object.hasOwn(METHODS, path) ? METHODS[path] : undefined;
  if (method === undefined) return answer(response, 404);
  if (request.method !== method) {
    response.setHeader('Allow', method);
    return answer(response, 405);
  }
  if (method === 'POST') return await api(exchange);
  response.writeHead(200, { 'Content-Type': 'text/plain', 'Content-Length': status.length }).end(status);
}

/**
 * Protects against DNS rebinding: a web page in a browser on this machine could point its own host name at this server.
 */
function isAllowedHost(host: string | undefined): boolean {
  return host !== undefined && HOSTS.includes(host.replace(/:\d+$/, '').toLowerCase());
}

async function api({ device, request, response }: Exchange): Promise<void> {
  // The real connector is written in Go, which reports the length of a chunked body as -1. Such requests are refused.
  const length = Number(request.headers['content-length'] ?? -1);
  if (!Number.isInteger(length) || length < SHORTEST_MESSAGE || length > LONGEST_MESSAGE) return answer(response, 400);
  const message = await bodyOf(request);
  try {
    const reply = await device.exchange(message);
    response.writeHead(200, { 'Content-Type': 'application/octet-stream', 'Content-Length': reply.length }).end(reply);
  } catch (error) {
    if (!(error instanceof DroppedReply)) throw error;
    request.socket.destroy();
  }
}

/** Node.js ends the body after Content-Length bytes, so its size needs no second check. */
async function bodyOf(request: IncomingMessage): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk);
  return new Uint8Array(Buffer.concat(chunks));
}

function answer(response: ServerResponse, status: number): void {
  if (response.headersSent) return;
  response.writeHead(status, { 'Content-Type': 'text/plain', Connection: 'close' }).end();
}
