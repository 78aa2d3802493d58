/**
 * Reads the certificates in the folder of a migration, and judges those of a successor together with the ones on its
 * device. A file counts only if the device cannot store it. That holds for the certificates of a moved key too.
 */

import { X509Certificate } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type BoundDevice, type Finding, isKind, notYet, type OtherObject } from '../../device/adapter.ts';
import {
  byAge,
  certificatesIn,
  digestOf,
  hasExpired,
  movedEnding,
  publicKeyIn,
  requestIn,
  roleOf,
} from '../../device/certificate-files.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { refOn } from '../../device/proof/material.ts';
import {
  type Certificates,
  certificatesOfKey,
  certificatesToReplace,
  type Demand,
  inheritanceOf,
  judgeCertificate,
  oldInWords,
  parsed,
  type Request,
  recordedRequest,
  withIssuers,
} from '../../device/returned-certificates.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { allowedChanges, type CertificateChange, isAllowedChange } from '../../primitives/keys/certificate-changes.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import type { Choices } from '../../records/ledger/current-migration.ts';
import type { RecordedRequest } from '../assessment/recorded.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';

interface CertificateFile {
  readonly path: string;
  readonly certificate: X509Certificate;
  /** All certificates in the file. */
  readonly all: readonly X509Certificate[];
}

/** A certificate of the successor, judged against one demand. */
export interface Judged {
  /** Absent if the certificate is only on the device. */
  readonly file?: CertificateFile | undefined;
  readonly isStored: boolean;
  readonly role: OtherObject['role'];
  readonly changes: readonly CertificateChange[];
  /** The changes that the migration does not accept. */
  readonly refused: readonly CertificateChange[];
}

export interface Answered {
  readonly demand: Demand;
  /** Names the old certificate. Absent if the demand is a CSR. */
  readonly words: string | undefined;
  /** The certificate with the fewest refused changes comes first. */
  readonly answers: readonly Judged[];
}

export interface Judgement {
  readonly demands: readonly Answered[];
  readonly oldCertificates: Certificates;
}

export interface Replacement {
  readonly from: BoundDevice;
  readonly old: Locator;
  readonly entry: RecordedRequest | undefined;
  readonly to: DeviceIndex;
  readonly successor: Locator;
}

/** Without a migration, there are no inputs and no folder of CSRs. */
type Settings = Partial<Pick<Choices, 'inputs' | 'requests'>>;

interface Candidate extends Pick<Judged, 'file' | 'isStored' | 'role'> {
  /** Absent if the device lists the certificate, but does not give it out with its key. */
  readonly certificate: X509Certificate | undefined;
}

const UNREADABLE: CertificateChange = { name: 'unknown', text: 'cannot be compared without its file' };
const NO_CERTIFICATES: Certificates = { kind: 'certificates', certificates: [] };

export class CertificateFolder {
  /** The paths of the files that keyferry has written for moved keys. */
  readonly ofMovedKeys = new Set<string>();
  /** Maps the SHA-256 of a public key to the files with a certificate of it that has not expired. */
  readonly #files = new Map<string, CertificateFile[]>();
  /** Maps the digest of each certificate to a file that has it. */
  readonly #paths = new Map<string | null, string>();
  /** Maps a folder to its CSRs, by the SHA-256 of their public keys. It is read only if the ledger lacks a CSR. */
  readonly #requests = new Map<string, Promise<ReadonlyMap<string, Request>>>();

  /** The empty path gives a folder without files. */
  static async read(path: string): Promise<CertificateFolder> {
    const folder = new CertificateFolder();
    for (const file of await filesIn(path)) folder.#add(file);
    return folder;
  }

  pathOf({ digest }: Pick<OtherObject, 'digest'>): string | undefined {
    return this.#paths.get(digest);
  }

  /** Returns the files that count as certificates of this key, if they fit its request. */
  async filesFor(holder: BoundDevice, key: Locator): Promise<readonly CertificateFile[]> {
    const files: CertificateFile[] = [];
    for (const file of await this.filesOf(holder, key))
      if ((await this.roomFor(holder, file)) === 'none') files.push(file);
    return files;
  }

  async filesOf(holder: BoundDevice, key: Locator): Promise<readonly CertificateFile[]> {
    return this.#files.size === 0 ? [] : (this.#files.get(await publicKeyOf(holder, key)) ?? []);
  }

  /** For a file that is not stored. `taken`: the device keeps one certificate for a key, and has another one. */
  async roomFor({ device }: BoundDevice, { path, certificate }: CertificateFile): Promise<'none' | 'taken' | 'free'> {
    const like = inheritanceOf(certificate, 'none', NO_CERTIFICATES);
    const [findings = []] = await device.preview('store-certificate', [{ path, like }], null);
    if (findings.some(isLost)) return 'none';
    return findings.some(({ level }) => level === 'duplicate') ? 'taken' : 'free';
  }

  /** Returns the certificates of a moved key if the device of its copy says that it cannot store them, or else null. */
  async unstorableOf(from: BoundDevice, old: Locator, to: BoundDevice, copy: Locator): Promise<Certificates | null> {
    const like = refOn(from, { ...old, fingerprint: null });
    const certificates = await certificatesOfKey(from, like);
    const room = conventionsOf(to.settings).certificates;
    if (room === 'none') return certificates;
    const hasOneChain = room === 'one-chain';
    if (!hasOneChain && !isKind(to.settings, 'key-target')) return null;
    // keyferry never replaces a chain.
    if (hasOneChain && (await certificatesOfKey(to, refOn(to, copy))).certificates.length > 0) return certificates;
    const [findings = []] = hasOneChain
      ? await to.device.preview('set-certificates', [{ certificates, key: notYet('key') }], null)
      : await to.device.preview('import-certificates', [{ certificates, like }], null);
    return findings.some(isLost) ? certificates : null;
  }

