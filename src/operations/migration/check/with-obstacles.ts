/** The gate sees only that an object has no copy. This file adds to such a result whether `migrate` can bring it. */

import { hasArrived, isAsLastSeen, isOnItsWay, objectionTo } from '../../../gate/assessment/recorded.ts';
import { type Finding, isCleared } from '../../../records/ledger/findings.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { objectName } from '../../../records/ledger/record-facts.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import type { Caller, SessionOptions } from '../../caller.ts';
import type { Obstacle, ObstacleOf } from '../routes/obstacles.ts';
import type { CheckedDevice, CheckedObject } from './check-device.ts';

interface Options extends SessionOptions {
  readonly obstacleOf?: ObstacleOf | 'read';
  readonly ledger: Ledger;
  /** The path of the migration between the checked devices, if there is one. */
  readonly file: string | undefined;
  /** Records the check as it is, for plans that must know its results. */
  record(): Promise<void>;
}

/** A second name of a material needs a copy of its own. */
const needsCopy = (finding: Finding | undefined): boolean => finding === 'only-here' || finding === 'lost-name';

/** Changes the results in place, because `explained` knows the objects by their identity. */
export async function withObstacles(caller: Caller, checked: CheckedDevice, options: Options): Promise<CheckedDevice> {
  const open = checked.objects.filter(({ result }) => needsCopy(result.finding) && !isCleared(result));
  const given = options.obstacleOf;
  const isInDoubt = (object: CheckedObject): boolean => needsPlan(object, checked, options.ledger);
  const isReading = given === 'read' && open.some(isInDoubt);
  // The plans would otherwise rely on a copy or successor that this check has just refuted.
  const isRefuted = (object: CheckedObject): boolean => 'key' in object && hasArrived(options.ledger, object.key);
  if (isReading && options.file !== undefined && open.some(isRefuted)) await options.record();
  const obstacleOf = isReading ? await read(caller, checked, options) : given;
  for (const object of open) {
    const chosen = typeof obstacleOf === 'function' ? obstacleOf(object) : undefined;
    const { blocked, cause, hasRoute } = chosen ?? recorded(object, checked, options.ledger) ?? {};
    const { result } = object;
    const reason = `${result.reason}; migrate cannot bring it: ${blocked}`;
    if (blocked !== undefined) Object.assign(object, { result: { ...result, blocked, cause, reason } });
    else if (cause ?? hasRoute) Object.assign(object, { result: { ...result, cause, hasRoute } });
  }
  return checked;
}

/**
 * Plans cost device calls, so a known route is not planned again. If it has closed since, `migrate` records that. A
 * block is always planned again, because people remove it with the tools of the devices.
 */
function needsPlan(object: CheckedObject, checked: CheckedDevice, ledger: Ledger): boolean {
  const { blocked, cause, hasRoute } = recorded(object, checked, ledger) ?? {};
  if (blocked !== undefined || cause?.code === 'lacks-input') return true;
  if (hasRoute || !('key' in object)) return !hasRoute;
  const { device, others } = checked.head;
  const choices = ledger.choicesOf(device.serial);
  if (choices.length > 0 && choices.every((each) => each.whyUnlisted(namedKey(object.key)) !== null)) return false;
  return !isAsLastSeen(ledger, object.key) || !isOnItsWay(ledger, object.key, others);
}

async function read(caller: Caller, { objects }: CheckedDevice, options: Options): Promise<ObstacleOf | undefined> {
  const { ledger: _ledger, obstacleOf: _obstacleOf, record: _record, file, ...session } = options;
  if (file === undefined) return undefined;
  const [{ MAX_PLANNED_OBJECTS }, { readObstacles }] = [
    await import('../routes/obstacles.ts'),
    await import('../routes/read-routes.ts'),
  ];
  return objects.length > MAX_PLANNED_OBJECTS ? undefined : await readObstacles(caller, session, file);
}

function recorded(object: CheckedObject, { head }: CheckedDevice, ledger: Ledger): Obstacle | undefined {
  const objection =
    'key' in object
      ? objectionTo(ledger, object.key)
      : ledger.objects.get(objectName(head.device.serial, object.other))?.objection;
  if (objection === undefined || !needsCopy(objection.finding)) return undefined;
  const last = ledger.checks.get(head.device.serial);
  const isUnchanged =
    last?.edition === head.edition &&
    last?.others[0]?.serial === head.others[0]?.serial &&
    (!('key' in object) || isAsLastSeen(ledger, object.key));
  return isUnchanged ? objection : { ...objection, hasRoute: undefined };
}
