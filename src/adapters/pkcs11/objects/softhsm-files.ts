/**
 * Counts the objects of a SoftHSM token by its files. A process that writes to such a token can overlook for ever what
 * another one has written just before, and no call of PKCS#11 shows that (seen with SoftHSM 2.6.1).
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { programEnvironment } from '../../../primitives/storage/program-environment.ts';

/** Returns null if the token is not found, or keeps its objects in a database. The places are from softhsm2.conf(5). */
export function countObjectFiles(serial: string): number | null {
  try {
    const usual = [
      join(homedir(), '.config/softhsm2/softhsm2.conf'),
      '/etc/softhsm/softhsm2.conf',
      '/etc/softhsm2.conf',
    ];
    const settings = readFileSync(programEnvironment().SOFTHSM2_CONF ?? usual.find(existsSync) ?? '', 'utf8');
    const [, tokens = ''] = /^\s*directories\.tokendir\s*=\s*([^#\n]*[^#\s])/m.exec(settings) ?? [];
    // The folder of a token has a UUID as its name, which ends with the serial number.
    const [folder, ...others] = readdirSync(tokens).filter((name) => name.replaceAll('-', '').endsWith(serial));
    const files = folder === undefined || others.length > 0 ? [] : readdirSync(join(tokens, folder));
    return files.includes('token.object') ? files.filter((name) => name.endsWith('.object')).length - 1 : null;
  } catch {
    return null;
  }
}
