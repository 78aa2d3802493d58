/**
 * The command `survey`: shows for every key of a device how it can get to other devices, or what must replace it. It
 * changes nothing.
 */

import { existsSync } from 'node:fs';
import { basename } from 'node:path';
import { surveyCommands } from '../../operations/migration/survey/survey-commands.ts';
import { surveyWithRemarks } from '../../operations/migration/survey/survey-remarks.ts';
import { usualMigration } from '../../operations/project/find-project.ts';
import { readMigration } from '../../playbook/migration-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import { expectedFormat, listFormat, warnAboutName } from '../output-name.ts';
import { type CommonOptions, migrationPath, type Shell } from '../shell.ts';
import { writeSurvey } from '../survey-file.ts';
import { createScreen } from '../terminal/screen.ts';
import { showSections } from '../views/components/sections.ts';
import { findStanding, showStanding } from '../views/next-view.ts';
import { type SurveyFormat, showSurvey, surveyNotesSection } from '../views/survey-view.ts';

export interface SurveyOptions {
  readonly to: readonly string[];
  readonly format?: Exclude<SurveyFormat, 'summary'>;
  /** The file to write instead of stdout. */
  readonly out?: string;
}

export async function survey(
  shell: Shell,
  device: string | undefined,
  given: CommonOptions & SurveyOptions,
): Promise<number> {
  const path = migrationPath(given);
  if (device === undefined && !existsSync(path))
    throw new KeyferryError('usage', "Missing required argument 'DEVICE'", {
      hint: 'Name a device of the devices file, or go to the folder of a migration.',
    });
  const isWorkbook = !given.json && expectedFormat(given.out ?? '') === 'xlsx';
  const fileFormat = given.format ?? (isWorkbook ? 'xlsx' : listFormat(given));
  await warnAboutName(shell, given.out, fileFormat);
  const isNamed = device === undefined || given.namedMigration !== undefined;
  const migration = isNamed ? readMigration(path) : usualMigration(given);
  const name = device ?? migration?.from ?? '';
  const to = device === undefined && given.to.length === 0 && migration ? [migration.to] : given.to;
  const options = { ...given, to, migrationFile: migration?.file };
  const result = { ...(await surveyWithRemarks(shell, name, options)), commands: [] };
  const screen = createScreen(shell.io, options.carried);
  if (options.out !== undefined) {
    const aboutCopy = await writeSurvey(result, { path: options.out, format: fileFormat, migration });
    const isList = !options.json && (fileFormat === 'csv' || fileFormat === 'xlsx');
    if (isList) await showSections(screen, [surveyNotesSection(screen, result)]);
    await screen.note(`Survey of ${name} written to ${options.out}${aboutCopy}`);
    if (isList && name === migration?.from && migration.keys === undefined) {
      const filling =
        fileFormat === 'xlsx'
          ? 'Have the teams answer in its yellow cells.'
          : 'Fill in the columns that you need, such as "wave" and "owner". The column "elsewhere" takes "none" if no unlisted data needs the old key, and the other statements take "confirmed".';
      await screen.note(`${filling} Then name the file under "keys" in ${basename(migration.file)}.`);
      await screen.next('migrate --dry-run');
    }
    return 0;
  }
  const format = options.format ?? (options.json ? 'json' : 'summary');
  const isOfMigration = format === 'summary' && name === migration?.from && to.every((each) => each === migration.to);
  const keys = result.keys.flatMap(({ record }) =>
    record.isLogin || record.isCertificate || record.isMetaObject ? [] : namedKey(record),
  );
  const standing = isOfMigration ? await findStanding({ ...options, migration: path }, { keys }) : undefined;
  const commands =
    format === 'summary' && standing === undefined ? await surveyCommands(name, result.keys, options) : [];
  const lacksList = isOfMigration && migration?.keys === undefined;
  await showSurvey(screen, { ...result, commands, hasNext: standing !== undefined, lacksList }, format);
  await showStanding(screen, standing);
  return 0;
}
