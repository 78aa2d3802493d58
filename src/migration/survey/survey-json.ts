/** Writes a survey as one JSON document, with a line for each key. */
import { keyJson } from '../../report/key-json.ts';
import { SURVEY_ROUTES } from './survey.ts';
import type { DeviceSurvey } from './survey-device.ts';

export function* surveyJson({ source, targets, keys, signers = [] }: DeviceSurvey): Iterable<string> {
  const summary = Object.fromEntries(
    Object.keys(SURVEY_ROUTES).map((route) => [route, keys.filter((key) => key.route === route).length]),
  );
  const head = {
    device: source.settings.name,
    serial: source.description.serial,
    to: targets.map((each) => each.settings.name),
    summary,
    ...(signers.length > 0 && { notes: signers }),
  };
  yield `${JSON.stringify(head).slice(0, -1)},"keys":[`;
  for (const [index, { record, to = null, by = null, ...verdict }] of keys.entries()) {
    yield JSON.stringify({ ...keyJson(record), ...verdict, to, by }) + (index === keys.length - 1 ? '' : ',');
  }
  yield ']}';
}
