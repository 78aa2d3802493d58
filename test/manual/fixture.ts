import { readdirSync } from 'node:fs';
import { expect } from 'vitest';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { blockOf } from './page.ts';
import type { Reader } from './reader.ts';

export type Work = (reader: Reader, page: string) => unknown;

export interface PageFixture {
  readonly prepare?: Work;
  /** The reader does this before each command that contains the key, because the text of the page says so. */
  readonly before?: Readonly<Record<string, Work>>;
  /** The exit codes of a command, one for each time that the page types it. The default is 0. */
  readonly exitCodes?: Readonly<Record<string, readonly number[]>>;
  /** The reader presses Ctrl-C during this command, when its first item has ended. */
  readonly interrupts?: string;
  /** The test ends at this heading, and the test that pages.ts names runs the rest of the page. */
  readonly endsAt?: string;
  /** Checks what the printed output does not show. `reader.seen` has the output of the page. */
  readonly check?: Work;
}

export type PageFixtures = Readonly<Record<string, PageFixture>>;

export const shows =
  (...texts: readonly (string | RegExp)[]): Work =>
  (reader) => {
    for (const text of texts) expect(reader.seen).toMatch(text);
  };
export const typing =
  (...commands: readonly string[]): Work =>
  (reader) =>
    reader.do(...commands);
export const saving =
  (language: string, name: string): Work =>
  (reader, page) =>
    reader.write(name, blockOf(page, language));
export const filesIn = (reader: Reader, ending: string): string[] =>
  readdirSync(reader.dir, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith(ending));

export const FINGERPRINT = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/;

/** AWS gives out one import token per second. The tests of the quotas wait for that, and these do not. */
export const withoutQuotas: Work = (reader) => {
  const devices = reader.read('devices.yaml');
  const quotas = `$&    quotas: ${JSON.stringify(NO_QUOTAS)}\n`;
  reader.write('devices.yaml', devices.replace(/^ {4}adapter: kms\b.*\n/gm, quotas));
};

/** Writes the evidence with the defaults of the command, and returns what its verification prints. */
export const signedEvidence = (reader: Reader): Promise<string> =>
  reader.do(
    'openssl ecparam -name prime256v1 -genkey -noout -out operator.pem',
    'openssl pkey -in operator.pem -pubout -out operator.pub',
    'keyferry evidence',
    'keyferry evidence verify evidence --key operator.pub',
  );
