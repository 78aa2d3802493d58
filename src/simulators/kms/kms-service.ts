/**
 * The simulated AWS KMS of one account and region. It answers HTTP requests like the real endpoint (AWS JSON 1.1).
 * src/simulators/README.md lists what is not simulated.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { FaultChooser } from '../planned-faults.ts';
import { type AccountRegion, iamArn } from './arn.ts';
import { meetDeadlines } from './deadlines.ts';
import { hideNewKeys, Staleness } from './eventual-consistency.ts';
import type { KmsFault, KmsFaultPlan } from './faults.ts';
import type { HttpRequest, HttpResponse } from './http-messages.ts';
import { DroppedConnection } from './http-messages.ts';
import { WrappingKeys } from './import-token.ts';
import { readStatements, type Statement } from './key-policy.ts';
import type { UsageRecord } from './key-record.ts';
import { type Entry, KeyStore } from './key-store.ts';
import type { Operation, OperationContext, Output } from './operation.ts';
import { NOT_SIMULATED, OPERATIONS } from './operation-table.ts';
import { requirePermissions } from './permissions.ts';
import { Regions } from './regions.ts';
import { RequestQuotas, throttle } from './request-quotas.ts';
import { jsonResponse, refuse, ServiceError } from './service-error.ts';
import { EXAMPLE_CREDENTIALS, requireSignature, signedRegion } from './signature-v4.ts';

export type { HttpRequest, HttpResponse } from './http-messages.ts';

export type SignatureMode = 'off' | 'format' | 'full';

export interface KmsServiceOptions {
  /** The folder for the state. Null: the state is in memory and lost on close. */
  readonly stateDir: string | null;
  /** Twelve digits. Default: DEFAULT_ACCOUNT. */
  readonly account?: string;
  /** A real account for which this one stands in a rehearsal. Key policies may name either. */
  readonly policyAccount?: string | undefined;
  readonly region: string;
  /**
   * off: signatures are ignored.
   * format: a signature must be present and well-formed.
   * full: the signature is verified. The clocks of client and service may differ by up to 5 minutes.
   */
  readonly signatures: SignatureMode;
  /** For `full`: maps access key ids to secret access keys. Default: EXAMPLE_CREDENTIALS. */
  readonly credentials?: Readonly<Record<string, string>>;
  /** The IAM policy of the caller, as JSON. Calls must then be allowed by it and by the key policies. */
  readonly iamPolicy?: string | undefined;
  readonly faults?: KmsFaultPlan;
  /** enforce: answers ThrottlingException above `quotas`. Default: `ignore`. */
  readonly rates?: 'ignore' | 'enforce';
  /** Requests per second for each operation. They override DEFAULT_QUOTAS. */
  readonly quotas?: Readonly<Record<string, number>>;
  /** Returns milliseconds since the epoch. Default: the clock of this machine. */
  readonly clock?: () => number;
  /**
   * For tests and demos: the number of wrapping keys of each size that GetParametersForImport uses in turn.
   * Absent: every call gets a new key, as from the real service.
   */
  readonly poolSize?: number;
  /** For tests: private keys (PEM, PKCS#8) that GetParametersForImport uses in turn for requests of their size. */
  readonly wrappingKeys?: readonly string[];
  /**
   * strict (default): only the newest import token of a key is valid, and only once.
   * lenient: every token is valid until it expires, any number of times.
   */
  readonly tokens?: 'strict' | 'lenient';
}

/** The account number in the examples of AWS's documentation. */
export const DEFAULT_ACCOUNT = '123456789012';

export interface KmsService {
  readonly account: string;
  readonly region: string;
  /**
   * Errors are returned as responses, with two exceptions. It rejects with DroppedConnection if a planned fault says
   * so, and with KeyferryError (`disk-full`, `device-busy`) if the state folder cannot be written.
   */
  respond(request: HttpRequest): Promise<HttpResponse>;
  /** May be called twice. */
  close(): Promise<void>;
}

/** Rejects with KeyferryError `simulator-state`, `state-unsafe`, `state-unwritable` or `device-busy`. */
export async function openKmsService(options: KmsServiceOptions): Promise<KmsService> {
  return new SimulatedKms(options);
}

