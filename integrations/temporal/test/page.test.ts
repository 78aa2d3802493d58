/**
 * Runs the commands of docs/automate/fleet.md as they are printed, through the whole retirement, and compares their
 * output.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readFences } from '../../../test/support/repository/markdown.ts';
import { DAY_MS, FleetFixture } from './support/fleet-fixture.ts';
import { searchServer } from './support/history-search.ts';

const fences = readFences(readFileSync(join(import.meta.dirname, '../../../docs/automate/fleet.md'), 'utf8'));
const textsOf = (language: string) => fences.filter((fence) => fence.language === language).map(({ text }) => text);
const withoutTimes = (text: string): string => text.trim().replace(/\d{4}-\d\d-\d\dT\d\d:\d\dZ/g, 'TIME');

test('the page leads a migration to its end, and each step of the retirement waits for its own approval', async () => {
  const fleet = await FleetFixture.create();
  onTestFinished(() => fleet.close());
  const payments = fleet.add('frankfurt', 'payments', 2);
  const workflow = fleet.handle(payments);
  fleet.write(textsOf('yaml')[0] ?? '');
  const printed = textsOf('console').flatMap((text) => text.split('$ keyferry-fleet ').slice(1));
  const typeNext = async (): Promise<void> => {
    const [args = '', ...output] = printed.shift()?.split('\n') ?? [];
    const { code, stdout, stderr } = await fleet.run(args);
    expect([code, stderr, withoutTimes(stdout)]).toEqual([0, '', withoutTimes(output.join('\n'))]);
  };
  /** The answer to a query comes after all earlier signals. */
  const expectIgnored = async (...steps: readonly unknown[]): Promise<void> => {
    const before = await workflow.query('standing');
    for (const step of steps) await workflow.signal('approve', step);
    expect(await workflow.query('standing')).toEqual(before);
  };

  // The move and the first steps happen 30 days ago, so that a real timer of the server ends the waiting time. The
  // clock only goes forward, because keys that work after their switch-off count as restored from a backup.
  payments.setClock(-30 * DAY_MS);
  const worker = fleet.startWorker(/^keyferry-fleet worker (.*)/m.exec(textsOf('sh').join('\n'))?.[1] ?? '');
  await typeNext();
  await fleet.reach(payments, 'ready for step 1');
  await typeNext();
  expect(await fleet.run('approve payments --step 2')).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/is not ready for step 2; nothing was sent.*\n.*approve payments --step 1\n$/),
  });
  await expectIgnored(2, 3, '1', [1], null);
  expect(payments.oldUses()).toEqual(['encrypt,decrypt']);

  await typeNext();
  await fleet.reach(payments, 'ready for step 2');
  await expectIgnored(1, 3);
  expect(payments.oldUses()).toEqual(['decrypt']);
  payments.setClock(-30 * DAY_MS + 4000);
  await workflow.signal('approve', 2);
  await workflow.signal('approve', 3);
  await fleet.reach(payments, 'ready for step 3');
  expect(payments.oldUses()).toEqual(['']);

  // With this clock, keyferry finds the approval too early. It is used up then.
  payments.setClock(-DAY_MS);
  await workflow.signal('approve', 3);
  await fleet.until(() => fleet.logs().includes('Ended retire step 3: too-early'));
  await fleet.reach(payments, 'ready for step 3');
  payments.setClock(0);
  await workflow.signal('approve', 3);
  const line = await fleet.reach(payments, 'waiting for signatures');
  expect(payments.tokens.objectsOn('source')).toHaveLength(2);
  await payments.sign(/run ([\w-]+)/.exec(line)?.[1] ?? '');
  await typeNext();
  await fleet.reach(payments, 'done');
  while (printed.length > 0) await typeNext();

  expect(payments.tokens.objectsOn('source')).toEqual([]);
  expect(payments.arrived()).toEqual(payments.expected());
  expect((await searchServer(fleet)).findings).toEqual([]);
  expect(await worker.stop('SIGINT')).toBe(0);
});
