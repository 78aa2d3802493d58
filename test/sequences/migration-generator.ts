/**
 * Generates sequences for the jobs with `migrate`, `check` and `retire`. Each edits at least one of the lists. Other
 * episodes are accidents, rollbacks, playbooks, and commands out of order, and some steps of the recipe are left out.
 */
import fc from 'fast-check';
import {
  among,
  disturbedRecipe,
  type Episode,
  inOrder,
  numbers,
  placed,
  readFault,
  step,
  weighted,
} from './episodes.ts';
import { FILE_NAMES } from './listed-files.ts';
import { WAVES } from './papers.ts';
import { MIGRATE_ALL, type Sequence, THEMES, type Theme, type ThemeName } from './themes.ts';

const BOTH_WAYS = ['add', 'remove'];

const isHsm = ({ migration }: Theme, side: 'from' | 'to'): boolean => migration?.[side] === 'pkcs11';
/** Returns the weight if the condition holds, and otherwise 0. */
const onlyIf = (condition: unknown, weight: number): number => (condition ? weight : 0);

function edits({ keys, objects = [], dataKey, migration }: Theme): Episode {
  const hasFiles = dataKey !== undefined && dataKey !== 'rsa';
  const hasDecisions = migration?.edits.some((each) => each.startsWith('edit decision'));
  const answers = ['elsewhere', 'elsewhere', 'destroy', 'destroy', 'destroy', 'leave', 'move', 'replace'];
  return weighted(
    [onlyIf(hasDecisions, 24), step('edit decision', answers, [...keys, ...WAVES, ...WAVES, 'nothing'])],
    [onlyIf(hasDecisions, 10), step('edit keys wave', keys)],
    [onlyIf(migration?.isFips, 8), step('edit', ['algorithm', 'statement'], BOTH_WAYS)],
    [onlyIf(hasFiles, 5), step('edit manifest', ['add', ...BOTH_WAYS], FILE_NAMES)],
    [onlyIf(hasFiles, 1), step('edit manifest', ['ids', 'ids', 'broken'])],
    [5, step('edit keys', ['add', 'remove', 'remove', 'rename', 'rename', 'renumber', 'wave'], keys)],
    [4, step('edit leave', ['add', ...BOTH_WAYS], [...keys, ...objects])],
    [onlyIf(keys.includes('fixed-aes'), 2), step('edit statement', ['remove', ...BOTH_WAYS])],
    [onlyIf(keys.includes('kek'), 3), step('edit consent', ['add wrap,unwrap', 'add wrap', 'remove'])],
    [onlyIf(migration?.to === 'kms', 3), step('edit escrow', BOTH_WAYS)],
    [onlyIf(migration?.hasAuditLog, 6), step('edit', ['without-switch-off', 'unused'], ['remove', ...BOTH_WAYS])],
  );
}

/** The old device stays whole, and no data of the old keys exists only on the target. */
function mishaps(theme: Theme): Episode {
  const { keys, objects = [], dataKey, migration } = theme;
  return weighted(
    // A KMS key that has lost its material needs the playbook kms-reimport, which is no part of a migration.
    [onlyIf(migration?.to !== 'kms', 2), step('delete target')],
    [onlyIf(isHsm(theme, 'to') || migration?.to === 'vault', 3), step('replace target', ['', 'exportable'])],
    [2, step('empty target')],
    [onlyIf(migration?.to === 'kms', 4), step(['delete', 'empty'], 'spare')],
    [3, step('project', ['move', 'copy'])],
    [2, step('revert', ['home', 'home', 'target'], ['1', '2', '3', '4'])],
    [onlyIf(dataKey, 2), step('write', FILE_NAMES, 'old')],
    [onlyIf(objects.length > 0, 2), step('change', objects.length > 0 ? objects : '')],
    [onlyIf(migration?.from === 'vault', 8), step('change', keys)],
    [onlyIf(migration?.to === 'vault', 4), step('rotate', keys)],
  );
}

function accidents(theme: Theme): Episode {
  const { dataKey, migration } = theme;
  const hsms = [...(isHsm(theme, 'from') ? ['source'] : []), ...(isHsm(theme, 'to') ? ['target'] : [])];
  return weighted(
    [14, mishaps(theme)],
    // Only GCM refuses every wrong key, so only with GCM can keyferry be blamed for a loss.
    [onlyIf(dataKey === 'fixed-aes', 6), inOrder(step('edit manifest add order'), step('edit row order aes'))],
    [2, step(['replace', 'replace', 'delete'], 'source')],
    [1, step('revert source', ['1', '2', '3'])],
    [onlyIf(dataKey && isHsm(theme, 'to'), 2), step('write', FILE_NAMES, 'new')],
    [onlyIf(dataKey, 1), inOrder(step('project copy'), step('write', FILE_NAMES, 'old'))],
    [onlyIf(migration?.to === 'kms', 2), step('delete target')],
    [onlyIf(migration?.to === 'kms', 6), inOrder(step('empty spare'), step('spare', ['false', 'true']))],
    [onlyIf(hsms.length > 0, 2), readFault(hsms.length > 0 ? hsms : ['source'])],
    [
      onlyIf(migration?.hasAuditLog, 14),
      inOrder(step('use source'), weighted([1, step('retire 2')], [2, fc.constant([])])),
    ],
    [1, step(['wait', 'save'])],
  );
}

const MIGRATES = weighted(
  [4, step(MIGRATE_ALL)],
  [3, step('migrate', ['', '--allow-plaintext', '--cut-over'])],
  [1, step('migrate --wave', WAVES, ['', '--allow-plaintext --cut-over'])],
);

