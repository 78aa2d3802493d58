/** Law 4: a correction counts. After it, the screens lead to the right end, or name what cannot be undone. */
import { WRONG_YEAR } from '../papers.ts';
import { isToken } from '../stores.ts';
import { KEYS, labelOf, WITHOUT_SWITCH_OFF } from '../themes.ts';
import { shuffled } from './covering-array.ts';
import { differences, readEnd } from './end.ts';
import { type Row, turnOf } from './features.ts';
import { retireKeys } from './retirement.ts';
import { dekOf, exportInput, keysOf, themeOf } from './row-theme.ts';
import { PLAIN, Way } from './way.ts';
import type { WholeMigration } from './whole-migration.ts';

export interface Mistake {
  readonly name: string;
  /** The steps of papers.ts that make the mistake, and that correct it. */
  readonly wrong: string;
  readonly right: string;
  /** Only if a device may keep a trace of the mistake. */
  readonly lasting?: {
    /** The words in which the two ends may differ. */
    readonly trace: RegExp;
    /** If the ends differ, a screen after the correction must say this. */
    readonly notice: RegExp;
  };
}

function mistakesInRows(row: Row): readonly Mistake[] {
  const { keys, dataKey } = themeOf(row);
  const otherKey = keys.find((key) => key !== dataKey && KEYS[key].type === 'aes');
  // Between other devices, the operator takes the files off their lists.
  const hasDeks = row.deks && row.target !== 'yubihsm';
  const hasFiles = row.data && isToken(row.source) && isToken(row.target);
  const mistakes: Mistake[] = [];
  for (const file of [...(hasFiles ? ['invoice'] : []), ...(hasDeks ? [dekOf(row)] : [])]) {
    const right = `edit row ${file} right`;
    if (file !== 'vault-dek') mistakes.push({ name: `a wrong IV of ${file}`, wrong: `edit row ${file} iv`, right });
    if (otherKey) mistakes.push({ name: `a wrong key of ${file}`, wrong: `edit row ${file} ${otherKey}`, right });
  }
  return mistakes;
}

function mistakesInLists(row: Row): readonly Mistake[] {
  const keys = keysOf(row);
  const key = keys[Math.floor(turnOf(row) / 2) % keys.length] ?? keys[0];
  if (!row.list)
    return [{ name: 'a wrong decision', wrong: `edit leave add ${key}`, right: `edit leave remove ${key}` }];
  const label = labelOf(key);
  const lasting = {
    trace: new RegExp(`(?<=${label})-\\d{4}`),
    notice: new RegExp(`${label}-${WRONG_YEAR}.* with another label`),
  };
  return [{ name: 'a wrong name', wrong: `edit keys mistype ${key}`, right: `edit keys retype ${key}`, lasting }];
}

function mistakesInSettings(row: Row): readonly Mistake[] {
  if (row.target === 'kms') {
    const [plain, expiring] = ['edit input expires never', 'edit input expires 90d'];
    const [wrong, right] = row.copies === 'expiring' ? [plain, expiring] : [expiring, plain];
    return [
      {
        name: 'a wrong expiry',
        wrong,
        right,
        lasting: { trace: /, expiring| expiring| same/, notice: /arrived on target with expires/ },
      },
    ];
  }
  const isExportable = row.copies === 'exportable';
  const edit = `edit input ${exportInput(row)}`;
  const lasting = { trace: /, exportable/, notice: /arrived on target with (exportable|extractable)/ };
  return [
    { name: 'a wrong exportability', wrong: `${edit} ${!isExportable}`, right: `${edit} ${isExportable}`, lasting },
  ];
}

/** Each mistake takes a whole migration, so a row gets one in a manifest if it has one, and one elsewhere. */
export function mistakesOf(row: Row): readonly Mistake[] {
  const turn = turnOf(row);
  const elsewhere = turn % 2 === 0 ? mistakesInLists(row) : mistakesInSettings(row);
  return [...shuffled(mistakesInRows(row), turn).slice(0, 1), ...elsewhere];
}

export async function requireCorrection(migration: WholeMigration, mistake: Mistake): Promise<void> {
  const { player, row, turn, beginning, end } = migration;
  const referee = player.restore(beginning);
  const { transcript } = referee.fixture;
  // Signatures and kills take long, so most mistakes are made and corrected with a plain migrate.
  const [hasOwnWay] = shuffled([true, false, false], `way ${turn} ${mistake.name}`);
  const [isBeforeCutOver] = shuffled([true, false], `time ${turn} ${mistake.name}`);
  const way = new Way(referee, hasOwnWay ? row : PLAIN, { consents: ['--allow-plaintext'] });
  await player.continue(referee, hasOwnWay ? [mistake.wrong] : ['edit approval remove', mistake.wrong]);
  await way.migrate(isBeforeCutOver ? [] : ['--cut-over']);
  await player.continue(referee, [mistake.right]);
  const correctedAt = transcript.length;
  await way.finish();
  const screens = transcript.slice(correctedAt).join('\n');
  const corrected = await readEnd(referee);
  const trace = mistake.lasting?.notice.test(screens) ? mistake.lasting.trace : '';
  const withoutTrace = (fact: string): string => fact.replace(trace, '');
  referee.require('broken-law', differences(end.map(withoutTrace), corrected.map(withoutTrace)));
}

/** The second last run of `retire` is step 2, because step 3 has its signatures. */
const WITHDRAWALS = ['edit without-switch-off remove', 'rollback retire 2'];

/** The oracle sees to it that the signed run destroys no key that still works. The screens then lead to the end. */
export async function requireWithdrawal({ player, turn, cleared }: WholeMigration): Promise<void> {
  const referee = player.restore(cleared);
  const edits = ['edit approval remove', 'edit statement add', ...WITHOUT_SWITCH_OFF];
  await player.continue(referee, [...edits, 'retire 1', 'retire 2', 'wait', 'sign 3']);
  await player.continue(referee, [...shuffled(WITHDRAWALS, turn).slice(0, 1), 'resume retire']);
  await retireKeys(player, referee);
}
