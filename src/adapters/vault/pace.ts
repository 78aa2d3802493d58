/**
 * Waits after status 429 (a rate limit quota) and 412 (a node that lacks recent data). Vault has done nothing in both
 * cases, so every call may be repeated. A call keeps its place while it waits, so that later calls cannot starve it.
 */
import { asQuotaWait } from '../../device/quota-waits.ts';
import type { Reply } from './messages.ts';

export const MAX_CALLS = 8;
/** Calls give up when none of them has got through for this long. */
export const MAX_WAIT_MS = 300_000;
const FIRST_DELAY_MS = 100;
const MAX_DELAY_MS = 5000;
/** The operator hears of waits that add up to this time, and then once a minute. */
const NOTICE_AFTER_MS = 2000;
const NOTICE_EVERY_MS = 60_000;

export const isDeferred = ({ status }: Reply): boolean => status === 429 || status === 412;

export const whyDeferred = ({ status }: Reply): string =>
  status === 429 ? 'Vault limits the rate of calls (status 429)' : 'this node lacks recent data (status 412)';

export class Pace {
  readonly #device: string;
  readonly #notice: (text: string) => void;
  readonly #queue: (() => void)[] = [];
  readonly #sleepers = new Set<() => void>();
  #calls = 0;
  /** The time at which a call last got through after it had waited. */
  #progressAt = 0;
  /** The end of the latest Retry-After. It holds back all calls. */
  #resumeAt = 0;
  #noticeAt: number | undefined;
  isClosed = false;

  constructor(device: string, notice: (text: string) => void) {
    this.#device = device;
    this.#notice = notice;
  }

  /** Returns the last refusal if waiting does not help. */
  async send(send: () => Promise<Reply | null>): Promise<Reply | null> {
    const queuedAt = Date.now();
    if (this.#calls < MAX_CALLS) this.#calls += 1;
    else await new Promise<void>((resolve) => this.#queue.push(resolve));
    try {
      for (let attempt = 0; ; attempt += 1) {
        if (this.#resumeAt > Date.now()) await this.sleep(this.#resumeAt - Date.now());
        const reply = await send();
        const now = Date.now();
        if (reply === null || !isDeferred(reply)) {
          if (attempt > 0) this.#progressAt = now;
          return reply;
        }
        const { retryAfterMs = 0 } = reply;
        const delayMs = Math.max(retryAfterMs, Math.min(FIRST_DELAY_MS * 2 ** attempt, MAX_DELAY_MS));
        if (now + delayMs > Math.max(queuedAt, this.#progressAt) + MAX_WAIT_MS) return reply;
        this.#resumeAt = Math.max(this.#resumeAt, now + retryAfterMs);
        await this.sleep(delayMs, whyDeferred(reply));
      }
    } finally {
      const next = this.#queue.shift();
      if (next === undefined) this.#calls -= 1;
      else next();
    }
  }

  /** Ends early when the device is closed. */
  async sleep(ms: number, reason?: string): Promise<void> {
    if (this.isClosed) return;
    if (reason !== undefined) this.#announce(ms, reason);
    const sleeping = new Promise<void>((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#sleepers.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, ms);
      this.#sleepers.add(wake);
    });
    await asQuotaWait(this.#device, sleeping);
  }

  #announce(ms: number, reason: string): void {
    const now = Date.now();
    this.#noticeAt ??= now + NOTICE_AFTER_MS;
    if (now + ms < this.#noticeAt) return;
    this.#noticeAt = now + ms + NOTICE_EVERY_MS;
    this.#notice(`${this.#device}: ${reason}, so keyferry waits and tries again.`);
  }

  close(): void {
    this.isClosed = true;
    for (const wake of this.#sleepers) wake();
  }
}
