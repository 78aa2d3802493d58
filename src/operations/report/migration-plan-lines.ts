/** Gives each object of the old device exactly one line, which says what all stages of a saved plan do with it. */

import { isConverting, isReplacing } from '../../playbook/stages.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames } from '../../primitives/encoding/wording.ts';
import { formsOfKey, formsOfName } from '../../primitives/keys/key-name.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { effectsOfItem, lastingEffectLines } from '../../records/plans/effects.ts';
import { type Listing, namedSuccessorIn, ownerIn } from '../../records/plans/key-list.ts';
import {
  type MigrationPlan,
  mayExpose,
  mustExpose,
  objectType,
  promisedItems,
  type SavedStage,
  sizeOf,
} from '../../records/plans/migration-plan.ts';
import { hasOwnPlaybook, newNameOf, type PlanItem } from '../../records/plans/model.ts';
import { GET_NEW_CSR, onlyWritesRequests } from '../../records/plans/rewriting.ts';
import { nounOf, verbsOf } from '../../records/plans/work.ts';
import { labelOf, withoutOwnName } from './page.ts';

/** If stages differ about an object, the earliest of these counts. */
const FATES = ['blocked', 'work', 'done', 'stays'] as const;
export type Fate = (typeof FATES)[number];

export interface ObjectLine extends Record<'label' | 'newName' | 'type' | 'wave' | 'owner' | 'what' | 'why', string> {
  fate: Fate;
  /** Set if the plan gives the key a successor, and no copy. */
  isReplaced?: true;
  /** Set if the key has the disposition `destroy`. */
  isToDestroy?: true;
  /** The files that are encrypted under the key. */
  files: readonly string[];
  /** Sentences about what playbooks of the operator do with the object. */
  effects?: readonly string[];
}

interface Words {
  /** Follows the number of items. */
  readonly all: string;
  /** For the line of one object. */
  readonly one: string;
  readonly noun?: string;
}

function wordsOf({ name, input, plan, device }: SavedStage, { from, to }: MigrationPlan['head']): Words {
  if (onlyWritesRequests({ input }))
    return { all: `will ${GET_NEW_CSR} for the successor on ${to}. No key is generated.`, one: 'gets a new CSR' };
  const successor = `cannot leave ${from}. Each gets a successor on ${to}, which is a new and different key.`;
  const known: Readonly<Partial<Record<string, Words>>> = {
    escrow: {
      all: `will be copied to ${device} for safekeeping. These copies stay exportable.`,
      one: `copied to ${device}`,
    },
    move: { all: `will be copied to ${to}, and each copy will be compared with its source.`, one: `copied to ${to}` },
    replace: {
      all: `${successor} Only the old key can read or check what it has protected.`,
      one: 'gets a successor',
    },
    'replace-pairs':
      plan.head.inputs.without_csr === true
        ? { all: successor, one: 'gets a successor' }
        : {
            all: `${successor} Each new key gets a certificate signing request (CSR) for your authority.`,
            one: 'gets a successor and a CSR',
          },
    objects: {
      all: `will be copied to ${to}. These are certificates, public keys or data objects.`,
      one: `copied to ${to}`,
    },
    certificates: { all: `will be stored on ${to} with the new keys.`, one: 'stored', noun: 'certificate file' },
    data: { all: 'will be encrypted again under the new keys, beside the old files.', one: 're-encrypted' },
    deks: {
      all: 'will get their data keys (DEKs) rewrapped under the new keys, beside the old files.',
      one: 'rewrapped',
    },
    'cut-over': { all: 'will then be replaced by the newly encrypted ones.', one: 'replaced' },
    limits: { all: `will get the same limits on old versions on ${to}.`, one: 'gets its limits' },
    rotation: { all: `will begin to rotate automatically on ${to} at the cut-over.`, one: 'gets its rotation' },
    share: { all: `will be shared on ${to} with the user ${input?.user}.`, one: `shared with ${input?.user}` },
  };
  const { will, not } = verbsOf(plan.head);
  return known[name] ?? { all: `will ${will} (${plan.head.title}).`, one: not };
}

/** For the page of a plan, and for the text that its approvers sign. */
export function stageInWords(stage: SavedStage, head: MigrationPlan['head']): string {
  const renamed = promisedItems(stage).filter((item) => newNameOf(item, stage.plan.head)).length;
  const { all, noun = nounOf(stage.plan.head) } = wordsOf(stage, head);
  const names = renamed === 0 ? '' : ` A new name is given to ${count(renamed)} of them.`;
  const exposure = mustExpose(stage)
    ? ' This stage uses plaintext on the operator’s computer.'
    : ' If the new keys cannot do that inside the devices, the operator may allow plaintext.';
  const plaintext = mayExpose(stage) ? exposure : '';
  const later =
    stage.awaitedKeys === undefined
      ? ''
      : ` The certificates of ${quantity(stage.awaitedKeys.length, 'successor')} are still to be issued, so this stage runs whenever some have arrived.`;
  return `${quantity(sizeOf(stage), noun)} ${all}${names}${plaintext}${later}`;
}

