/**
 * Undoes the cut-over of a finished migration with the information in its journal. The playbook for this uses
 * `restore-alias`.
 */
import { expect, it } from 'vitest';
import { parsePlaybook } from '../../../src/playbook/parse-playbook.ts';
import { ADAPTERS } from '../../support/engine/adapters.ts';
import { journalOf } from '../../support/engine/engine-harness.ts';
import { kmsPlaybook, newKmsFixture } from '../../support/kms/kms-route-fixture.ts';
import { keysInKms } from '../../support/kms/kms-route-oracle.ts';
import { runKmsRoute } from '../../support/kms/kms-route-runs.ts';

const restoring = (cutOver: unknown) =>
  parsePlaybook({
    file: 'restore.yaml',
    text: `keyferry: 1
playbook: restore
title: Take a cut-over back
devices: { account: kms }
prepare:
  - { do: account.restore-alias, with: { cut-over: ${JSON.stringify(cutOver)} } }
`,
    adapters: ADAPTERS,
  });

it('restore-alias undoes the cut-over, but only while the alias is where the run put it', async () => {
  const fixture = await newKmsFixture('classic-to-kms', { aes: 1 });
  const playbook = kmsPlaybook(fixture.route, (text) => text.replace('default: re-import', 'default: functional'));
  const { run } = await runKmsRoute(fixture, { playbook });
  const { entries } = await journalOf(fixture, run);
  const [cutOver] = entries.flatMap(({ entry }) =>
    entry.kind === 'outcome' && entry.outputs?.cut_over !== undefined ? [entry.outputs.cut_over] : [],
  );
  const [moved] = await keysInKms(fixture.state('account'));
  const [alias] = moved?.aliases ?? [];
  expect(cutOver).toEqual({ alias, key: moved?.id, previous: '' });

  const elsewhere = await runKmsRoute(fixture, { playbook: restoring({ alias, key: 'another', previous: 'a-third' }) });
  expect(elsewhere.error?.message).toMatch(/points to .* now, which this run did not do; it was left there/);
  expect(await keysInKms(fixture.state('account'))).toEqual([moved]);

  const result = await runKmsRoute(fixture, { playbook: restoring(cutOver) });
  expect(result).toMatchObject({ state: 'done', exitCode: 0, leftovers: [] });
  expect(await keysInKms(fixture.state('account'))).toEqual([{ ...moved, aliases: [] }]);
});