  /** Judges each certificate of the successor against each old certificate that needs a new one, or against the CSR. */
  async judge(replacement: Replacement, settings: Settings): Promise<Judgement> {
    const { from, old, to, successor } = replacement;
    const oldCertificates = await certificatesOfKey(from, refOn(from, { ...old, fingerprint: null }));
    const files = await this.filesOf(to.bound, successor);
    const listed = await to.certificatesWithKeyOf(successor);
    const onDevice =
      listed.length === 0 ? NO_CERTIFICATES : await certificatesOfKey(to.bound, refOn(to.bound, successor));
    const known = [...files.flatMap(({ all }) => all), ...[onDevice, oldCertificates].flatMap(withIssuers).map(parsed)];
    const candidates = candidatesAmong(files, listed, known);

    const demands: Demand[] = [...certificatesToReplace(oldCertificates)];
    if (demands.length === 0)
      demands.push(candidates.length === 0 ? 'none' : await this.#writtenRequest(replacement, settings));
    const allowed = allowedChanges(settings.inputs ?? {});
    const without = [replacement.entry?.requestFile?.by.inputs, settings.inputs]
      .flatMap((inputs) => inputs?.csr_without || [])
      .join();
    const answered = (demand: Demand): Answered => {
      const answers = candidates.map(({ certificate, ...place }): Judged => {
        const changes =
          certificate === undefined ? [UNREADABLE] : judgeCertificate(certificate, demand, known, without);
        return { ...place, changes, refused: changes.filter(({ name }) => !isAllowedChange(name, allowed)) };
      });
      const words = demand instanceof X509Certificate ? oldInWords(demand) : undefined;
      return { demand, words, answers: answers.sort(bestFirst) };
    };
    return { demands: demands.map(answered), oldCertificates };
  }

  /** People can move or replace the file of a CSR, so it counts only if no journal has its content. */
  async #writtenRequest(
    { entry, to, successor }: Replacement,
    { inputs, requests: folder = '' }: Settings,
  ): Promise<Request> {
    const publicKey = await publicKeyOf(to.bound, successor);
    const recorded = recordedRequest(entry?.request, publicKey);
    if (recorded !== null) return recorded;
    const requests = this.#requests.get(folder) ?? requestsIn(folder);
    this.#requests.set(folder, requests);
    // The run that has written the CSR may be in a state directory that is lost.
    const writesRequests =
      inputs !== undefined &&
      (inputs.subject || (inputs.without_csr ?? entry?.successor?.by.inputs?.without_csr) !== 'true');
    const mayBeRequested =
      entry?.successor === undefined || entry.hasRequest || (writesRequests && entry.everUses.includes('sign'));
    return (await requests).get(publicKey) ?? (mayBeRequested ? 'unknown' : 'none');
  }

  /** If a file has several certificates of one key, only the newest one counts, as for store-certificate. */
  #add(path: string): void {
    try {
      const all = certificatesIn(path);
      const isOfMovedKey = path.endsWith(movedEnding(all));
      if (isOfMovedKey) this.ofMovedKeys.add(path);
      for (const certificate of all.toSorted(byAge)) {
        if (isOfMovedKey || !this.#paths.has(digestOf(certificate))) this.#paths.set(digestOf(certificate), path);
        const publicKey = spkiSha256(publicKeyIn(certificate));
        if (hasExpired(certificate) || this.#files.get(publicKey)?.at(-1)?.path === path) continue;
        addTo(this.#files, publicKey, { path, certificate, all });
      }
    } catch (error) {
      // The plan of `migrate` names the files that are no certificates.
      if (!(error instanceof KeyferryError)) throw error;
    }
  }
}

/** Returns a function that names the file into which keyferry has written a certificate for a moved key. */
export async function keptCertificates(
  migrations: readonly Choices[],
): Promise<(certificate: OtherObject) => string | undefined> {
  const folders = await Promise.all(migrations.map(({ certificates }) => CertificateFolder.read(certificates)));
  return (certificate) => {
    for (const folder of folders) {
      const path = folder.pathOf(certificate);
      if (path !== undefined && folder.ofMovedKeys.has(path)) return relative('.', path);
    }
    return undefined;
  };
}

const isLost = ({ cause }: Finding): boolean => cause === 'lost-certificates';

export const bestFirst = (one: Judged, other: Judged): number =>
  one.refused.length - other.refused.length || one.changes.length - other.changes.length;

/** `listed` are the certificates of the successor on its device. */
function candidatesAmong(
  files: readonly CertificateFile[],
  listed: readonly OtherObject[],
  known: readonly X509Certificate[],
): readonly Candidate[] {
  const candidates = files.map((file): Candidate => {
    const { certificate } = file;
    const isStored = listed.some(({ digest }) => digest === digestOf(certificate));
    return { file, certificate, isStored, role: roleOf(certificate) };
  });
  for (const { digest, role } of listed)
    if (!files.some(({ certificate }) => digestOf(certificate) === digest))
      candidates.push({ certificate: known.find((each) => digestOf(each) === digest), isStored: true, role });
  return candidates;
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
