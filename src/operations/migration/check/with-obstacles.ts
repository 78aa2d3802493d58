/** The gate sees only that an object has no copy. This file adds to such a result whether `migrate` can bring it. */

import { objectionTo } from '../../../gate/assessment/recorded.ts';
import { isCleared } from '../../../records/ledger/findings.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { objectName } from '../../../records/ledger/record-facts.ts';
import type { Caller, SessionOptions } from '../../caller.ts';
import type { Obstacle, ObstacleOf } from '../obstacles.ts';
import type { CheckedDevice, CheckedObject } from './check-device.ts';

interface Options extends SessionOptions {
  readonly obstacleOf?: ObstacleOf | 'read';
  readonly ledger: Ledger;
  /** The path of the migration between the checked devices, if there is one. */
  readonly file: string | undefined;
}

const isOnlyHere = ({ result }: CheckedObject): boolean => result.finding === 'only-here' && !isCleared(result);

/** Changes the results in place, because `explained` knows the objects by their identity. */
export async function withObstacles(caller: Caller, checked: CheckedDevice, options: Options): Promise<CheckedDevice> {
  const open = checked.objects.filter(isOnlyHere);
  const given = options.obstacleOf;
  const obstacleOf = given === 'read' && open.length > 0 ? await read(caller, checked, options) : given;
  for (const object of open) {
    const chosen = typeof obstacleOf === 'function' ? obstacleOf(object) : undefined;
    const { blocked, cause } = chosen ?? recorded(object, checked, options.ledger) ?? {};
    const { result } = object;
    const reason = `${result.reason}; migrate cannot bring it: ${blocked}`;
    if (blocked !== undefined) Object.assign(object, { result: { ...result, blocked, cause, reason } });
    else if (cause !== undefined) Object.assign(object, { result: { ...result, cause } });
  }
  return checked;
}

async function read(caller: Caller, { objects }: CheckedDevice, options: Options): Promise<ObstacleOf | undefined> {
  const { ledger: _ledger, obstacleOf: _obstacleOf, file, ...session } = options;
  if (file === undefined) return undefined;
  const { MAX_PLANNED_OBJECTS, readObstacles } = await import('../read-routes.ts');
  return objects.length > MAX_PLANNED_OBJECTS ? undefined : await readObstacles(caller, session, file);
}

function recorded(object: CheckedObject, { head }: CheckedDevice, ledger: Ledger): Obstacle | undefined {
  const objection =
    'key' in object
      ? objectionTo(ledger, object.key)
      : ledger.objects.get(objectName(head.device.serial, object.other))?.objection;
  return objection?.finding === 'only-here' ? objection : undefined;
}
