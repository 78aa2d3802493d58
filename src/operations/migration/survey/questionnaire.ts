/** Turns a survey into the workbook in which the owners of the applications answer. It then is the list of keys. */
import { DECISION_KINDS, DISPOSITIONS } from '../../../playbook/answers/decision-kinds.ts';
import { keyKind } from '../../../primitives/keys/key-record.ts';
import { guardedIfAmbiguous } from '../../../primitives/storage/guarded-text.ts';
import type { Form, FormCell, FormColumn } from '../../../primitives/storage/workbook/write-form.ts';
import { USAGE_COLUMN } from '../../../records/plans/key-list.ts';
import { countsAsKey } from '../../status/key-total.ts';
import { columnsToFill, type ListColumn, type Questions, questionsIn } from './questions.ts';
import type { SurveyRoute } from './routes.ts';
import type { SurveyedKey } from './survey.ts';
import { loneObjects } from './survey-csv.ts';
import type { DeviceSurvey } from './survey-device.ts';

const GIVEN_UP = { column: 'disposition', values: ['leave', 'destroy'] };

/** The workbook has its columns in this order. */
const QUESTIONS: Readonly<
  Record<ListColumn, Omit<FormColumn, 'title'> & { readonly answers?: readonly string[] | undefined }>
> = {
  owner: { width: 14, question: 'Which team owns it?' },
  wave: { width: 12, question: 'In which wave shall it go? For example: pilot, 1, 2' },
  elsewhere: {
    width: 30,
    question:
      'Will any data or stored MAC need the old key?\nnone: the copy reads all of it, or the operator has the list of all files to convert.\nexpendable: other data may be lost.',
    answers: ['none', 'expendable'],
  },
  'trust-statement': {
    width: 26,
    question:
      'Can everybody who checks its signatures do without the old key?\nAnswer only when that is true. A signing key needs this to be destroyed.',
    answers: ['confirmed'],
  },
  unused: {
    width: 24,
    question:
      'Have all applications stopped using the old key?\nNobody can disable it, so answer only when that is true.',
    answers: ['confirmed'],
  },
  extractable: {
    width: 24,
    question:
      'Applications can read its value. Must that stay possible?\ntrue: yes.\nfalse: the copy is locked for ever.',
    answers: ['true', 'false'],
  },
  subject: { width: 22, question: 'Which subject shall the request for its certificate have? For example: CN=orders' },
  'hmac-hash': {
    width: 20,
    question: 'With which hash do your applications use it?\nThis can never be changed.',
    answers: DECISION_KINDS['hmac-hash'].choices,
  },
  [USAGE_COLUMN]: { width: 22, question: 'Which one key usage shall the new key have?\nThis can never be changed.' },
  'allow-lost': {
    width: 26,
    question:
      'The new key will lack what the list in the cell shows. Can your applications do without it?\nIf so, choose it.',
  },
  disposition: {
    width: 24,
    question:
      'Shall something else happen to it?\nreplace: it gets a new key.\nleave: it stays on the old device.\ndestroy: nobody needs it.',
    answers: DISPOSITIONS,
  },
  'decided-by': { width: 16, question: 'For leave and destroy: who has decided that?', neededIf: GIVEN_UP },
  'decision-reason': { width: 22, question: 'For leave and destroy: why?', neededIf: GIVEN_UP },
};

const NAMES: readonly FormColumn[] = [
  { title: 'label', width: 24, question: 'Please answer in the yellow cells, and do not hide or filter rows.' },
  { title: 'id', width: 9, question: '' },
  { title: 'class', width: 10, question: '' },
  { title: 'type', width: 20, question: '' },
  { title: 'route', width: 32, question: 'What will happen to it?' },
];
const CONCERNS: FormColumn = { title: 'concerns', width: 70, question: 'What else should you know?' };

/** These columns have no answers. */
export const INFORMING_COLUMNS: readonly string[] = [...NAMES, CONCERNS].map(({ title }) => title);

const ROUTES: Readonly<Record<SurveyRoute, string>> = {
  decide: 'needs a decision',
  're-issue': 'gets a new key pair',
  're-encrypt': 'gets a new key',
  clone: 'the operator copies it',
  'move-pair': 'moves as it is',
  move: 'moves as it is',
  nothing: 'nothing',
};

function routeText({ route, reason, brief = reason }: SurveyedKey): string {
  return brief === '' ? ROUTES[route] : `${ROUTES[route]}: ${brief}`;
}

/** The other entries of an inventory go with a key, or belong to the device. */
function rowKeys({ keys }: DeviceSurvey): readonly SurveyedKey[] {
  const pairs = new Set(keys.flatMap(({ record }) => (record.class === 'private' ? record.id : [])));
  return keys.filter(
    ({ record }) =>
      countsAsKey(record) || record.isLoneCertificate || (record.class === 'public' && !pairs.has(record.id)),
  );
}

export function questionnaire(survey: DeviceSurvey): Form {
  const present = columnsToFill(survey);
  const columns = (Object.keys(QUESTIONS) as ListColumn[]).filter((column) => present.includes(column));
  const rowOf = ([label = '', ...facts]: readonly string[], asked: Questions, concerns = ''): readonly FormCell[] => {
    const questions: Questions = { owner: { isNeeded: true }, wave: { isNeeded: true }, ...asked };
    const answerCell = (column: ListColumn): FormCell => {
      const { isNeeded = false, answers = QUESTIONS[column].answers } = questions[column] || {};
      return { isNeeded, answers: questions[column] || column === 'disposition' ? answers : undefined };
    };
    return [guardedIfAmbiguous(label), ...facts, ...columns.map(answerCell), concerns];
  };
  const questionsAbout = questionsIn(survey);
  const keys = rowKeys(survey).map((key) => {
    const { record, concerns } = key;
    const facts = [record.label, record.id, record.class, keyKind(record), routeText(key)];
    return rowOf(facts, questionsAbout(key), concerns.join('; '));
  });
  const objects = loneObjects(survey).map(({ label, id, kind }) => rowOf([label, id, kind, kind, 'is no key'], {}));
  return {
    name: 'keys',
    columns: [...NAMES, ...columns.map((title) => ({ title, ...QUESTIONS[title] })), CONCERNS],
    rows: [...keys, ...objects],
  };
}
