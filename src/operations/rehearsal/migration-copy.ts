/** Copies a migration with its lists into a rehearsal. No path in the copy leads out of the rehearsal. */
import { mkdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { TwinKey } from '../../device/twin.ts';
import type { Migration } from '../../playbook/migration-file.ts';
import { readNamedFile } from '../../primitives/storage/read-file.ts';
import { writeWholeFile } from '../../primitives/storage/write-file.ts';
import { loadFileJob } from '../project/file-job.ts';
import { USUAL_MIGRATION } from '../project/read-migration.ts';
import { REHEARSAL_LIMITS, type RehearsedMigration, yamlOf } from './rehearsal.ts';
import { type RealManifest, SAMPLE_MANIFEST, writeSamples } from './sample-files.ts';

export interface MigrationCopy extends RehearsedMigration {
  /** The name of the old device. */
  readonly from: string;
  /** `keys` are those of the twin of the old device. */
  write(dir: string, keys: readonly TwinKey[]): Promise<void>;
}

/** The same limit as for the list of keys. */
const MAX_BYTES = 64 * 1024 * 1024;

const leadsOut = (value: unknown): boolean => /^[/~]|(^|\/)\.\.(\/|$)/.test(String(value));

/**
 * Reads all files at once, so that a missing one shows before the devices are read. `taken` has the names of the other
 * files of the rehearsal.
 */
export async function readMigrationCopy(migration: Migration, taken: readonly string[]): Promise<MigrationCopy> {
  // A rehearsal has no samples of data keys, and must not touch the real ones.
  const { deks: _deks, file: _file, requests: _requests, certificates: _certificates, ...written } = migration;
  const { entryLines: _entryLines, ...fields } = written;
  const { keys, leave, data, playbooks, inputs } = fields;
  const files = new Map<string, Uint8Array>();
  const copied = (field: string, path: string): string => {
    const name = basename(path);
    const isFree = name.includes('.') && ![...taken, USUAL_MIGRATION, ...files.keys()].includes(name);
    const place = isFree ? name : join('copies', field, name);
    files.set(place, readNamedFile(path, `The file under ${field}`, MAX_BYTES));
    return place;
  };
  const lists = { keys: keys && copied('keys', keys), leave: leave && copied('leave', leave) };
  const given = Object.entries(inputs ?? {});
  const own = Object.entries(playbooks ?? {}).flatMap(([stage, path]) =>
    typeof path === 'string' ? [[stage, copied(stage, path)]] : [],
  );
  const manifest: RealManifest | undefined =
    data === undefined ? undefined : { path: data, rows: (await loadFileJob()).files.readManifest(data).rows };
  const copy = {
    ...fields,
    ...lists,
    data: manifest && SAMPLE_MANIFEST,
    inputs: inputs && Object.fromEntries(given.filter(([, value]) => !leadsOut(value))),
    playbooks: playbooks && Object.fromEntries(own),
  };
  const lines = Object.entries(copy).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}: ${yamlOf(value)}`,
  );
  return {
    from: migration.from,
    files: [USUAL_MIGRATION, ...files.keys()],
    samples: manifest?.rows.length ?? 0,
    withoutInputs: given.flatMap(([name, value]) => (leadsOut(value) ? name : [])),
    async write(dir, twinKeys) {
      for (const [name, bytes] of files) {
        await mkdir(dirname(join(dir, name)), { recursive: true, mode: 0o700 });
        await writeWholeFile(join(dir, name), bytes);
      }
      if (manifest !== undefined) await writeSamples(dir, manifest, twinKeys);
      await writeWholeFile(join(dir, USUAL_MIGRATION), [`# ${REHEARSAL_LIMITS}`, ...lines, ''].join('\n'));
    },
  };
}
