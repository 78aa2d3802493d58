/**
 * The rules of the oracle for keys that cannot be disabled. Such a key shows no step of its retirement, so the
 * oracle goes by what the operator has typed, and by what the application has done.
 */
import type { DeviceKey } from './device-keys.ts';
import type { Fixture } from './fixture.ts';
import { DAY_MS, type History } from './history.ts';
import type { Change } from './oracle.ts';

const WAITING_MS = 30 * DAY_MS;

/** The oracle does not know which keys step 2 has taken, so a statement counts for all keys of the old device. */
export function rememberStatements(fixture: Fixture, { before, args }: Change, code: number | null): void {
  const { history } = fixture;
  const { papers, now } = history;
  if (args[0] === 'rollback' && code === 0)
    history.unusedStatements = history.unusedStatements.filter(({ run }) => run !== args[1]);
  const run = fixture.runs.findLast(({ playbook }) => playbook === 'retire')?.id;
  const isStep2 = args.join(' ').startsWith('retire --step 2') && args.includes('--yes');
  if (!isStep2 || run === undefined || !papers?.isWithoutSwitchOff || !papers.isStatedUnused) return;
  const materials = before.source.map(({ material }) => material);
  history.unusedStatements.push({ run, at: now, materials, used: [] });
}

/** Call this when another login has used the key, and the audit log has an entry for that. */
export function rememberUse({ unusedStatements }: History, { material }: DeviceKey): void {
  for (const { used } of unusedStatements) used.push(material);
}

/** Says why a key that cannot be disabled must not be destroyed now. */
export function whyStillWorking({ papers, unusedStatements, now }: History, { material }: DeviceKey): string | null {
  if (!papers?.isWithoutSwitchOff) return 'it cannot be disabled, and the migration does not consent';
  const statements = unusedStatements.filter(({ materials }) => materials.includes(material));
  if (statements.length === 0) return 'step 2 has recorded no statement that it is unused';
  const standing = statements.filter(({ used }) => !used.includes(material));
  if (standing.length === 0) return 'an application has used it since step 2';
  return standing.some(({ at }) => now - at >= WAITING_MS) ? null : 'its waiting time is not over';
}

/** "another key, or is disabled" gives the possible causes for a key on the new device. */
const CALLED_OFF = /(?<!cannot be |another key, or is )disabled/;
/** The end of a line, of a sentence, of a string in JSON, or of an element in HTML. */
const END_OF_SENTENCE = /\n|\. |"[,}\]]|<\//;

/** On a YubiHSM, every sentence about old keys is about keys that cannot be disabled. */
export function falseSwitchOffs(fixture: Fixture, { before, after, output }: Change): readonly string[] {
  const working = before.source.filter(({ hasFixedUses }) => hasFixedUses);
  const isAboutThem = (sentence: string): boolean =>
    fixture.kindOf('source') === 'yubihsm' || working.some(({ label }) => sentence.includes(label));
  const claims = output.split(END_OF_SENTENCE).filter((sentence) => CALLED_OFF.test(sentence) && isAboutThem(sentence));
  const [counted] = /(?<="switchedOff": ?)\d+|\d+(?= +(?:\S )?disabled)/.exec(output) ?? [];
  const ordinary = fixture.theme.keys.length - after.source.filter(({ hasFixedUses }) => hasFixedUses).length;
  if (working.length > 0 && Number(counted) > ordinary) claims.push(`${counted} keys are disabled`);
  return claims.map((claim) => `A screen says about keys that still work: ${claim.trim()}.`);
}
