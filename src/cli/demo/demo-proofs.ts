/** The proofs at the end of the demo: the comparison of the moved keys, the check, and the signed evidence. */

import { generateKeyPair } from 'node:crypto';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { checkOldDevice } from '../../operations/migration/check/check-old-device.ts';
import type { CheckReport } from '../../operations/migration/check/check-report.ts';
import { writeEvidence } from '../../operations/migration/evidence/write-evidence.ts';
import { recordMigration } from '../../operations/project/read-migration.ts';
import { aroundRun, withComparison } from '../../operations/runs/compare-run.ts';
import { NEW_KEY, USUAL_EVIDENCE, USUAL_KEY } from '../../operations/status/next-command.ts';
import { readMigration } from '../../playbook/migration-file.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { fileError, writeWholeFile } from '../../primitives/storage/write-file.ts';
import type { VerifiedCounts } from '../../records/journal/entry.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { countVerified } from '../views/verify-view.ts';
import type { Demo } from './demo-folder.ts';

/** Compares the keys of a run with their sources again, as `keyferry verify` does. It prints nothing. */
export async function verifyKeys({ shell, options }: Demo, run: string): Promise<VerifiedCounts> {
  const { ledger } = await aroundRun(options.home, run);
  const comparison = { run, options: { ...options, all: false }, ledger };
  return await withComparison(shell, comparison, (items) => countVerified(items));
}

export async function showCheck({ shell, guide, options }: Demo): Promise<CheckReport> {
  await guide.keyferry('check');
  const migration = readMigration(options.migration);
  const names = { old: migration.from, others: [migration.to] };
  const { report } = await checkOldDevice(shell, names, { ...options, migrationFile: migration.file });
  await recordMigration(options.home, migration);

  const { bold, green, red, yellow } = guide.styles;
  await guide.say(bold((report.canGo ? green : red)(escapeControls(report.sentence))));
  for (const { rows, words } of report.groups) await guide.say(`${count(rows.length).padStart(4)}  ${words}`);
  for (const problem of report.problems) await guide.say(red(escapeControls(problem)));
  for (const note of report.notes) await guide.say(`${yellow('Note:')} ${escapeControls(note)}`);
  return report;
}

/** Returns the path of the page for the auditor. */
export async function showEvidence({ shell, guide, dir, options }: Demo): Promise<string> {
  await guide.command(`${NEW_KEY} ${USUAL_KEY}`);
  const { privateKey: key } = await promisify(generateKeyPair)('ec', { namedCurve: 'prime256v1' });
  const keyFile = join(dir, USUAL_KEY);
  const pem = key.export({ type: 'sec1', format: 'pem' });
  await writeWholeFile(keyFile, pem, { mode: 0o600, replace: false }).catch((error: unknown) => {
    throw fileError(error, `${keyFile} cannot be written`);
  });

  await guide.keyferry('evidence');
  const folder = join(dir, USUAL_EVIDENCE);
  const state = await writeEvidence(shell, { home: options.home, folder: resolve(folder), run: null, key });
  for (const line of [...(state?.warnings ?? []), ...(state?.overrides ?? [])])
    await guide.say(guide.styles.yellow(escapeControls(line)));
  const page = join(folder, 'report.html');
  await guide.say(`The evidence is signed. Open its page in a browser: ${guide.styles.bold(escapeControls(page))}`);
  return page;
}
