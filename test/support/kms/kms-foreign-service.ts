/**
 * The foreign key management service: a server on this computer that uses the documented protocol of AWS KMS. It was
 * written only from the API reference and shares no code with keyferry's simulator. Options turn on the differences
 * that other services have. It counts the requests, and tests can read all its keys.
 */
import { randomUUID } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type ForeignKey, newForeignKey } from './kms-foreign-keys.ts';
import { FOREIGN_OPERATIONS, type ForeignFixture } from './kms-foreign-operations.ts';
import { ForeignRefusal, type ForeignWays, USUAL_WAYS } from './kms-foreign-ways.ts';

export interface ForeignService {
  readonly url: string;
  readonly keys: Map<string, ForeignKey>;
  /** Name → key id. */
  readonly aliases: Map<string, string>;
  /** Operation → how often it was asked for. */
  readonly asked: Map<string, number>;
  /** Is called when a request has arrived and nothing was done yet. */
  onRequest: (operation: string, nth: number) => void;
  /** Ends the connection after the nth call of an operation was carried out; its answer is lost. */
  loseAnswer(operation: string, nth: number): void;
  close(): Promise<void>;
}

export async function openForeignKms(
  given: Partial<ForeignWays> = {},
  keys: readonly ForeignKey[] = [],
): Promise<ForeignService> {
  const ways = { ...USUAL_WAYS, ...given };
  const fixture: ForeignFixture = { ways, keys: new Map(), aliases: new Map(), tokens: new Map(), behind: new Map() };
  for (const key of keys) fixture.keys.set(key.id, key);
  if (ways.hasPredefinedAliases) {
    const managed = newForeignKey({ manager: 'AWS', origin: 'AWS_KMS', state: 'Enabled' });
    fixture.keys.set(managed.id, managed);
    fixture.aliases.set('alias/aws/s3', managed.id);
  }
  const asked = new Map<string, number>();
  const lost = new Set<string>();

  const respond = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const body = await textOf(request);
    if (ways.delayMs > 0) await new Promise((resolve) => setTimeout(resolve, ways.delayMs));
    if (ways.closesConnections) response.setHeader('connection', 'close');
    response.setHeader('content-type', 'application/x-amz-json-1.1').setHeader('x-amzn-requestid', randomUUID());
    const operation = `${request.headers['x-amz-target']}`.replace('TrentService.', '');
    const nth = (asked.get(operation) ?? 0) + 1;
    asked.set(operation, nth);
    service.onRequest(operation, nth);
    if (ways.unknownAnswer !== null && ways.unknownOperations.includes(operation)) {
      const [status, answer] = ways.unknownAnswer;
      response.writeHead(status, { 'content-type': answer.startsWith('{') ? 'application/json' : 'text/html' });
      response.end(answer);
      return;
    }
    try {
      const answer = carryOut(fixture, operation, request, body);
      if (lost.delete(`${operation} ${nth}`)) request.socket.destroy();
      // Operations without members in their answer have no body at all.
      response.end(answer === null ? '' : JSON.stringify(ways.unknownMembers ? { ...answer, Novelty: {} } : answer));
    } catch (error) {
      if (error instanceof ForeignRefusal) refuse(response, error, ways);
      else throw error;
    }
  };

  const server = createServer((request, response) => void respond(request, response));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const service: ForeignService = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    keys: fixture.keys,
    aliases: fixture.aliases,
    asked,
    onRequest: () => undefined,
    loseAnswer: (operation, nth) => void lost.add(`${operation} ${nth}`),
    close: async () => {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
  return service;
}

async function textOf(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks).toString();
}

function carryOut(fixture: ForeignFixture, operation: string, request: IncomingMessage, body: string): object | null {
  const { ways } = fixture;
  if (!/^AWS4-HMAC-SHA256 Credential=[^/]+\/\d{8}\//.test(request.headers.authorization ?? '')) {
    throw new ForeignRefusal('MissingAuthenticationTokenException', 'Missing Authentication Token');
  }
  const handle = FOREIGN_OPERATIONS[operation];
  if (handle === undefined || ways.unknownOperations.includes(operation)) {
    throw new ForeignRefusal('UnknownOperationException', '');
  }
  if (ways.unsupportedOperations.includes(operation)) {
    throw new ForeignRefusal('UnsupportedOperationException', `${operation} is not supported here`);
  }
  return handle(fixture, JSON.parse(body) as Readonly<Record<string, never>>);
}

function refuse(response: ServerResponse, { name, message, published }: ForeignRefusal, ways: ForeignWays): void {
  response.statusCode = ways.statuses === 'published' ? published : 400;
  const namespaced = `com.amazonaws.kms#${name}`;
  const addressed = `${name}:http://internal.amazon.com/`;
  const text = ways.errorText === 'none' ? {} : { [ways.errorText]: message };
  const said: Readonly<Record<ForeignWays['errorName'], object>> = {
    short: { __type: name },
    namespaced: { __type: namespaced },
    addressed: { __type: addressed },
    code: { code: name },
    'header-only': {},
    'namespaced-header': {},
  };
  if (ways.errorName === 'header-only') response.setHeader('x-amzn-errortype', addressed);
  if (ways.errorName === 'namespaced-header') response.setHeader('x-amzn-errortype', namespaced);
  response.end(JSON.stringify({ ...said[ways.errorName], ...text }));
}
