import { expect, test } from 'vitest';
import { surveyCommands } from '../../../../../src/operations/migration/survey/survey-commands.ts';
import { aRecord } from '../../../../support/journal/report-journal.ts';

test.each([
  [
    'reencrypt-data',
    'plan reencrypt-data --device source=classic --device target=cluster -i manifest=files.csv',
    're-encrypt the data for 1 key',
  ],
  ['store-certificates', "plan store-certificates --device target=cluster -i 'files=*.pem'", 'replace 1 key'],
])('the command for %s names the surveyed device as the source', async (by, command, purpose) => {
  const key = { record: aRecord('a'), route: 're-encrypt', reason: '', concerns: [], by, to: 'cluster' } as const;
  expect(await surveyCommands('classic', [key])).toEqual([{ purpose, command }]);
});
