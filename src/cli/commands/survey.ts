/**
 * The command `survey`: shows for every key of a device how it can get to other devices, or what must replace it. It
 * changes nothing.
 */

import { surveyCommands } from '../../survey/survey-commands.ts';
import { surveyWithRemarks } from '../../survey/survey-remarks.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { type SurveyFormat, showSurvey, surveyFile } from '../views/survey-view.ts';
import { writeReport } from './report.ts';

export interface SurveyOptions {
  readonly to: readonly string[];
  readonly format?: Exclude<SurveyFormat, 'summary'>;
  /** The file to write instead of stdout. */
  readonly out?: string;
}

export async function survey(shell: Shell, name: string, options: CommonOptions & SurveyOptions): Promise<number> {
  const result = { ...(await surveyWithRemarks(shell, name, options)), commands: [] };
  const screen = createScreen(shell.io, options.carried);
  if (options.out !== undefined) {
    const { lines, start } = await surveyFile(options.format ?? (options.json ? 'json' : 'csv'), result, screen);
    await writeReport(options.out, lines, start);
    await screen.note(`Survey of ${name} written to ${options.out}`);
    return 0;
  }
  const format = options.format ?? (options.json ? 'json' : 'summary');
  const commands = format === 'summary' ? await surveyCommands(name, result.keys) : [];
  await showSurvey(screen, { ...result, commands }, format);
  return 0;
}
