/**
 * Serves the report of a run as a web page that updates itself, for `status --watch --html`. Only programs on this
 * computer can reach the page, and only if they know the token in its address.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

/** When the run has ended, an open page has this long to fetch the last version. */
const LAST_LOOK_MS = 10_000;

export interface LivePage {
  readonly address: string;
  /** Replaces the page with a newer version. */
  show(page: string): void;
  /**
   * Shows the last version of the page. Resolves when a browser has fetched it, or after ten seconds. Resolves at once
   * if nobody has opened the page.
   */
  close(page: string): Promise<void>;
}

const HEADERS = {
  'content-type': 'text/html; charset=utf-8',
  'cache-control': 'no-store',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

export async function serveLivePage(first: string): Promise<LivePage> {
  const path = Buffer.from(`/${randomBytes(16).toString('hex')}/`);
  let page = first;
  let version = versionOf(first);
  let isOpened = false;
  let onLastLook: (() => void) | null = null;

  const answer = (response: ServerResponse, seen: string | undefined): void => {
    isOpened = true;
    response.on('finish', () => onLastLook?.());
    if (seen === version) response.writeHead(304, HEADERS).end();
    else response.writeHead(200, { ...HEADERS, etag: version }).end(page);
  };
  const server = createServer(({ method, url = '', headers }, response) => {
    const asked = Buffer.from(url);
    const isAllowed = method === 'GET' && asked.length === path.length && timingSafeEqual(asked, path);
    if (isAllowed) answer(response, headers['if-none-match']);
    else response.writeHead(404).end();
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(0, '127.0.0.1', resolve);
  });
  const show = (next: string): void => {
    page = next;
    version = versionOf(next);
  };
  return {
    address: `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`,
    show,
    async close(last) {
      show(last);
      if (isOpened) {
        await new Promise<void>((resolve) => {
          const timer = setTimeout(resolve, LAST_LOOK_MS);
          onLastLook = () => {
            clearTimeout(timer);
            resolve();
          };
        });
      }
      server.close();
      server.closeAllConnections();
    },
  };
}

const versionOf = (page: string): string => `"${createHash('sha256').update(page).digest('hex').slice(0, 32)}"`;
