/** The first plan names every question that people must answer before the old keys can be destroyed. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

type Tasks = NonNullable<MigrationDocument['openWork']>;

/** Answers each question only after a command has asked it. */
class Operator {
  readonly asked = new Set<string>();
  readonly #fixture: MigrationFixture;
  readonly #options = new Set<string>();
  readonly #lines = new Map<string, string>();
  readonly #inputs = new Map<string, unknown>();

  constructor(fixture: MigrationFixture) {
    this.#fixture = fixture;
  }

  /** Returns the tasks for people. */
  async run(...command: readonly string[]): Promise<Tasks> {
    const inputs = [...this.#inputs].map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
    this.#fixture.describe([...this.#lines.values(), `inputs: { ${inputs.join(', ')} }`].join('\n'));
    const options = command[0] === 'migrate' ? [...this.#options] : [];
    const { stdout, stderr } = await this.#fixture.keyferry(...command, ...options, '--json');
    expect(stdout, stderr).toContain('openWork');
    const { openWork } = JSON.parse(stdout) as MigrationDocument;
    return (openWork ?? []).filter(({ who }) => who !== 'keyferry');
  }

  async finish(...command: readonly string[]): Promise<void> {
    for (let round = 0; ; round += 1) {
      const due = (await this.run(...command, '--yes')).filter(({ isDue }) => isDue);
      if (due.length === 0) return;
      expect(round, JSON.stringify(due)).toBeLessThan(6);
      for (const task of due) this.#answer(task);
    }
  }

  #answer({ what, objects, text }: Tasks[number]): void {
    this.asked.add(what);
    const [fixture, inputs, lines] = [this.#fixture, this.#inputs, this.#lines];
    const statement = 'that is so, says Operations';
    const answers: Record<string, () => unknown> = {
      plaintext: () => this.#options.add('--allow-plaintext'),
      'cut-over': () => this.#options.add('--cut-over'),
      'escrow-device': () => lines.set(what, 'escrow: spare'),
      trust: () => lines.set(what, `trust: [{ keys: ${JSON.stringify(objects)}, statement: "${statement}" }]`),
      certificates: () => existsSync(join(fixture.dir, 'requests')) && fixture.certify(),
      usage: () => inputs.set('usage', 'SIGN_VERIFY'),
      'guessed-hash': () => inputs.set('hmac_hash', 'sha256'),
      uses: () => inputs.set('allow_lost', 'encrypt,decrypt,sign,verify,wrap,unwrap,derive,hmac'),
      data: () => inputs.set('elsewhere', statement),
      format: () => inputs.set('elsewhere', statement),
      unused: () => inputs.set('unused', statement),
      'last-statement': () => inputs.set('elsewhere', statement),
    };
    expect(Object.keys(answers), text).toContain(what);
    answers[what]?.();
  }
}

/** These tasks of the first plan speak of further questions too. */
const INCLUDED: Readonly<Record<string, readonly string[]>> = {
  'working-keys': ['unused'],
  destruction: ['last-statement'],
};

const QUICK_KMS = Object.entries({ quotas: NO_QUOTAS, ...SETTLED_AT_ONCE })
  .map(([name, value]) => `, ${name}: ${JSON.stringify(value)}`)
  .join('');

test.each(
  everyNth(6, [
    ['pkcs11', 'pkcs11'],
    ['pkcs11', 'kms'],
    ['pkcs11', 'vault'],
    ['yubihsm', 'pkcs11'],
    ['yubihsm', 'kms'],
    ['vault', 'pkcs11'],
  ]),
)('from %s to %s', async (from, to) => {
  const target = simulated('target', to, to === 'kms' ? QUICK_KMS : '');
  const fixture = new MigrationFixture(simulated('source', from) + target + simulated('spare', 'pkcs11'));
  for (const type of ['aes-256', 'ec-p256']) {
    await fixture.fill(`free-${type}-`, 1, { type });
    await fixture.fill(`fixed-${type}-`, 1, { type, isExportable: false });
  }
  const operator = new Operator(fixture);
  const named = (await operator.run('migrate', '--dry-run')).flatMap(({ what }) => [what, ...(INCLUDED[what] ?? [])]);
  await operator.finish('migrate');
  expect((await fixture.keyferry('check')).stdout).toContain('source can go');
  if (from !== 'vault')
    for (const step of from === 'yubihsm' ? ['2'] : ['1', '2']) await operator.finish('retire', '--step', step);
  expect(operator.asked.size).toBeGreaterThan(0);
  expect([...operator.asked].filter((what) => !named.includes(what))).toEqual([]);
});
