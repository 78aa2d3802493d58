/** The edits and accidents with which the first law turns one moment of a migration into several states. */
import { filesIn } from '../papers.ts';
import type { Referee } from '../referee.ts';
import { STORES } from '../stores.ts';
import { type KeyName, originOf } from '../themes.ts';

export interface Setback {
  readonly steps: readonly string[];
  readonly victim?: KeyName;
}

/** Returns only setbacks that change something at this moment. */
export function setbacksAt({ fixture, truth }: Referee): readonly Setback[] {
  const { papers } = fixture.history;
  const setbacks: Setback[] = [];
  const add = (...steps: readonly string[]): number => setbacks.push({ steps });
  const arrived = fixture.theme.keys.filter((name) => truth.target.some(({ label }) => originOf(label) === name));
  if (arrived.length === 0) return [];

  add('empty target');
  for (const victim of arrived) {
    const [source, target] = [fixture.kindOf('source'), fixture.kindOf('target')];
    if (STORES[target].delete !== undefined) setbacks.push({ steps: ['delete target'], victim });
    if (target === 'pkcs11' || target === 'vault') setbacks.push({ steps: ['replace target'], victim });
    if (STORES[source].delete !== undefined) setbacks.push({ steps: ['replace source'], victim });
    if (fixture.theme.migration?.hasAuditLog) setbacks.push({ steps: ['use source'], victim });
    if (source === 'vault') add(`change ${victim}`);
  }
  if (truth.spare.length > 0) add('empty spare');
  if (truth.spare.length > 0) add('empty spare', 'edit escrow remove');
  if (truth.target.some(({ expiresAt }) => expiresAt !== undefined)) add('wait', 'wait', 'wait');

  if (papers?.isStated) add('edit statement remove');
  if (papers?.isWithoutSwitchOff) add('edit without-switch-off remove');
  if (papers?.isStatedUnused) add('edit unused remove');
  if (papers?.hasTrust) add('edit trust remove');
  if (papers?.consent.length) add('edit consent remove');
  if (papers?.leave?.has('unused') && STORES[fixture.kindOf('source')].delete !== undefined)
    setbacks.push({ steps: ['replace source'], victim: 'unused' });

  const canWrite = truth.source.some(
    ({ uses, label }) => originOf(label) === fixture.dataKey && uses.includes('encrypt'),
  );
  for (const file of filesIn(papers)) {
    if (canWrite) add(`write ${file} old`);
    if (file !== 'vault-dek') add(`edit row ${file} iv`);
  }
  if (papers?.files?.has('invoice')) add('edit manifest remove invoice');
  else if (fixture.kindOf('source') !== 'vault') add('edit manifest add invoice');
  return setbacks;
}
