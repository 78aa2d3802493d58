/** Finds the policies that the manual prints, on whichever page they are. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../cli/built-cli.ts';

/** Returns the one code block of the manual that contains the marker. */
function blockWith(marker: string): string {
  const folder = join(REPOSITORY, 'docs');
  const blocks = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .flatMap((name) => [...readFileSync(join(folder, name), 'utf8').matchAll(/^```[^\n]*\n(.*?)^```/gms)])
    .map(([, block = '']) => block)
    .filter((block) => block.includes(marker));
  const [only] = blocks;
  if (only === undefined || blocks.length > 1) throw new Error(`${blocks.length} blocks of the manual have ${marker}`);
  return only;
}

export const printedVaultPolicy = (role: 'target' | 'source'): string => blockWith(`# keyferry: Vault as the ${role}`);

/** The account and Region of the printed IAM policy. */
export const PRINTED_ACCOUNT = { account: '111122223333', region: 'eu-west-1' } as const;

export const printedKeyStatement = (): string => blockWith('"Sid": "KeyferryPreparedKey"');

export const printedIamPolicy = (): string => blockWith('"Sid": "KeyferryMigration"');
