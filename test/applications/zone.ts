/** A DNS zone for the tests of DNSSEC signers, and its validation against the DS records of its parent. */
import { expect } from 'vitest';
import type { ApplicationFixture } from './fixture.ts';

export const ZONE = 'example.org';

export function writeZone(fixture: ApplicationFixture): void {
  fixture.writeLines(
    `${ZONE}.zone`,
    `${ZONE}. 3600 IN SOA ns.${ZONE}. admin.${ZONE}. 1 3600 600 86400 600`,
    `${ZONE}. 3600 IN NS ns.${ZONE}.`,
    `ns.${ZONE}. 3600 IN A 192.0.2.53`,
  );
}

/** The file `parent.ds` stands for the parent zone. The program asks no server. */
const validate = (file: string): string => `ldns-verify-zone -k parent.ds ${file}`;

export async function expectValid(fixture: ApplicationFixture, ...files: readonly string[]): Promise<void> {
  for (const file of files) expect(await fixture.do(validate(file))).toContain('Zone is verified and complete');
}

export async function expectBogus(fixture: ApplicationFixture, file: string): Promise<void> {
  await fixture.expectRefusal(validate(file), /No keys with the keytag and algorithm from the RRSIG found for example/);
}
