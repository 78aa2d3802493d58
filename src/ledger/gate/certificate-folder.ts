/**
 * Reads the certificates that people have put into the folder of a migration. Such a file counts as the certificate of
 * a successor only if its device cannot store it.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { BoundDevice, OtherObject } from '../../device/adapter.ts';
import { certificatesIn, hasExpired, roleOf } from '../../device/certificate-files.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import type { Locator } from '../../keys/key-record.ts';
import { spkiSha256 } from '../../keys/public-key.ts';
import { addTo } from '../../lists-by-key.ts';
import { refOn } from '../../proof/material.ts';
import { statIfThere } from '../../storage/read-file.ts';

export interface CertificateFile {
  readonly path: string;
  readonly role: OtherObject['role'];
}

export class CertificateFolder {
  /** Maps the SHA-256 of a public key to the files with a valid certificate of it. */
  readonly #files = new Map<string, CertificateFile[]>();

  static async read(path: string): Promise<CertificateFolder> {
    const folder = new CertificateFolder();
    for (const name of (await statIfThere(path))?.isDirectory() ? readdirSync(path) : [])
      if (!name.startsWith('.')) folder.#add(join(path, name));
    return folder;
  }

  /** Returns the files that count as certificates of this key. */
  async filesFor(holder: BoundDevice, key: Locator): Promise<readonly CertificateFile[]> {
    if (this.#files.size === 0) return [];
    const files: CertificateFile[] = [];
    for (const file of this.#files.get(spkiSha256(await holder.device.publicKey(refOn(holder, key)))) ?? []) {
      const [findings = []] = await holder.device.preview('store-certificate', [{ path: file.path }], null);
      if (findings.some(({ cause }) => cause === 'lost-certificates')) files.push(file);
    }
    return files;
  }

  #add(path: string): void {
    try {
      for (const certificate of certificatesIn(path))
        if (!hasExpired(certificate))
          addTo(this.#files, spkiSha256(certificate.publicKey.export({ type: 'spki', format: 'der' })), {
            path,
            role: roleOf(certificate),
          });
    } catch (error) {
      // The plan of `migrate` names the files that are no certificates.
      if (!(error instanceof KeyferryError)) throw error;
    }
  }
}
