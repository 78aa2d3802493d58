/** Gives `survey` and `check` the routes that `migrate` would choose now. It changes no device. */

import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../../primitives/errors/or-error.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import type { Caller, SessionOptions } from '../../caller.ts';
import { ledgerIn } from '../../project/read-ledger.ts';
import { surveyMigration } from '../planning/survey-migration.ts';
import { type OpenMigration, openMigration } from '../progress.ts';
import { keyStages, objectStages, routeKeys } from '../stages/find-stages.ts';
import { planStage } from '../stages/stage.ts';
import type { SurveyedKey } from '../survey/survey.ts';
import type { DeviceSurvey } from '../survey/survey-device.ts';
import { chooseRoutes, type Route } from './choose-route.ts';
import { MAX_PLANNED_OBJECTS, type ObstacleOf } from './obstacles.ts';

/** The other commands report the mistakes in the files of a migration. The escrow device changes no route. */
async function withMigration<Result>(
  caller: Caller,
  options: SessionOptions,
  file: string,
  read: (work: OpenMigration) => Promise<Result>,
): Promise<Result | undefined> {
  const quiet = { ...caller, notice: async () => undefined };
  const result = await openMigration(quiet, { ...options, device: {}, migration: file, dryRun: true }, neverRuns)
    .then((work) => read({ ...work, migration: { ...work.migration, escrow: undefined } }))
    .catch(operatorError);
  return result instanceof KeyferryError ? undefined : result;
}

const neverRuns = (): never => {
  throw new Error('a run was started while routes were read');
};

async function plannedRoutes(work: OpenMigration, survey: DeviceSurvey | undefined) {
  const { options } = work;
  const ledger = await ledgerIn(options.home, options);
  const surveyed = survey ?? (await surveyMigration(work, ledger));
  const routed = await routeKeys(work, surveyed, { ledger, leave: work.decisions.leave });
  if (survey === undefined || survey.keys.length <= MAX_PLANNED_OBJECTS) {
    const objects = survey === undefined ? await objectStages(work, routed) : [];
    for (const stage of [...(await keyStages(work, routed, ledger)), ...objects])
      routed.obstacles.notePlan(stage, await planStage(work, stage));
    routed.obstacles.endPlans();
  }
  return { ...routed, ledger };
}

/** Returns undefined if `migrate` could make no plan now. */
export const readObstacles = (caller: Caller, options: SessionOptions, file: string): Promise<ObstacleOf | undefined> =>
  withMigration(caller, options, file, async (work) => (await plannedRoutes(work, undefined)).obstacles.of);

/** Returns the survey as it is if it is about other devices than the migration, or if `migrate` could make no plan. */
export async function withRoutes(
  caller: Caller,
  options: SessionOptions,
  file: string,
  survey: DeviceSurvey,
): Promise<DeviceSurvey> {
  const keys = await withMigration(caller, options, file, async (work) => {
    const { from, to } = work.migration;
    const [target, ...others] = survey.targets;
    if (survey.source.settings.name !== from || target?.settings.name !== to || others.length > 0) return survey.keys;
    const { routes, along, obstacles, ...facts } = await plannedRoutes(work, survey);
    // People make the list of keys from a survey, so it also has the routes of the keys that no list names yet.
    const unchosen = survey.keys.filter((key) => !routes.has(key) && !along.has(key.record));
    const more = await chooseRoutes(work, unchosen, facts);
    return survey.keys.map((key) => {
      const givenUp = key.route === 'nothing' ? undefined : work.decisions.leave?.find(namedKey(key.record));
      if (givenUp !== undefined) return withoutRoute(key, givenUp.value);
      const route = routes.get(key) ?? more.get(key);
      const { blocked } = obstacles.ofKey(key.record.locator);
      const isBlockedLater = blocked !== undefined && route?.kind !== 'none';
      return route === undefined ? key : shown(key, isBlockedLater ? { kind: 'none', reason: blocked } : route, to);
    });
  });
  return keys === undefined ? survey : { ...survey, keys };
}

const withoutRoute = ({ record, concerns }: SurveyedKey, disposition: string): SurveyedKey => ({
  record,
  concerns,
  route: 'nothing',
  reason: `its disposition is ${disposition}, so it gets no copy`,
});

function shown(key: SurveyedKey, route: Route, to: string): SurveyedKey {
  const { record, concerns } = key;
  if (route.kind === 'nothing' || key.route === 'nothing') return key;
  if (route.kind === 'none') {
    // These routes lead outside the migration, and their reasons say how.
    if (key.route === 'clone') return key;
    const offer = route.replacedWith ? `; with the input ${route.replacedWith}, it gets a successor on ${to}` : '';
    const byFile = key.route.startsWith('move') && key.by !== route.playbook && route.playbook !== undefined;
    return { record, concerns, route: 'decide', reason: `${route.reason}${offer}${byFile ? `; ${key.reason}` : ''}` };
  }
  const { playbook: by, question } = route;
  if (question !== undefined) return { ...key, route: 'decide', reason: question, brief: undefined, to, by };
  if (route.kind === 'replace') {
    if (key.by === by) return key;
    const brief = key.refusal?.reason ?? record.reason ?? '';
    const reason = `${brief}; ${by} generates a new key on ${to}`;
    return { ...key, route: key.route === 're-issue' ? key.route : 're-encrypt', reason, brief, to, by };
  }
  const moving = record.class === 'private' ? 'move-pair' : 'move';
  return key.route === moving && key.by === by
    ? key
    : { ...key, route: moving, reason: `${by} moves it to ${to}`, brief: '', to, by };
}
