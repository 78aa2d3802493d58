/**
 * Writes the certificates of moved keys into the folder of the migration, if the new device cannot store them. The name
 * of a file follows from its content, and no file is replaced. So a command that is killed can simply be repeated.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { movedEnding } from '../../../device/certificate-files.ts';
import { inParallel, keysAtOnce } from '../../../device/in-parallel.ts';
import { type Certificates, issuersOf, parsed, withIssuers } from '../../../device/returned-certificates.ts';
import { CertificateFolder } from '../../../gate/certificates/certificate-folder.ts';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { type Locator, labelText } from '../../../primitives/keys/key-record.ts';
import { keyFileName } from '../../../primitives/keys/plain-label.ts';
import { fileError, pathExists, writeWholeFile } from '../../../primitives/storage/write-file.ts';
import type { KeyView } from '../../../records/ledger/entry.ts';
import { withRetry } from '../../../workflows/calls/retry.ts';
import { systemClock } from '../../../workflows/clock.ts';
import { deviceOpener, withOpenDevice } from '../../devices/open-devices.ts';
import { here } from '../../status/task-words.ts';
import type { OpenMigration } from '../progress.ts';

interface MovedKey {
  readonly key: KeyView;
  readonly copy: Locator;
}

/** `keys` have copies that lack certificates. Returns true if it has written a file. */
export async function writeCertificates(work: OpenMigration, keys: readonly MovedKey[]): Promise<boolean> {
  const { caller, migration, options } = work;
  const folder = await CertificateFolder.read(migration.certificates);
  const open = await deviceOpener(caller, { options });
  const paths = new Set<string>();
  let written = 0;

  const write = async (path: string, text: string): Promise<void> => {
    if (paths.has(path) || folder.ofMovedKeys.has(path)) return;
    paths.add(path);
    if (await pathExists(path))
      return await caller.notice(`${here(path)} has been changed. Move it away, so that migrate can write it again.`);
    try {
      await mkdir(migration.certificates, { recursive: true, mode: 0o755 });
      await writeWholeFile(path, text, { replace: false, mode: 0o644 });
    } catch (error) {
      throw fileError(error, `A certificate cannot be written to ${path}`);
    }
    written += 1;
  };

  await withOpenDevice(caller, work.from, open, (from) =>
    withOpenDevice(caller, work.to, open, (to) =>
      inParallel(keys, keysAtOnce([from, to]), async ({ key, copy }) => {
        if (copy.serial !== to.description.serial) return;
        const certificates = await withRetry(systemClock(), () => folder.unstorableOf(from, key.locator, to, copy));
        for (const { name, text } of certificates === null ? [] : filesFor(key, certificates))
          await write(join(migration.certificates, name), text);
      }),
    ),
  );
  if (written > 0)
    await caller.notice(
      `Wrote ${quantity(written, 'file')} into ${here(migration.certificates)}, with certificates that ${migration.to} cannot store. Give them to the applications, and leave them in that folder too.`,
    );
  return written > 0;
}

/** Each certificate of the key gets a file, in which its issuers follow it. */
function filesFor(
  { locator, certificateLabel }: KeyView,
  given: Certificates,
): readonly Record<'name' | 'text', string>[] {
  const all = withIssuers(given).map(parsed);
  const chains = all.slice(0, given.certificates.length).map((own) => [own, ...issuersOf(own, all)]);
  // A device also counts an issuer whose signature Node.js cannot verify.
  const rest = all.filter((each) => !chains.flat().includes(each)).map((each) => [each]);
  const start = keyFileName({ label: labelText(locator.label) ?? '', id: locator.id, certificateLabel });
  return [...chains, ...rest].map((chain) => ({ name: start + movedEnding(chain), text: chain.join('') }));
}
