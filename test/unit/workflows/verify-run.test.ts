import { expect, test } from 'vitest';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import { verdictOf, verifyRun } from '../../../src/workflows/checks/verify-run.ts';
import { fakeDevice } from '../../support/engine/fake-device.ts';
import { anItem, collect } from '../../support/journal/journal-fixtures.ts';
import { aReportJournal } from '../../support/journal/report-journal.ts';
import { planned } from '../../support/playbooks/plan-making.ts';
import { aPlaybook } from '../../support/playbooks/plan-playbook.ts';

const duplicate = [{ level: 'duplicate' as const, reason: 'already on target' }];

test.each([
  ['there', null, 'same'],
  ['gone', null, 'different'],
  ['there', new KeyferryError('permission-missing', 'the keys cannot be listed', { scope: 'run' }), 'notCompared'],
])(
  'a key that was on the target before the run and is now %s counts, with the error %s, as %s',
  async (now, error, verdict) => {
    const findings = (isThere: boolean) => ({ findings: { 'unwrap-key': () => (isThere ? duplicate : []) } });
    const made = await planned({ source: { keys: [{ label: 'a', id: '01' }] }, target: findings(true) });
    expect(made.items[0]?.action).toBe('duplicate');
    const journal = await aReportJournal(made.plan.items, [anItem(0, 'skipped', { reason: 'already-there: it is' })]);
    const target = fakeDevice({ role: 'target', ...findings(now === 'there') });
    if (error !== null) Object.assign(target.bound.device, { preview: () => Promise.reject(error) });
    const devices = new Map(made.devices).set('target', target.bound);
    const verified = await collect(verifyRun({ journal, playbook: aPlaybook(), devices, isRecorded: false }));
    await journal.close();
    expect(verified.map(verdictOf)).toEqual([verdict]);
  },
);