/** The operations that GetKeyLastUsage reports. */
const USES = /^(Decrypt|DeriveSharedSecret|Encrypt|GenerateDataKey.*|GenerateMac|ReEncrypt|Sign|Verify|VerifyMac)$/;
const TARGET_PREFIX = 'TrentService.';
const DEFAULT_DELAY_MS = 10;
/** Real requests have a few kilobytes. */
const MAX_BODY_BYTES = 1 << 20;

class SimulatedKms implements KmsService {
  readonly account: string;
  readonly region: string;
  readonly #options: KmsServiceOptions;
  readonly #place: AccountRegion;
  readonly #iamPolicy: readonly Statement[] | null;
  readonly #store: KeyStore;
  readonly #regions: Regions;
  readonly #wrappingKeys: WrappingKeys;
  readonly #faults: FaultChooser<KmsFault>;
  readonly #quotas: RequestQuotas;
  readonly #staleness = new Staleness();
  readonly #clock: () => number;
  readonly #others = new Map<string, SimulatedKms>();
  #isClosed = false;

  constructor(options: KmsServiceOptions) {
    this.#options = options;
    this.account = options.account ?? DEFAULT_ACCOUNT;
    this.region = options.region;
    this.#place = { account: this.account, region: this.region, policyAccount: options.policyAccount };
    this.#iamPolicy = options.iamPolicy === undefined ? null : readStatements(options.iamPolicy, 'iam');
    this.#store = new KeyStore(options.stateDir, this.#place);
    this.#regions = new Regions(options.stateDir, this.#place);
    this.#wrappingKeys = new WrappingKeys({ poolSize: options.poolSize, given: options.wrappingKeys ?? [] });
    this.#faults = new FaultChooser(options.faults, ({ operation }) => operation);
    this.#quotas = new RequestQuotas(options.quotas ?? {});
    this.#clock = options.clock ?? Date.now;
  }

  async respond(request: HttpRequest): Promise<HttpResponse> {
    const other = this.#otherRegion(signedRegion(request));
    if (other !== undefined) return await other.respond(request);
    const requestId = randomUUID();
    try {
      return this.#dated(jsonResponse(200, requestId, await this.#answer(request, requestId)));
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      return this.#dated(jsonResponse(error.status, requestId, error.body));
    }
  }

