/**
 * Applications need the uses of a key, its users need their access, and its restrictions must go on protecting it.
 * weakness.ts compares them during the search, because the search prefers a copy that lacks nothing.
 */
import { type KeyRecord, type Usage, usesIn } from '../../../keys/key-record.ts';
import { outOfService } from '../../out-of-service.ts';
import { switchingRuns, wayToSwitchOn } from '../../way-back.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { FINDINGS } from '../findings.ts';
import { type GoingCopy, type GoingKey, isUnseen } from '../going.ts';

export async function uses(going: GoingKey | GoingCopy): Promise<Answer> {
  return going.what === 'key' ? usesOfSubstitute(going) : usesOfSource(going);
}

function usesOfSubstitute(key: GoingKey): Answer {
  const { stays, way, decision } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  if (decision !== undefined) return met(stays.decision(decision));
  if (way.kind === 'none') return notConcerned('no-substitute');
  if (!FINDINGS[way.finding].mayGo) return open(way.finding, way.reason);
  if (way.kind === 'receipt') return met(stays.substitute(way));
  if (way.waived !== undefined && way.waived.length > 0) return met(stays.consent(way.waived));
  if (way.kind === 'successor') return met(stays.seen(way.on.bound, 'a successor with all of them'));
  return met(stays.seen(way.on.bound, way.isShared ? `a part of them; ${way.reason}` : 'a copy with all of them'));
}

function usesOfSource({ scene, stays, question, source }: GoingCopy): Answer {
  if (source === null) return notConcerned('no-substitute');
  if (question.switchesOn) return notConcerned('switched-on-again');
  const lost = usesLostSince(question.planned, source);
  const retirement = outOfService(scene.ledger.find(question.planned));
  // The device itself shows whether a key is still switched off, but it shows no statement.
  if (retirement?.how === 'stated')
    return open(
      'lost-use',
      `its source key is stated to be unused, so applications need the copy; withdraw that statement first: keyferry rollback ${retirement.by.run}`,
    );
  if (lost.length === 0) return met(stays.seen(scene.indexOf(question.device).bound, 'its source with all uses'));
  const { decryption, encryption } = scene.ledger.find(question.planned) ?? {};
  const remedy = wayToSwitchOn(switchingRuns(decryption, encryption));
  return open('lost-use', `its source key can no longer ${lost.join(', ')}, so applications need the copy; ${remedy}`);
}

export function usesLostSince(planned: KeyRecord, now: KeyRecord): readonly Usage[] {
  return usesIn(planned.attributes).filter((use) => now.attributes[use] === false);
}
