import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { readPlaybook } from '../../../src/operations/project/named-playbook.ts';
import { packagedPlaybook } from '../../../src/operations/project/package-files.ts';
import { openDataWarnings } from '../../../src/plan/retirement/open-data.ts';
import type { PlanItem } from '../../../src/records/plans/model.ts';
import { arrived, ledgerAfter, listedFile, recordedRun, stored } from '../../support/journal/ledger-runs.ts';
import { aRecord } from '../../support/journal/report-journal.ts';

const KEYS = ['moved', 'listed', 'unlisted'].map((label) => aRecord(label, { attributes: { decrypt: true } }));
const planned = (items: readonly { readonly item: PlanItem }[], action: PlanItem['action'] = 'move') =>
  items.map(({ item }) => ({ ...item, action }));
const FILES = ['a', 'b'].map((name) => listedFile(`/data/${name}`, 'listed', 'migrated'));

interface Situation {
  /** The input of the planned run. */
  readonly elsewhere?: string;
  /** The same input of an earlier run. */
  readonly said?: string;
  readonly inPlace?: typeof FILES;
}

/** One key was moved and two were replaced. Two files were re-encrypted. */
async function warningsOf(
  playbook: string,
  items: readonly PlanItem[],
  { elsewhere = '', said = '', inPlace = [] }: Situation = {},
): Promise<string> {
  const others = KEYS.slice(1);
  const inputs = { manifest: '/data/files.csv' };
  const ledger = await ledgerAfter(
    recordedRun(
      1,
      'copy',
      KEYS.slice(0, 1).map((key) => arrived(key)),
    ),
    recordedRun(
      2,
      'successor',
      others.map((key) => arrived(key, 'replaced')),
    ),
    recordedRun(3, 'result', FILES, { inputs }),
    ...(inPlace.length === 0 ? [] : [recordedRun(4, 'result-in-place', inPlace, { inputs })]),
    recordedRun(
      5,
      'encryption-off',
      others.map((key) => stored(key, 'migrated')),
      { inputs: { elsewhere: said } },
    ),
  );
  const { each } = await readPlaybook(fileURLToPath(packagedPlaybook(`${playbook}.yaml`)));
  return openDataWarnings({ playbook: { each }, inputs: { elsewhere }, items }, ledger).join();
}

const RETIREMENT = ['retire-keys-1-stop-encrypting', 'retire-keys-2-stop-decrypting', 'retire-keys-3-destroy'];

test.each(RETIREMENT)('%s names the replaced keys whose data is open', async (playbook) => {
  const keys = KEYS.map((key) => stored(key, 'pending'));
  const both = /^data may still need 2 of these keys, which .* \(listed, unlisted\); .*: keyferry overview$/;
  expect(await warningsOf(playbook, planned(keys))).toMatch(both);
  // The keys may be retired already, and their data is still open.
  expect(await warningsOf(playbook, planned(keys, 'duplicate'))).toMatch(both);
  expect(await warningsOf(playbook, planned(keys, 'skip'))).toBe('');
  // What somebody says about other data does not count for listed files.
  expect(await warningsOf(playbook, planned(keys), { elsewhere: 'nothing' })).toMatch(/need 1 of .* \(listed\)/);
  expect(await warningsOf(playbook, planned(keys), { elsewhere: 'nothing', inPlace: FILES })).toBe('');
});

test('commit-data names the keys that data may need after the run', async () => {
  // Nobody has said yet that no other data needs them.
  const both = /^data may still need 2 replaced keys after this run \(listed, unlisted\); .*: keyferry overview$/;
  expect(await warningsOf('commit-data', planned(FILES))).toMatch(both);
  const said = 'nothing';
  expect(await warningsOf('commit-data', planned(FILES.slice(0, 1)), { said })).toMatch(/need 1 .* \(listed\)/);
  expect(await warningsOf('commit-data', planned(FILES), { said })).toBe('');
});

test('a plan that only moves keys has no such warning', async () => {
  expect(await warningsOf('hsm-to-hsm', planned(KEYS.map((key) => stored(key, 'pending'))))).toBe('');
});
