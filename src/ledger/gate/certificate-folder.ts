/**
 * Reads the certificates that people have put into the folder of a migration, and compares them with their requests.
 * Such a file counts as the certificate of a successor only if its device cannot store it.
 */
import type { X509Certificate } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { BoundDevice, OtherObject } from '../../device/adapter.ts';
import { byAge, certificatesIn, hasExpired, publicKeyIn, requestIn, roleOf } from '../../device/certificate-files.ts';
import {
  type Certificates,
  certificatesOfKey,
  changesAgainst,
  type Request,
  recordedRequest,
  requestLike,
} from '../../device/returned-certificates.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { allowedChanges, type CertificateChange } from '../../keys/certificate-changes.ts';
import type { Locator } from '../../keys/key-record.ts';
import { spkiSha256 } from '../../keys/public-key.ts';
import { addTo } from '../../lists-by-key.ts';
import { refOn } from '../../proof/material.ts';
import { statIfThere } from '../../storage/read-file.ts';
import type { Choices } from '../current-migration.ts';
import type { KeyEntry } from '../entry.ts';

interface CertificateFile {
  readonly path: string;
  readonly certificate: X509Certificate;
  readonly role: OtherObject['role'];
}

export interface JudgedFile extends CertificateFile {
  /** All differences from the request. */
  readonly changes: readonly CertificateChange[];
  /** The differences that the migration does not accept. */
  readonly refused: readonly CertificateChange[];
}

export interface Replacement {
  readonly from: BoundDevice;
  readonly old: Locator;
  readonly entry: KeyEntry | undefined;
  readonly to: BoundDevice;
  readonly successor: Locator;
}

type Settings = Pick<Choices, 'inputs' | 'requests'>;

interface Answers {
  /** The file with the fewest refused differences comes first. */
  readonly files: readonly JudgedFile[];
  readonly oldCertificates: Certificates;
}

export class CertificateFolder {
  /** Maps the SHA-256 of a public key to the files with a valid certificate of it. */
  readonly #files = new Map<string, CertificateFile[]>();
  /** Maps a folder to its CSRs, by the same digests. It is read only if the ledger lacks a CSR. */
  readonly #requests = new Map<string, Promise<ReadonlyMap<string, Request>>>();

  static async read(path: string): Promise<CertificateFolder> {
    const folder = new CertificateFolder();
    for (const file of await filesIn(path)) folder.#add(file);
    return folder;
  }

  /** Returns the files that count as certificates of this key, if they fit its request. */
  async filesFor(holder: BoundDevice, key: Locator): Promise<readonly CertificateFile[]> {
    if (this.#files.size === 0) return [];
    return await this.unstorable(holder, this.#files.get(await publicKeyOf(holder, key)) ?? []);
  }

  /** Returns those of the files that the device cannot store. */
  async unstorable<File extends CertificateFile>(holder: BoundDevice, files: readonly File[]): Promise<File[]> {
    const unstorable: File[] = [];
    for (const file of files) {
      const [findings = []] = await holder.device.preview('store-certificate', [{ path: file.path }], null);
      if (findings.some(({ cause }) => cause === 'lost-certificates')) unstorable.push(file);
    }
    return unstorable;
  }

  /** Returns null if no file has a certificate of the successor. */
  async answersFor(replacement: Replacement, choices: Settings): Promise<Answers | null> {
    if (this.#files.size === 0) return null;
    const { from, old, entry, to, successor } = replacement;
    const publicKey = await publicKeyOf(to, successor);
    const found = this.#files.get(publicKey);
    if (found === undefined) return null;
    const oldCertificates = await certificatesOfKey(from, refOn(from, { ...old, fingerprint: null }));
    const request = requestLike(oldCertificates) ?? (await this.#writtenRequest(entry, publicKey, choices));
    const allowed = allowedChanges(choices.inputs);
    const files = found.map((file): JudgedFile => {
      const changes = changesAgainst(file.certificate, request);
      return { ...file, changes, refused: changes.filter(({ name }) => !allowed.includes(name)) };
    });
    files.sort((one, other) => one.refused.length - other.refused.length || one.changes.length - other.changes.length);
    return { files, oldCertificates };
  }

  /** People can move or replace the file of a CSR, so it counts only if no journal has its content. */
  async #writtenRequest(entry: KeyEntry | undefined, publicKey: string, choices: Settings): Promise<Request> {
    const folder = choices.requests;
    const recorded = recordedRequest(entry?.request, publicKey);
    if (recorded !== null) return recorded;
    const requests = this.#requests.get(folder) ?? requestsIn(folder);
    this.#requests.set(folder, requests);
    // The run that has written the CSR may be in a state directory that is lost.
    const mayBeRequested =
      entry?.successor === undefined || entry.hasRequest || (choices.inputs.subject && entry.everUses.includes('sign'));
    return (await requests).get(publicKey) ?? (mayBeRequested ? 'unknown' : 'none');
  }

  /** If a file has several certificates of one key, only the newest one counts, as for store-certificate. */
  #add(path: string): void {
    try {
      for (const certificate of certificatesIn(path).sort(byAge)) {
        const publicKey = spkiSha256(publicKeyIn(certificate));
        if (hasExpired(certificate) || this.#files.get(publicKey)?.at(-1)?.path === path) continue;
        addTo(this.#files, publicKey, { path, certificate, role: roleOf(certificate) });
      }
    } catch (error) {
      // The plan of `migrate` names the files that are no certificates.
      if (!(error instanceof KeyferryError)) throw error;
    }
  }
}

const publicKeyOf = async (holder: BoundDevice, key: Locator): Promise<string> =>
  spkiSha256(await holder.device.publicKey(refOn(holder, key)));

async function filesIn(folder: string): Promise<readonly string[]> {
  const names = (await statIfThere(folder))?.isDirectory() ? readdirSync(folder) : [];
  return names.filter((name) => !name.startsWith('.')).map((name) => join(folder, name));
}

async function requestsIn(folder: string): Promise<ReadonlyMap<string, Request>> {
  const requests = new Map<string, Request>();
  for (const path of await filesIn(folder)) {
    const request = requestIn(path);
    if (request === null) continue;
    const publicKey = spkiSha256(request.spki);
    const isRival = requests.has(publicKey) && !isDeepStrictEqual(requests.get(publicKey), request);
    requests.set(publicKey, isRival ? 'unknown' : request);
  }
  return requests;
}