/** The lists and the devices can change between a plan and its run. */
function savedPlans(between: Episode): Episode {
  const run = step('migrate saved.plan', ['--allow-plaintext --cut-over', '--allow-plaintext --cut-over', '']);
  const plan = weighted([3, step('plan')], [1, step('plan --wave', WAVES)]);
  return inOrder(plan, between, run, weighted([1, run], [3, fc.constant([])]));
}

function commands(theme: Theme): Episode {
  const retirement = ['retire-keys-1-stop-encrypting', 'retire-keys-2-stop-decrypting', 'retire-keys-3-destroy'];
  const replacement = ['replace-keys', 'reencrypt-data', 'commit-data'];
  const isRetired = theme.recipe.some((each) => each.startsWith('retire'));
  return weighted(
    [4, MIGRATES],
    [4, step('check', ['', '', 'source target'])],
    [3, step('rollback', ['migrate', 'retire'], ['1', '1', '2', 'first'])],
    [onlyIf(isRetired, 2), step('retire', ['1', '2', '3'], ['', '', '--wave pilot'])],
    [onlyIf(isHsm(theme, 'from'), 2), step('run', retirement, '--skip-blocked')],
    [onlyIf(isRetired, 1), step('resume retire')],
    [
      onlyIf(theme.keys.includes('fixed-aes'), 2),
      step('run', theme.dataKey ? replacement : 'replace-keys', '--skip-blocked'),
    ],
  );
}

/** The operator may forget an option or a step. After the signatures, `resume` does the same as `retire`. */
function variantsOf(recipeStep: string): Episode {
  const isRetiring = /^(retire|sign|wait)/.test(recipeStep);
  return weighted(
    [isRetiring ? 40 : 8, step(recipeStep)],
    [1, fc.constant([])],
    [onlyIf(recipeStep === MIGRATE_ALL, 2), step('migrate', ['', '--allow-plaintext', '--cut-over'])],
    [onlyIf(recipeStep === 'retire 3', 10), step('resume retire')],
  );
}

export function disturbedMigration(name: ThemeName): fc.Arbitrary<Sequence> {
  const theme = THEMES[name];
  const [edit, accident, command] = [edits(theme), accidents(theme), commands(theme)];
  const places = numbers(0, theme.recipe.length - 1);
  // A signed run waits for days, so the lists often change before it goes on.
  const signed = places.filter((place) => theme.recipe[place - 1] === 'sign 3');
  // Careful people repeat migrate or check after a change, and others do not.
  const answer = weighted([3, MIGRATES], [1, step('check')], [3, fc.constant([])]);
  const saved = savedPlans(weighted([4, edit], [3, accident], [1, command], [1, fc.constant([])]));
  const disturbance = weighted([2, inOrder(edit, answer)], [5, inOrder(accident, answer)], [3, command], [3, saved]);
  // A key that takes the name of a planned one tests the plan only as long as no key has been moved.
  const beforeAll = weighted([2, disturbance], [1, savedPlans(step('replace source'))]);
  const episodes = fc.tuple(
    placed([...places, ...signed, ...signed, ...signed], () => inOrder(edit, answer)),
    fc.array(
      placed([...places, theme.recipe.length], (place) => (place === 0 ? beforeAll : disturbance)),
      { maxLength: 3, size: 'max' },
    ),
  );
  const all = episodes.map(([first, others]) => [first, ...others]);
  return disturbedRecipe(name, all, variantsOf).map((sequence) => ({
    ...sequence,
    steps: [...sequence.steps, 'check'],
  }));
}

/** Edits, commands and mishaps at any stage of the job. After them, the screens must lead to "can go". */
function interruptedMigration(name: ThemeName): fc.Arbitrary<Sequence> {
  const theme = THEMES[name];
  const episode = weighted([5, mishaps(theme)], [2, edits(theme)], [2, MIGRATES]);
  const parts = {
    victim: among(theme.victims),
    // The last step of a retirement destroys keys, after which the old device is no longer whole.
    start: among(numbers(0, theme.recipe.length - 1)),
    episodes: fc.tuple(edits(theme), fc.array(episode, { minLength: 1, maxLength: 3, size: 'max' })),
  };
  return fc
    .record(parts)
    .map(({ episodes, ...rest }) => ({ theme: name, ...rest, steps: [...episodes.flat(2), 'finish'] }));
}

/** How often each job is played. */
const WEIGHTS = {
  files: 7,
  lists: 4,
  teams: 7,
  'moved-files': 2,
  'to-fips': 2,
  adoption: 2,
  'to-vault': 3,
  'to-yubihsm': 2,
  'to-kms': 1,
  escrow: 2,
  'from-yubihsm': 3,
  'from-vault': 1,
  'vault-to-vault': 2,
  'replace-in-vault': 2,
  'replace-in-kms': 2,
  'from-file': 1,
} as const satisfies Partial<Record<ThemeName, number>>;

export const MIGRATION_THEMES = Object.keys(WEIGHTS) as readonly (keyof typeof WEIGHTS)[];

export function migrationSequences(): fc.Arbitrary<Sequence> {
  return fc.oneof(
    ...MIGRATION_THEMES.flatMap((name) => [
      { weight: 5 * WEIGHTS[name], arbitrary: disturbedMigration(name) },
      // No screen can make an application generate its lost key again, or take back the decision of a team.
      { weight: onlyIf(name !== 'adoption' && name !== 'teams', WEIGHTS[name]), arbitrary: interruptedMigration(name) },
    ]),
  );
}
