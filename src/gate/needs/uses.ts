/**
 * Applications need the uses of a key, its users need their access, and its restrictions must go on protecting it.
 * weakness.ts compares them during the search, because the search prefers a copy that lacks nothing.
 */
import { type KeyRecord, type Usage, usesIn } from '../../keys/key-record.ts';
import { FINDINGS } from '../../ledger/findings.ts';
import { outOfService } from '../../ledger/out-of-service.ts';
import { switchingRuns, wayToSwitchOn } from '../../ledger/way-back.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { type CopyAtRisk, isUnseen, type KeyAtRisk } from '../at-risk.ts';

export async function uses(atRisk: KeyAtRisk | CopyAtRisk): Promise<Answer> {
  return atRisk.what === 'key' ? usesOfSubstitute(atRisk) : usesOfSource(atRisk);
}

function usesOfSubstitute(key: KeyAtRisk): Answer {
  const { stays, substitute, decision } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  if (decision !== undefined) return met(stays.decision(decision));
  if (substitute.kind === 'none') return notConcerned('no-substitute');
  if (!FINDINGS[substitute.finding].mayGo) return open(substitute.finding, substitute.reason);
  if (substitute.kind === 'receipt') return met(stays.substitute(substitute));
  if (substitute.waived !== undefined && substitute.waived.length > 0) return met(stays.consent(substitute.waived));
  if (substitute.kind === 'successor') return met(stays.seen(substitute.on.bound, 'a successor with all of them'));
  return met(
    stays.seen(
      substitute.on.bound,
      substitute.isShared ? `a part of them; ${substitute.reason}` : 'a copy with all of them',
    ),
  );
}

function usesOfSource({ context, stays, question, source }: CopyAtRisk): Answer {
  if (source === null) return notConcerned('no-substitute');
  if (question.switchesOn) return notConcerned('switched-on-again');
  const lost = usesLostSince(question.planned, source);
  const retirement = outOfService(context.ledger.find(question.planned));
  // The device itself shows whether a key is still switched off, but it shows no statement.
  if (retirement?.how === 'stated')
    return open(
      'lost-use',
      `its source key is stated to be unused, so applications need the copy; withdraw that statement first: keyferry rollback ${retirement.by.run}`,
    );
  if (lost.length === 0) return met(stays.seen(context.indexOf(question.device).bound, 'its source with all uses'));
  const { decryption, encryption } = context.ledger.find(question.planned) ?? {};
  const remedy = wayToSwitchOn(switchingRuns(decryption, encryption));
  return open('lost-use', `its source key can no longer ${lost.join(', ')}, so applications need the copy; ${remedy}`);
}

export function usesLostSince(planned: KeyRecord, now: KeyRecord): readonly Usage[] {
  return usesIn(planned.attributes).filter((use) => now.attributes[use] === false);
}
