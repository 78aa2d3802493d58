/** A reviewer who has read only the plan is not surprised by the run. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { tracesIn } from '../support/engine/run-end.ts';
import { snapshotOf, surprises } from '../support/playbooks/planned-effects.ts';
import { PlaybookFixture } from '../support/playbooks/playbook-fixture.ts';
import { PLAYBOOK_RUNS, RUNS_ON_KMS, RUNS_ON_VAULT, RUNS_ON_YUBIHSM } from '../support/playbooks/playbook-runs.ts';
import { everyNth } from '../support/runner/sizes.ts';

const RUNS = [PLAYBOOK_RUNS, RUNS_ON_KMS, RUNS_ON_VAULT, RUNS_ON_YUBIHSM].flatMap(Object.entries);

test.each(everyNth(12, RUNS))(
  '%s does what its plan shows (%#)',
  async (playbook, { prepare, args = [], secrets = [] }) => {
    const fixture = new PlaybookFixture();
    const prepared = await prepare(fixture);
    const command = ['run', playbook, ...(Array.isArray(prepared) ? prepared : args), ...secrets];
    const plan = JSON.parse((await fixture.keyferry(...command, '--dry-run', '--json')).stdout);
    const before = await snapshotOf(fixture, plan);
    const { code, stdout } = await fixture.finish([...command, '--yes'], secrets);
    expect(code).toBe(0);
    expect(stdout).not.toContain('that the playbook has not deleted');
    expect(await surprises(fixture, { plan, before })).toEqual([]);
  },
);

const MAIN = readFileSync(join(REPOSITORY, 'playbooks/classic-to-cloudhsm.yaml'), 'utf8');
const KEYS = ['key', 'steps.pair.public_key', 'steps.pair.private_key', 'steps.wrapper.key', 'steps.arrived.key'].map(
  (name) => `\${{ ${name} }}`,
);
const OTHER_DEVICE: Record<string, string> = { classic: 'cluster', cluster: 'classic' };

function* mutants() {
  for (const block of ['prepare', 'each', 'finally']) {
    for (const [index, step] of parse(MAIN)[block].entries()) {
      const mutant = (how: string, ...steps: unknown[]) => {
        const playbook = parse(MAIN);
        playbook[block].splice(index, 1, ...steps);
        return [`${block} ${index + 1}, ${step.do}, ${how}`, playbook];
      };
      yield mutant('dropped');
      const [role, action] = step.do.split('.');
      if (role in OTHER_DEVICE) yield mutant('on the other device', { ...step, do: `${OTHER_DEVICE[role]}.${action}` });
      for (const [argument, value] of Object.entries<string>(step.with).filter(([, each]) => KEYS.includes(each)))
        for (const other of KEYS.filter((each) => each !== value))
          yield mutant(`with ${other} as ${argument}`, { ...step, with: { ...step.with, [argument]: other } });
    }
  }
}

test.each(everyNth(12, [...mutants()]))(
  '%s: it is refused, fails without harm, or follows its plan',
  async (_how, playbook) => {
    const fixture = new PlaybookFixture();
    // The canary would stop most mutants before they reach a key.
    fixture.write('mutant.yaml', stringify({ ...playbook, canary: undefined }));
    const validated = await fixture.keyferry('validate', 'mutant.yaml');
    if (validated.code === 2) return expect(validated.stdout).toMatch(/mutant\.yaml:\d+:\d+/);
    await PLAYBOOK_RUNS['classic-to-cloudhsm.yaml']?.prepare(fixture);
    const planned = await fixture.keyferry('plan', 'mutant.yaml', '--json');
    // A device refuses the key of another device.
    if (planned.stdout === '') return expect(validated.stdout).toContain('but this step runs on');
    const plan = JSON.parse(planned.stdout);
    const before = await snapshotOf(fixture, plan);
    const { code } = await fixture.keyferry('run', 'mutant.yaml', '--yes');
    expect(code).not.toBe(70);
    // A run that has stopped keeps its wrapping keys until it is resumed or cancelled.
    if (code !== 0) await fixture.keyferry('cancel', '--yes');
    expect(await surprises(fixture, { plan, before, isComplete: code === 0 })).toEqual([]);

    const traces = await tracesIn(fixture);
    const printsOf = (label: string) =>
      traces.filter(({ name }) => name.includes(` ${label},`)).map(({ print }) => print);
    const rows = (await fixture.keyferry('report', '--format', 'csv')).stdout.split('\n');
    const compared = Object.values(
      playbook.each.find((step: { do: string }) => step.do === 'verify.same-key')?.with ?? {},
    );
    for (const { label } of plan.items) {
      const [print] = printsOf(label);
      expect(print).toBeDefined();
      if (!rows.some((row) => row.includes(label) && row.includes(',strong,same'))) continue;
      expect(compared).toEqual([KEYS[0], KEYS[4]]);
      expect(printsOf(label)).toEqual([print, print]);
    }
  },
);
