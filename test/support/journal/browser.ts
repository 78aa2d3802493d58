/** Controls a Chromium browser without a window through a pipe. https://chromedevtools.github.io/devtools-protocol */
import { spawn } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import type { Readable, Writable } from 'node:stream';
import { PROGRAMS } from '../../../scripts/test-programs.mjs';
import { temporaryFolder } from '../runner/temporary-folder.ts';

type Json = Readonly<Record<string, unknown>>;

export interface BrowserPage {
  /** Addresses that the page asked for, beside its own. */
  readonly requests: readonly string[];
  /** Uncaught errors of scripts, and everything that the policy of the page refused. */
  readonly errors: readonly string[];
  /** Returns the value of a JavaScript expression. Waits if it is a promise. */
  evaluate<T>(expression: string): Promise<T>;
  /** Resolves when the expression is true in the page. Only the timeout of the test limits the wait. */
  until(condition: string): Promise<void>;
  /** Sends a command of the DevTools protocol. */
  send(method: string, params?: Json): Promise<Json>;
}

export interface Browser {
  /** Resolves when the page has loaded. */
  open(url: string): Promise<BrowserPage>;
  close(): Promise<void>;
}

const PLACES = PROGRAMS.find(({ debianPackage }) => debianPackage === 'chromium')?.places ?? [];

export async function startBrowser(): Promise<Browser> {
  const program = PLACES.find((place) => existsSync(place)) ?? 'chromium';
  const profile = temporaryFolder();
  // Without these, Chromium needs a user other than root, a graphics card, and much shared memory. It also looks for
  // updates.
  const options = ['--no-sandbox', '--disable-gpu', '--disable-dev-shm-usage', '--disable-background-networking'];
  const child = spawn(
    program,
    ['--headless=new', '--remote-debugging-pipe', `--user-data-dir=${profile}`, '--no-first-run', ...options],
    { stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'] },
  );
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const [, , , input, output] = child.stdio as unknown as [null, null, null, Writable, Readable];
  const answers = new Map<number, { resolve(result: Json): void; reject(error: Error): void }>();
  const listeners = new Map<string, (method: string, params: Json) => void>();
  let last = 0;
  let rest = '';
  output.setEncoding('utf8').on('data', (text: string) => {
    const messages = (rest + text).split('\0');
    rest = messages.pop() ?? '';
    for (const message of messages.map((each) => JSON.parse(each))) {
      const answer = answers.get(message.id);
      answers.delete(message.id);
      if (message.error !== undefined) answer?.reject(new Error(JSON.stringify(message.error)));
      else if (answer !== undefined) answer.resolve(message.result);
      else listeners.get(message.sessionId)?.(message.method, message.params);
    }
  });
  child.once('close', () => {
    for (const { reject } of answers.values()) reject(new Error('Chromium has ended'));
  });
  const send = (method: string, params: Json = {}, sessionId?: string): Promise<Json> =>
    new Promise((resolve, reject) => {
      last += 1;
      answers.set(last, { resolve, reject });
      input.write(`${JSON.stringify({ id: last, method, params, sessionId })}\0`);
    });

  return {
    async open(url) {
      const { targetId } = await send('Target.createTarget', { url: 'about:blank' });
      const sessionId = String((await send('Target.attachToTarget', { targetId, flatten: true })).sessionId);
      const requests: string[] = [];
      const errors: string[] = [];
      const inPage = (method: string, params?: Json): Promise<Json> => send(method, params, sessionId);
      const loaded = new Promise<void>((resolve) => {
        listeners.set(sessionId, (method, params) => {
          const { request, entry, exceptionDetails } = params as Record<string, Record<string, unknown>>;
          if (method === 'Page.loadEventFired') resolve();
          if (method === 'Network.requestWillBeSent' && request?.url !== url) requests.push(String(request?.url));
          if (method === 'Runtime.exceptionThrown') errors.push(JSON.stringify(exceptionDetails));
          if (method === 'Log.entryAdded' && entry?.level === 'error') errors.push(String(entry.text));
        });
      });
      for (const domain of ['Page', 'Network', 'Runtime', 'Log']) await inPage(`${domain}.enable`);
      await inPage('Page.navigate', { url });
      await loaded;
      const evaluate = async <T>(expression: string): Promise<T> => {
        const options = { expression, awaitPromise: true, returnByValue: true };
        const { result, exceptionDetails } = await inPage('Runtime.evaluate', options);
        if (exceptionDetails !== undefined) throw new Error(JSON.stringify(exceptionDetails));
        return (result as { value: T }).value;
      };
      return {
        requests,
        errors,
        evaluate,
        until: (condition) =>
          evaluate(
            `new Promise((done) => { const look = () => ((${condition}) ? done() : setTimeout(look, 50)); look(); })`,
          ),
        send: inPage,
      };
    },
    async close() {
      await send('Browser.close').catch(() => undefined);
      await ended;
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
