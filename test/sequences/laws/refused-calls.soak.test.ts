/**
 * The sixth law: any one kind of call may be refused for good. The migration then finishes, or it stops with the name
 * of a call that it needs. No verdict is wrong. CI plays a seeded part of the kinds, and the soak tests play all.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKR, ckrName } from '../../../src/adapters/pkcs11/module/constants.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';
import { skipPauses, watchCalls } from './call-kinds.ts';
import { SEED } from './features.ts';
import { NEEDED_CALLS } from './needed-calls.ts';
import { play, smallMigration } from './refused-calls.ts';

const CODES = [CKR.FUNCTION_FAILED, CKR.GENERAL_ERROR, CKR.DEVICE_ERROR, CKR.FUNCTION_NOT_SUPPORTED, 0x8000_0077];
const ONLY = process.env.KEYFERRY_LAWS_CALLS;
const ONE_HOUR_MS = 3_600_000;

test(
  'law 6: any one kind of call may be refused',
  async () => {
    const { dir } = await smallMigration();
    const calls = await watchCalls();
    skipPauses();
    const plain = await play(MigrationFixture.copyOf(dir));
    expect(plain, plain.screens).toMatchObject({ state: 'finished', wrongs: [] });
    const all = [...calls.kinds].sort();
    expect(NEEDED_CALLS.filter(({ kinds }) => !all.some((kind) => kinds.test(kind)))).toEqual([]);

    const counts = { finished: 0, blocked: 0, failed: 0 };
    const chosen = ONLY === undefined ? everyNth(34, all, SEED) : all.filter((kind) => kind.match(ONLY));
    for (const kind of chosen) {
      const code = CODES[(all.indexOf(kind) + SEED) % CODES.length] ?? CKR.FUNCTION_FAILED;
      calls.refusal = { kind, code };
      calls.refusedCalls.clear();
      const { state, screens, wrongs } = await play(MigrationFixture.copyOf(dir));
      counts[state] += 1;
      const need = NEEDED_CALLS.find((each) => each.kinds.test(kind) && (each.code ?? code) === code);
      const isNamed = [...calls.refusedCalls, ...(need?.advice ?? [])].some((call) => screens.includes(call));
      const problems = [...wrongs];
      if (state !== 'finished' && need === undefined) problems.push('the call is not needed');
      if (state !== 'finished' && !isNamed) problems.push('no screen names the call');
      const isAdmitted = need?.mayPreventTrial === true && screens.includes('The plan has not tested');
      if (state === 'failed' && need?.mayFail !== true && !isAdmitted)
        problems.push('the plan has not foreseen the failure');
      expect.soft(problems, `${kind} with ${ckrName(code)}: ${problems.join(', ')}\n${screens}`).toEqual([]);
    }
    process.stdout.write(
      `Seed ${SEED}: ${chosen.length} of ${all.length} kinds of calls, ${JSON.stringify(counts)}.\n`,
    );
  },
  ONE_HOUR_MS,
);

// CI has this protection in cli/failed-keys-softhsm.programs.test.ts.
soakTest('a copied key whose signature fails for ever holds up no other work, and can be left behind', async () => {
  const fixture = await smallMigration();
  const calls = await watchCalls();
  skipPauses();
  calls.refusal = { kind: 'source C_Sign ECDSA_SHA256', code: 0x8000_0077 };
  const { state, screens, wrongs } = await play(fixture);
  expect([state, wrongs], screens).toEqual(['blocked', []]);
  expect(screens).toMatch(/blocked +1 key +web-0001 .*CKR_0x80000077.*1 stored/s);
  fixture.write('leave.csv', 'label,by,reason\nweb-0001,Security office,it no longer signs\n');
  appendFileSync(join(fixture.dir, 'migration.yaml'), '\nleave: leave.csv\n');
  const { code, stdout } = await fixture.keyferry('migrate', '--yes');
  expect([code, stdout]).toEqual([4, expect.not.stringMatching(/^ *blocked/im)]);
});
