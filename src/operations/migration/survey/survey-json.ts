/** Writes a survey as one JSON document, with a line for each key. */
import { keyJson } from '../../report/key-json.ts';
import { SURVEY_ROUTES } from './routes.ts';
import { type DeviceSurvey, surveyNotes } from './survey-device.ts';

export function* surveyJson(survey: DeviceSurvey): Iterable<string> {
  const { source, targets, keys } = survey;
  const notes = surveyNotes(survey);
  const summary = Object.fromEntries(
    Object.keys(SURVEY_ROUTES).map((route) => [route, keys.filter((key) => key.route === route).length]),
  );
  const head = {
    device: source.settings.name,
    serial: source.description.serial,
    to: targets.map((each) => each.settings.name),
    summary,
    ...(notes.length > 0 && { notes }),
  };
  yield `${JSON.stringify(head).slice(0, -1)},"keys":[`;
  for (const [index, { record, route, reason, concerns, to = null, by = null }] of keys.entries()) {
    yield JSON.stringify({ ...keyJson(record), route, reason, concerns, to, by }) +
      (index === keys.length - 1 ? '' : ',');
  }
  yield ']}';
}
