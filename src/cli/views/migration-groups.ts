/** Turns the document of `migrate` or `retire` into the rows of its table. */

import { willExpose } from '../../operations/migration/stages/stage-status.ts';
import type { MigrationDocument, StageDocument, WithoutCopy } from '../../operations/report/documents.ts';
import { isRetiring, needsCutOver, type StageName } from '../../playbook/stages.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames } from '../../primitives/encoding/wording.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { comparableName } from '../../records/plans/key-list.ts';
import { GET_NEW_CSR } from '../../records/plans/rewriting.ts';
import { inWaveOrder } from '../../records/plans/wave-order.ts';
import { retiredNoun } from '../../records/plans/work.ts';
import type { Styles } from '../terminal/styles.ts';
import type { Group } from './components/groups.ts';

export interface GivenOptions {
  readonly cutOver?: boolean;
  readonly allowPlaintext?: boolean;
  readonly verbose?: boolean;
}

type Words = Pick<Group, 'title' | 'remark'> & Partial<Pick<Group, 'noun'>>;

const WORDS: Readonly<Record<StageName, Words>> = {
  escrow: { title: 'copy' },
  move: { title: 'move' },
  replace: { title: 'replace', remark: 'new keys, with new material' },
  'replace-pairs': { title: 'replace', noun: 'key pair', remark: 'new pairs, with new material' },
  objects: { title: 'copy' },
  certificates: { title: 'store', remark: 'certificates of the new keys' },
  data: { title: 're-encrypt' },
  deks: { title: 'rewrap' },
  'cut-over': { title: 'cut over' },
  limits: { title: 'configure', remark: 'the limits of the old Vault' },
  rotation: { title: 'configure', remark: 'they begin to rotate in the new Vault' },
  share: { title: 'share' },
  'retire-1': { title: 'restrict', remark: 'they stop encrypting and signing' },
  'retire-2': { title: 'disable', remark: 'they stop decrypting and verifying' },
  'retire-3': { title: 'destroy' },
};

/** A plan file of a later release can have other stages. */
function wordsOf({ stage, will, device }: StageDocument): Words {
  if (will === GET_NEW_CSR) return { title: 'request', noun: 'key pair', remark: 'they get new CSRs' };
  if (stage === 'escrow') return { ...WORDS.escrow, remark: `to the escrow device ${device}` };
  const isUsual = Object.hasOwn(WORDS, stage) && (stage !== 'move' || will === 'move');
  return isUsual ? WORDS[stage as StageName] : { title: 'process', remark: `they will ${will}` };
}

function detailsOf(stage: StageDocument, { cutOver, allowPlaintext, verbose }: GivenOptions): readonly string[] {
  const { playbook, renamed, quorum, isLater, isOwnPlaybook, publicKeys } = stage;
  const isStep = isRetiring(stage.stage);
  const details = isLater ? [] : Object.keys(stage.mechanisms);
  if (isOwnPlaybook || verbose) details.unshift(`playbook ${playbook}`);
  // A retirement renames nothing. The new names are those of the copies.
  if (renamed > 0 && !isStep) details.push(`${count(renamed)} renamed`);
  if (publicKeys > 0 && isStep && publicKeys < stage.summary.move)
    details.push(`and ${quantity(publicKeys, 'public key')}`);
  if (willExpose(stage)) details.push(allowPlaintext ? 'in plaintext' : 'needs --allow-plaintext');
  if (stage.mayExposePlaintext) details.push('inside the devices if the new keys allow it');
  if (needsCutOver(stage.stage) && !cutOver) details.push('needs --cut-over');
  // The approval of the migration concerns all its stages, and is one of the tasks.
  if (quorum > 0 && (isStep || isOwnPlaybook)) details.push(`waits for ${quantity(quorum, 'signature')}`);
  return details;
}

/** Public keys encrypt too, so step 1 changes some of them. No total counts them as keys. */
export function retiredAmount(document: StageDocument): [number, string] {
  const { summary, publicKeys, stage, workingKeys = 0, dataObjects } = document;
  if (stage === 'retire-3') return [summary.move - publicKeys, retiredNoun(summary.move - publicKeys, dataObjects)];
  const changed = summary.move - (stage === 'retire-2' ? workingKeys : 0);
  return changed > 0 && changed === publicKeys ? [publicKeys, 'public key'] : [changed - publicKeys, 'key'];
}

function groupsOfStage(stage: StageDocument, options: GivenOptions): readonly Group[] {
  const { summary, workingKeys = 0, examples } = stage;
  const { title, remark, noun: named = stage.noun } = wordsOf(stage);
  const [many, noun] = isRetiring(stage.stage) ? retiredAmount(stage) : [stage.expected ?? summary.move, named];
  const details = detailsOf(stage, options);
  const main = { title, count: many, noun, names: examples, remark: [remark ?? [], details].flat().join(', ') };
  if (stage.stage !== 'retire-1' && stage.stage !== 'retire-2') return [main];
  const unused = ['they still work, and are stated to be unused', ...(many === 0 ? details : [])].join(', ');
  const unchanged =
    stage.stage === 'retire-1'
      ? { noun: 'object', remark: 'nothing to disable, as for a public key that only verifies' }
      : { noun: 'key', remark: 'no key usage is left, and their waiting time starts too' };
  const recorded = stage.stage === 'retire-2' ? workingKeys : 0;
  return [
    recorded > 0 ? { ...main, names: [] } : main,
    {
      title: 'record',
      count: recorded,
      noun: retiredNoun(recorded, stage.dataObjects),
      names: many === 0 ? examples : [],
      remark: unused,
    },
    { title: 'skip', count: summary.duplicate, names: [], ...unchanged },
  ];
}

