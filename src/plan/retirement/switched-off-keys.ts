/**
 * A copy gets the uses that its source has now, and only the state directory knows which uses a retirement has switched
 * off. So a key whose retirement has begun gets no new copy and no new file in a backup. A handover only warns, because
 * the other site may have the key already, and lack nothing but a renewed certificate.
 */

import { runsAgainstDecryption, runsAgainstEncryption } from '../../gate/assessment/recorded.ts';
import type { Playbook } from '../../playbook/model.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { impossibleUses } from '../../primitives/keys/idle-uses.ts';
import { isKeyRef, type KeyRecord, shownName, USAGE_ATTRIBUTES, type Usage } from '../../primitives/keys/key-record.ts';
import { isPublicKey } from '../../primitives/keys/public-key.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { wayToSwitchOn } from '../../records/ledger/way-back.ts';
import type { KeyWhereabouts } from '../../records/ledger/whereabouts.ts';
import type { PlanItem, PlanStepLine } from '../../records/plans/model.ts';
import type { Draft } from '../draft.ts';
import type { PreviewedCall } from '../forecast/predict-call.ts';
import { factOf } from '../steps/gated-steps.ts';
import { type PreviewContext, previewCalls } from '../steps/step-preview.ts';

/** The warning names at most this many keys. */
const NAMED = 3;

interface PlannedWork {
  readonly each: readonly Pick<PlanStepLine, 'establishes'>[];
  readonly items: readonly PlanItem[];
}

const switchedOffUses = (key: KeyRecord, { uses }: KeyWhereabouts): readonly Usage[] =>
  uses.filter((use) => key.attributes[use] === false);

const writesBackup = (playbook: Playbook): boolean =>
  playbook.finally.some(({ spec }) => spec.establishes === 'backup');

interface WithoutCopy {
  readonly action: 'block' | 'skip' | 'duplicate';
  readonly reason: string;
}

/** Call it after the preview of the steps. Returns null if the key may move. */
export async function insteadOfWeakCopy(draft: Draft, context: PreviewContext): Promise<WithoutCopy | null> {
  const [{ record, there, calls, scope }, { gate, playbook }] = [draft, context];
  if (record === null || there !== null || gate === undefined) return null;
  const entry = gate.ledger.whereabouts.find(record);
  if (!entry?.isSwitchedOff) return null;

  const isBackup = writesBackup(playbook);
  const call = calls.find(({ step }) => factOf(step, playbook) === (isBackup ? 'packed' : 'copy'));
  if (call === undefined) return null;
  const publicKey = retiredPublicKey(call, record, gate.ledger);
  const off = { own: switchedOffUses(record, entry), public: publicKey?.uses ?? [] };
  const needless = [...impossibleUses(record), ...lossesIn(scope.inputs?.allow_lost)];
  const lost = [...off.own.filter((use) => !needless.includes(use)), ...(isBackup ? off.public : [])];
  if (lost.length === 0) return null;

  const firstSteps = [publicKey?.entry ?? [], record].flat().flatMap((key) => runsAgainstEncryption(gate.ledger, key));
  const runs = new Set([...runsAgainstDecryption(gate.ledger, record), ...firstSteps]);
  const lack = `could not ${lost.join(', ')}; ${wayToSwitchOn([...runs])}`;
  if (!isBackup) return { action: 'block', reason: `the old key is retired, so a new copy ${lack}` };

  // A nightly backup must go on for the other keys.
  const findings = await previewCalls(call.step, callsBeforeRetirement(call, record, off), [], context);
  const earlierFile = findings.flat().find(({ level }) => level === 'duplicate');
  return earlierFile === undefined
    ? { action: 'skip', reason: `the old key is retired, so a key that is restored from a new file ${lack}` }
    : { action: 'duplicate', reason: `${earlierFile.reason}, from before its retirement` };
}

/** Returns the public key that the call takes along, with the uses that the retirement has disabled. */
function retiredPublicKey(
  { args }: PreviewedCall,
  { locator }: KeyRecord,
  ledger: Ledger,
): { readonly entry: KeyWhereabouts; readonly uses: readonly Usage[] } | undefined {
  const publicKey = args['public-key'];
  if (!isPublicKey(publicKey)) return undefined;
  const entry = ledger.whereabouts.find({
    locator: { ...locator, ...publicKey.name, class: 'public', uniqueId: undefined },
  });
  if (!entry?.isSwitchedOff) return undefined;
  const off = (['encrypt', 'wrap'] as const).filter((use) => publicKey.traits?.[use] === 'false');
  return { entry, uses: off.filter((use) => entry.uses.includes(use)) };
}

/**
 * Returns the arguments with which put-key would have been called while the key had all its uses. A key that cannot
 * encrypt has another kind of fingerprint than before, so a second call finds its file by the check value.
 */
function callsBeforeRetirement(
  { args }: PreviewedCall,
  record: KeyRecord,
  off: Readonly<Record<'own' | 'public', readonly Usage[]>>,
): readonly PreviewedCall['args'][] {
  const { like, 'public-key': publicKey } = args;
  if (!isKeyRef(like)) return [];
  const attributes = { ...record.attributes, ...Object.fromEntries(off.own.map((use) => [use, true])) };
  const traits = Object.fromEntries(off.public.map((use) => [use, 'true']));
  return [like.locator.fingerprint, null].map((fingerprint) => ({
    ...args,
    like: { ...like, locator: { ...like.locator, fingerprint }, record: { ...record, attributes } },
    ...(isPublicKey(publicKey) && { 'public-key': { ...publicKey, traits: { ...publicKey.traits, ...traits } } }),
  }));
}

/** Without the state directory, a key that step 1 has disabled looks like one that never could encrypt. */
export function weakBackupWarnings(playbook: Playbook, items: readonly PlanItem[]): readonly string[] {
  if (!writesBackup(playbook)) return [];
  const names = items.flatMap(({ action, source }) => {
    if (action !== 'move' || source.kind !== 'key') return [];
    const { locator, attributes } = source.record;
    const isWeak = locator.class === 'secret' && attributes.decrypt === true && attributes.encrypt === false;
    return isWeak ? shownName(source.record) : [];
  });
  if (names.length === 0) return [];
  return [
    `${count(names.length)} of these keys can decrypt but not encrypt, and a restored key has the same key usages: ${names.join(', ')}; if a retirement has disabled encryption, enable it and back up again`,
  ];
}

export function switchedOffWarnings({ each, items }: PlannedWork, ledger: Ledger): readonly string[] {
  if (!each.some(({ establishes }) => establishes === 'copy' || establishes === 'packed')) return [];
  const lacking = new Set<Usage>();
  const labels: string[] = [];
  for (const { action, source } of items) {
    if (action !== 'move' || source.kind !== 'key') continue;
    const entry = ledger.whereabouts.find(source.record);
    if (!entry?.isSwitchedOff) continue;
    const off = switchedOffUses(source.record, entry);
    for (const use of off) lacking.add(use);
    if (off.length > 0) labels.push(shownName(entry));
  }
  if (labels.length === 0) return [];
  const uses = USAGE_ATTRIBUTES.filter((use) => lacking.has(use)).join(', ');
  return [
    `the retirement has disabled ${uses} on ${count(labels.length)} of these keys (${firstNames(labels, NAMED)}), and a copy gets only the key usages that are on; to copy all key usages, roll back the retirement first`,
  ];
}