  /**
   * A client with one endpoint sends it the requests for all Regions. They are served if the state folder has that
   * Region. For any other Region, the signature is refused, as in AWS.
   */
  #otherRegion(region: string | undefined): SimulatedKms | undefined {
    if (region === undefined || region === this.region || this.#options.stateDir === null) return undefined;
    if (!this.#others.has(region) && this.#regions.names().includes(region))
      this.#others.set(region, new SimulatedKms({ ...this.#options, region }));
    return this.#others.get(region);
  }

  /** The SDK compares this date with the clock of its computer. */
  #dated(response: HttpResponse): HttpResponse {
    return { ...response, headers: { ...response.headers, date: new Date(this.#clock()).toUTCString() } };
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const other of this.#others.values()) await other.close();
    await this.#wrappingKeys.close();
    this.#store.close();
    this.#regions.close();
  }

  async #answer(request: HttpRequest, requestId: string): Promise<Readonly<Record<string, unknown>> | null> {
    const { name, operation, body } = readRequest(request);
    const nowMs = this.#clock();
    const { signatures: mode, credentials = EXAMPLE_CREDENTIALS } = this.#options;
    requireSignature(request, { mode, region: this.region, credentials, nowMs });
    const faults = this.#faults.all(name);
    if (faults.some(({ kind }) => kind === 'drop-before')) throw new DroppedConnection();
    this.#refusePlanned(name, faults, (body as { readonly MultiRegion?: unknown } | null)?.MultiRegion === true);
    if (this.#options.rates === 'enforce') this.#quotas.take(name, nowMs);
    this.#store.refresh();
    meetDeadlines(this.#store, nowMs, (id) => this.#regions.having(id, nowMs).length > 0);
    const context = this.#context(operation, faults, nowMs);
    if (this.#iamPolicy !== null) requirePermissions(name, body, context, this.#store);
    const output = await operation.run(context, body);
    if (USES.test(name)) this.#noteUse(output ?? {}, { operation: name, atMs: nowMs, requestId });
    for (const { kind, ms } of faults) if (kind === 'delay') await sleep(ms ?? DEFAULT_DELAY_MS);
    if (faults.some(({ kind }) => kind === 'lose-reply')) throw new DroppedConnection();
    return output;
  }

  /** ReEncrypt uses two keys. */
  #noteUse({ KeyId, SourceKeyId }: NonNullable<Output>, usage: Omit<UsageRecord, 'keyId'>): void {
    const ids = [KeyId, SourceKeyId].flatMap((arn) => (typeof arn === 'string' ? [arn.split('/').at(-1) ?? ''] : []));
    const entries = ids.map((keyId): Entry => ({ kind: 'usage', usage: { keyId, ...usage } }));
    this.#store.change(() => ({ entries, result: null }));
  }

  #refusePlanned(operation: string, faults: readonly KmsFault[], isMultiRegion: boolean): void {
    for (const { kind } of faults) {
      if (kind === 'throttle') throttle();
      if (kind === 'internal-error') refuse('KMSInternalException');
      if (kind === 'invalid-state') refuse('KMSInvalidStateException');
      if (kind === 'access-denied' || (kind === 'no-linked-role' && isMultiRegion))
        refuse('AccessDeniedException', `User: ${this.#callerArn} is not authorized to perform: kms:${operation}`);
    }
  }

  get #callerArn(): string {
    return iamArn(this.#place, 'user/keyferry');
  }

  #context(operation: Operation, faults: readonly KmsFault[], nowMs: number): OperationContext {
    const store = this.#store;
    const stale = faults.find(({ kind }) => kind === 'stale');
    const rule =
      stale === undefined
        ? null
        : { reads: stale.reads ?? 1, ms: stale.ms ?? 0, isFlipping: stale.isFlipping === true };
    const own = operation.isRead ? this.#staleness.view(store, nowMs) : this.#staleness.changeView(store, nowMs);
    const view = this.#regions.synchronized(own, nowMs);
    return {
      place: this.#place,
      callerArn: this.#callerArn,
      iamPolicy: this.#iamPolicy,
      nowMs,
      view,
      secret: store.secret,
      wrappingKeys: this.#wrappingKeys,
      areTokensLenient: this.#options.tokens === 'lenient',
      rotationMs: faults.find(({ kind }) => kind === 'slow-rotation')?.ms ?? 0,
      change: (act) =>
        store.change(() => {
          const change = act(view);
          if (rule === null) return change;
          this.#staleness.hide(change.entries, store, { rule, nowMs });
          return { ...change, entries: hideNewKeys(change.entries, store, rule, nowMs) };
        }),
      regionsWith: (id) => this.#regions.having(id, nowMs),
      keyIn: (region, id) => this.#regions.key(region, id, nowMs),
      changeIn: (region, act) =>
        this.#regions.change(region, nowMs, (state) =>
          rule === null ? act(state) : hideNewKeys(act(state), state, rule, nowMs),
        ),
    };
  }
}

interface ReadRequest {
  readonly name: string;
  readonly operation: Operation;
  readonly body: unknown;
}

/** Throws ServiceError `UnknownOperationException`, `UnsupportedOperationException` or `SerializationException`. */
function readRequest({ method, path, headers, body }: HttpRequest): ReadRequest {
  const target = headers['x-amz-target'] ?? '';
  const name = target.startsWith(TARGET_PREFIX) ? target.slice(TARGET_PREFIX.length) : '';
  if (NOT_SIMULATED.has(name)) refuse('UnsupportedOperationException', `${name} is not simulated.`);
  const operation = OPERATIONS.get(name);
  const isOurs = method === 'POST' && path === '/' && isJson(headers['content-type']);
  if (operation === undefined || !isOurs) return refuse('UnknownOperationException');
  if (body.length > MAX_BODY_BYTES) return refuse('SerializationException');
  try {
    // An empty body means that there is no input.
    const text = new TextDecoder('utf-8', { fatal: true }).decode(body);
    return { name, operation, body: text === '' ? {} : JSON.parse(text) };
  } catch {
    return refuse('SerializationException');
  }
}

const isJson = (contentType: string | undefined): boolean =>
  /^application\/(x-amz-json-1\.1|json)\s*(;|$)/i.test(contentType ?? '');