/** Stages that do the same share a row, such as the cut-overs of two manifests. */
export function workGroups(stages: readonly StageDocument[], options: GivenOptions): readonly Group[] {
  const all = stages.flatMap((stage) => groupsOfStage(stage, options)).filter((group) => group.count > 0);
  const alike = groupBy(all, ({ title, noun, remark }) => [title, noun, remark].join('\n'));
  return [...alike.values()].flatMap((groups) =>
    groups.slice(0, 1).map((first) => ({ ...first, count: groups.reduce((sum, group) => sum + group.count, 0) })),
  );
}

const withReason =
  (heading: Pick<Group, 'title' | 'noun' | 'paint'>) =>
  ({ count: many, examples, reason }: StageDocument['blocked'][number]): Group => ({
    ...heading,
    count: many,
    names: examples,
    minNames: examples.length,
    remark: reason,
  });

/** The items that this command will not process. Only a new playbook or decision helps those that are skipped. */
export function heldGroups(document: MigrationDocument, styles: Styles): readonly Group[] {
  const { stages, appeared = [], withoutStage = [] } = document;
  const ofStages = stages.flatMap(({ isLater, blocked, skipped, summary, noun }): readonly Group[] => {
    const heading = { title: 'blocked', noun, paint: styles.red };
    const others = summary.block - blocked.reduce((sum, group) => sum + group.count, 0);
    const rest = others > 0 ? [{ ...heading, count: others, names: [], remark: 'for other reasons' }] : [];
    return [
      ...(isLater ? [] : [...blocked.map(withReason(heading)), ...rest]),
      ...skipped
        .filter(({ causes }) => causes?.some((code) => code === 'work-left-out' || code === 'left-key'))
        .map(withReason({ title: 'skipped', noun, paint: styles.yellow })),
    ];
  });
  return [
    ...ofStages,
    ...appeared.map(withReason({ title: 'not touched', noun: 'item', paint: styles.yellow })),
    ...withoutStage.map(withReason({ title: 'no route', noun: 'key', paint: styles.yellow })),
  ];
}

/** A decision may cover an object by accident, so these rows have more names than others. */
const NAMES_WITHOUT_COPY = 20;

export const groupsWithoutCopy = (
  { withoutCopy = [], from }: MigrationDocument,
  { verbose }: GivenOptions,
  styles: Styles,
): readonly Group[] =>
  withoutCopy.map((group) => ({
    title: group.disposition ?? 'unchanged',
    paint: group.disposition === 'destroy' ? styles.red : styles.yellow,
    count: group.count,
    noun: group.noun,
    names: group.names,
    minNames: verbose ? group.names.length : NAMES_WITHOUT_COPY,
    remark: fateOf(group, from),
  }));

function fateOf({ disposition, obstacle, list, needsStatement }: WithoutCopy, from: string): string {
  if (disposition === null) return `the disposition has no effect, because ${obstacle}`;
  if (disposition === 'leave') return list === undefined ? `no copy, and not retired` : `left behind by ${list}`;
  if (obstacle !== undefined) return `no copy, but ${obstacle}, so use the tools of ${from}`;
  return `no copy, and destroyed by retire${needsStatement ? ' after the statement "unused"' : ''}`;
}

const SHOWN_WAVES = 12;

/** Returns no rows unless the plan brings the keys of several waves. */
export function waveGroups(stages: readonly StageDocument[]): readonly Group[] {
  const parts = stages.flatMap((stage) =>
    stage.stage === 'escrow' || isRetiring(stage.stage)
      ? []
      : (stage.waves ?? []).map((part) => ({ ...part, title: wordsOf(stage).title })),
  );
  const byWave = groupBy(parts, ({ wave }) => comparableName(wave));
  if (byWave.size < 2) return [];
  const total = (all: typeof parts): number => all.reduce((sum, part) => sum + part.count, 0);
  const named = inWaveOrder([...byWave.keys()].filter((wave) => wave !== ''));
  const waves = [...named, ''].filter((wave) => byWave.has(wave));
  const later = waves.slice(SHOWN_WAVES).flatMap((wave) => byWave.get(wave) ?? []);
  const groupOf = (title: string, all: typeof parts): Group => {
    const owners = [...new Set(all.flatMap((part) => part.owners))].sort(compareNames);
    const work = [...groupBy(all, (part) => part.title)].map(([verb, each]) => `${verb} ${count(total(each))}`);
    return {
      title,
      count: total(all),
      noun: 'object',
      names: owners,
      nameCount: owners.length,
      remark: work.join(', '),
    };
  };
  return [
    ...waves.slice(0, SHOWN_WAVES).map((wave) => {
      const all = byWave.get(wave) ?? [];
      return groupOf(wave === '' ? 'no wave' : `wave ${all[0]?.wave}`, all);
    }),
    ...(later.length === 0 ? [] : [groupOf(quantity(waves.length - SHOWN_WAVES, 'more wave'), later)]),
  ];
}