const WHAT = { blocked: 'blocked', done: 'nothing more', stays: 'stays behind' } as const;
const TO_DESTROY = { what: 'gets no copy, and retire destroys it', isToDestroy: true } as const;
const FATE_OF = { move: 'work', duplicate: 'done', skip: 'stays', block: 'blocked' } as const;

export const listed = ({ newName, wave = '', columns }: Listing) => ({
  newName: [newName?.label ?? [], newName?.id === undefined ? [] : `id ${newName.id}`].flat().join(', '),
  wave,
  owner: ownerIn({ columns }),
});

export function objectLines({ head, stages, others }: MigrationPlan): readonly ObjectLine[] {
  const lines = new Map<string, ObjectLine>();
  for (const { name, label, type, fate, reason, decision, ...listing } of others) {
    if (fate === 'half') continue;
    const line = { label, type, fate, what: WHAT[fate], why: reason, files: [], ...listed(listing) };
    lines.set(name, decision?.value === 'destroy' ? { ...line, ...TO_DESTROY } : line);
  }
  const files = filesByKey(stages);
  for (const stage of stages) {
    const { one } = wordsOf(stage, head);
    // A stage that cannot start does nothing with any of its items.
    const [whole] = stage.plan.head.blocks;
    const seen = new Map<string, number>();
    for (const item of stage.plan.items) {
      const { source, action } = item;
      if (source.kind !== 'key') continue;
      const { record } = source;
      const fate = action === 'move' && whole !== undefined ? 'blocked' : FATE_OF[action];
      const why = fate === 'blocked' && action === 'move' ? (whole ?? '') : whyOf(item, stage, head.from);
      const isWaiting = fate === 'stays' && namedSuccessorIn(source) !== undefined;
      const what = fate === 'work' ? one : isWaiting ? 'waits for its successor' : WHAT[fate];
      // Several objects can have the same name, and each needs its line.
      const own = locatorName(record.locator);
      const copies = seen.get(own) ?? 0;
      seen.set(own, copies + 1);
      const name = copies === 0 ? own : `${own} ${copies}`;
      const earlier = lines.get(name);
      if (earlier?.fate === 'work' && fate === 'work') {
        earlier.what += `, ${what}`;
        if (!earlier.why.includes(why)) earlier.why = [earlier.why, why].filter(Boolean).join('; ');
      } else if (earlier === undefined || FATES.indexOf(fate) < FATES.indexOf(earlier.fate))
        lines.set(name, {
          label: labelOf(item),
          type: objectType(record),
          fate,
          what,
          why,
          files: formsOfKey(record.locator).flatMap((form) => files.get(form) ?? []),
          ...listed(source),
        });
      const line = lines.get(name);
      if (line?.fate === 'work' && fate === 'work' && isReplacing(stage.name)) line.isReplaced = true;
      if (line?.fate === 'work' && fate === 'work' && hasOwnPlaybook(stage.plan.head)) addEffects(line, item, stage);
    }
    for (const line of (stage.oldKeys ?? []).flatMap((name) => lines.get(name) ?? [])) line.what += `, ${one}`;
  }
  return [...lines.values()].sort((one, other) => compareNames(one.label, other.label));
}

function addEffects(line: ObjectLine, item: PlanItem, { name, plan: { head } }: SavedStage): void {
  line.effects = [...(line.effects ?? []), ...lastingEffectLines(effectsOfItem(item, head.effects))];
  // No application uses the copy on an escrow device.
  if (name !== 'escrow') line.newName = listed({ newName: newNameOf(item, head) }).newName;
}

function whyOf(item: PlanItem, stage: SavedStage, from: string): string {
  const usual = item.action === 'move' && isReplacing(stage.name) ? [`it cannot leave ${from}`] : [];
  return withoutOwnName([...usual, item.reason ?? item.notes].flat().join('; '), item);
}

function filesByKey(stages: readonly SavedStage[]): ReadonlyMap<string, readonly string[]> {
  const files = new Map<string, string[]>();
  for (const stage of stages.filter(({ name }) => isConverting(name))) {
    const promised = new Set(promisedItems(stage));
    for (const item of stage.plan.items) {
      const key = item.source.kind === 'file' ? item.source.row?.values.key : undefined;
      const state = promised.has(item) ? '' : item.action === 'duplicate' ? ' (done before)' : ' (blocked)';
      for (const form of formsOfName(key ?? '')) addTo(files, form, `${item.label}${state}`);
    }
  }
  return files;
}
