/** Lists the items of a plan: every key that `where` selects, or every file. */
import { createHash } from 'node:crypto';
import type { SourceFile } from '../adapters/files/source-files.ts';
import { locatorDigest, locatorName } from '../keys/key-record.ts';
import { AMBIGUOUS, type Candidate, decideItems, exposesKeys, newDraft } from './decide-items.ts';
import { leftOutWarnings } from './left-out-keys.ts';
import type { PlanHead, PlanItem } from './model.ts';
import { itemFiles, itemScope, keyScope, type OverFiles, type OverKeys, readSourceKeys } from './sources.ts';
import type { PreviewContext } from './step-preview.ts';

/** `total` is null while the planner finds the keys or files, and their number while it checks them. */
export type PlanProgress = (count: number, total: number | null) => void;

interface PlannedItems {
  readonly items: readonly PlanItem[];
  readonly exposesPlaintext: boolean;
  readonly warnings: readonly string[];
  readonly inventory?: PlanHead['inventory'];
}

export async function planItems(
  context: PreviewContext,
  onProgress: PlanProgress = () => undefined,
): Promise<PlannedItems> {
  const { over } = context.playbook;
  if (over === null) {
    return { items: [], warnings: [], exposesPlaintext: exposesKeys(context.playbook, context.planScope, []) };
  }
  const onFound = (count: number): void => onProgress(count, null);
  const { batches, total, warnings, inventory } =
    over.kind === 'keys' ? await keyCandidates(context, over, onFound) : await fileCandidates(context, over, onFound);
  const items: PlanItem[] = [];
  let exposesPlaintext = exposesKeys(context.playbook, context.planScope, []);
  for (const candidates of batches) {
    let count = items.length;
    await decideItems(candidates, context, (drafts) => {
      // The scope of a key that is already on the target holds its copy, and needs more memory than the item itself.
      for (const draft of drafts) if (draft.action !== 'move') draft.scope = context.planScope;
      count += drafts.length;
      onProgress(count, total);
    });
    exposesPlaintext ||= exposesKeys(context.playbook, context.planScope, candidates);
    for (const candidate of candidates) items.push(planItem(candidate, items.length));
  }
  return { items, warnings, exposesPlaintext, inventory };
}

function planItem({ key, label, source, draft, problem, place }: Candidate, index: number): PlanItem {
  const { action, reasons, notes } = draft;
  const text = reasons.join('; ').replaceAll('.; ', '; ');
  const reason = action === 'block' && problem === null && place !== undefined ? `${place}: ${text}` : text;
  return { index, key, label, action, reason: action === 'move' ? null : reason, notes, source };
}

interface Candidates {
  /**
   * All keys are in one batch, because they are compared with each other. Files come in many, so that their drafts
   * never fill the memory.
   */
  readonly batches: Iterable<readonly Candidate[]>;
  /** The number of candidates in all batches. */
  readonly total: number;
  readonly warnings: readonly string[];
  readonly inventory?: PlanHead['inventory'];
}

async function keyCandidates(
  context: PreviewContext,
  over: OverKeys,
  onProgress: (count: number) => void,
): Promise<Candidates> {
  const { playbook, devices, salt } = context;
  const { inputs } = context.planScope;
  const keys = await readSourceKeys(over, { playbook, devices, inputs, salt, onProgress });
  const copies = new Map<string, number>();
  const candidates = keys
    .filter(({ isChosen }) => isChosen)
    .map(({ record, isAmbiguous }): Candidate => {
      const digest = locatorDigest(record.locator);
      const copy = (copies.get(digest) ?? 0) + 1;
      copies.set(digest, copy);
      return {
        key: copy === 1 ? digest : `${digest}-${copy}`,
        label: record.label,
        source: { kind: 'key', record },
        draft: newDraft({ inputs, steps: {}, key: keyScope(record, over.from) }, record),
        problem: isAmbiguous ? AMBIGUOUS : null,
      };
    });
  const device = devices.get(over.from)?.settings.name ?? over.from;
  const names = new Set(keys.flatMap(({ record }) => (record.class === 'public' ? [] : [locatorName(record.locator)])));
  const serial = devices.get(over.from)?.description.serial;
  return {
    inventory: serial === undefined ? undefined : { serial, keys: names.size },
    batches: [candidates],
    total: candidates.length,
    warnings: leftOutWarnings({ device, keys, over, playbook, inputs }),
  };
}

async function fileCandidates(
  context: PreviewContext,
  over: OverFiles,
  onProgress: (count: number) => void,
): Promise<Candidates> {
  const { source, files } = await itemFiles(over, context.planScope, onProgress);
  const none = over.isManifest ? `${source} lists no file` : `no file matches ${source}`;
  return { batches: fileBatches(files, context), total: files.length, warnings: files.length === 0 ? [none] : [] };
}

const FILES_IN_BATCH = 256;

function* fileBatches(files: readonly SourceFile[], { planScope }: PreviewContext): Iterable<readonly Candidate[]> {
  const copies = new Map<string, number>();
  const candidateOf = (file: SourceFile): Candidate => {
    const { path, name, size, row, problem, place } = file;
    const digest = createHash('sha256').update(`file/${path}`).digest('hex').slice(0, 16);
    const copy = (copies.get(digest) ?? 0) + 1;
    copies.set(digest, copy);
    return {
      key: copy === 1 ? digest : `${digest}-${copy}`,
      label: name,
      source: { kind: 'file', path, size, ...(row === undefined ? {} : { row }) },
      draft: newDraft({ ...planScope, item: itemScope(file) }, null),
      problem: problem ?? null,
      place,
    };
  };
  for (let start = 0; start < files.length; start += FILES_IN_BATCH)
    yield files.slice(start, start + FILES_IN_BATCH).map(candidateOf);
}
