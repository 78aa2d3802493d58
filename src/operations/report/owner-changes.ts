/** The part of the page of a migration that tells the owner of each application what to change. */

import { count, keys } from '../../primitives/encoding/quantities.ts';
import { compareNames } from '../../primitives/encoding/wording.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import { explainedLosses } from '../../primitives/keys/restrictions.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { comparableName } from '../../records/plans/key-list.ts';
import { isEscrow } from '../../records/plans/model.ts';
import { arrivalOf, type SameKey } from '../status/key-arrival.ts';
import type { Overview } from '../status/overview.ts';
import type { SuccessorFiles } from '../status/successor-files.ts';
import type { AllRuns } from './all-runs.ts';
import { type Checks, checkedPlace, type Place } from './checked-places.ts';
import { keyLocation } from './key-location.ts';
import type { LatestItem } from './latest-items.ts';
import { lossesOf } from './mapping.ts';
import { html, type Markup } from './markup.ts';
import { bullets, labelOf, tableCells } from './page.ts';
import { leavesKeys } from './target-uri.ts';

/** Each key takes several lines on paper. The mapping has all keys. */
export const SHOWN_CHANGES = 200;

const SAME_KEY_WORDS: Readonly<Record<SameKey, string>> = { no: 'no, a new key', unproven: 'not proven', yes: 'yes' };
const FULL_LISTS = html`The full list is the output of <code>keyferry report --all --format mapping</code>. For a complete page about one owner, run <code>keyferry report --owner NAME --out FILE.html</code>.`;

/** `lacks` has names of `allow_lost`. Nobody may read a plain "yes" about a key that has lost a use. */
export function sameKeyInWords(sameKey: SameKey, lacks: readonly string[]): string {
  const words = SAME_KEY_WORDS[sameKey];
  return lacks.length === 0
    ? words
    : `${words}, ${sameKey === 'yes' ? 'but' : 'and'} it has lost: ${explainedLosses(lacks)}`;
}

interface Change extends Place {
  readonly item: LatestItem;
  readonly isReplaced: boolean;
  readonly lacks: readonly string[];
}

/** Returns null if no run has moved or replaced a key. */
export function ownerChanges({ latest, successorFiles, checks }: AllRuns, overview: Overview): Markup | null {
  const changes = onCheckedDevices(changesIn(latest.all, overview), checks);
  if (changes.length === 0) return null;
  const owners = [...groupBy(changes, ({ item }) => comparableName(item.owner))].sort(([a], [b]) => byOwner(a, b));
  const limit = rowsPerOwner(owners.map(([, own]) => own.length));
  const shown = owners.slice(0, SHOWN_CHANGES);
  const bodies = shown.map(([, own]) => ownerRows(own[0]?.item.owner ?? '', own, limit, successorFiles));
  const moreOwners = owners.length - shown.length;
  return html`${bullets([...adviceFor(changes.some(({ isReplaced }) => isReplaced)), FULL_LISTS])}
<div class="wide"><table class="changes"><thead><tr><th>Label</th><th>Same key</th><th>Old and new URI, ARN or path, and files</th></tr></thead>
${bodies}</table></div>${moreOwners === 0 ? '' : html`<p>… and ${keys(moreOwners, 'more owner')} in the mapping.</p>`}`;
}

/** No application may be pointed to an escrow device, or to a key that a later check has found missing or faulty. */
function changesIn(items: readonly LatestItem[], { places }: Overview): readonly Change[] {
  const unusable = new Set<string>();
  for (const { view, place, arrival } of places.keys)
    if (arrival === null || place === 'needsAttention') unusable.add(locatorName(view.locator));
  const ledger = places.keys[0]?.ledger;
  const changes: Change[] = [];
  for (const item of items) {
    const { stored, plan } = item;
    const { source } = stored.item;
    if (source.kind !== 'key' || isEscrow(plan) || !leavesKeys(plan)) continue;
    const arrival = arrivalOf(stored, plan);
    if (arrival === null || unusable.has(locatorName(source.record.locator))) continue;
    changes.push({
      item,
      isReplaced: arrival.sameKey === 'no',
      lacks:
        ledger === undefined ? [] : lossesOf(ledger, source.record.locator, plannedMoment(plan), stored.item.lacks),
      old: source.record,
      arrival,
      arrived: plannedMoment(plan),
    });
  }
  return changes;
}

function onCheckedDevices(changes: readonly Change[], checks: Checks): readonly Change[] {
  if (new Set(changes.map(({ arrival }) => arrival.locator.serial)).size < 2) return changes;
  const byKey = groupBy(changes, ({ old, arrival }) => `${locatorName(old.locator)} ${arrival.device?.name}`);
  return [...byKey.values()].flatMap((places) => checkedPlace(places, checks) ?? places);
}

/** Keys without an owner come last. */
const byOwner = (a: string, b: string): number => Number(a === '') - Number(b === '') || compareNames(a, b);

/** Shares the rows among the owners, so that one owner with many keys does not push the others off the page. */
function rowsPerOwner(sizes: readonly number[]): number {
  let room = SHOWN_CHANGES;
  for (const [at, size] of sizes.toSorted((a, b) => a - b).entries()) {
    const share = Math.floor(room / (sizes.length - at));
    if (size > share) return Math.max(1, share);
    room -= size;
  }
  return SHOWN_CHANGES;
}

export function adviceFor(hasNewKeys: boolean): readonly Markup[] {
  const advice = [
    html`Stored URIs may name the old token by its label, slot or serial number, for example in a configuration file or a LUKS header. Change them even if the key is the same.`,
  ];
  if (hasNewKeys)
    advice.push(
      html`A new key cannot decrypt what the old key has encrypted. Before an application signs with a new key, its verifiers must trust that key.`,
      html`The file of a certificate is named once a run has stored it. If the new device cannot store a certificate, take its file from the folder of certificates.`,
    );
  return advice;
}

/** New keys come first, because they need the most work. */
function ownerRows(owner: string, changes: readonly Change[], limit: number, files: SuccessorFiles): Markup {
  const sorted = changes.toSorted(
    (a, b) =>
      Number(b.isReplaced) - Number(a.isReplaced) ||
      compareNames(labelOf(a.item.stored.item), labelOf(b.item.stored.item)),
  );
  const rows = sorted.slice(0, limit).map((change) => changeRow(change, files));
  const hidden = changes.length - rows.length;
  const rest = hidden === 0 ? '' : html`<tr><td colspan="3">… and ${count(hidden)} more in the mapping.</td></tr>`;
  const heading = `${owner === '' ? 'No owner' : `Owner ${owner}`}: ${keys(changes.length)}`;
  return html`<tbody><tr><th colspan="3" scope="rowgroup">${heading}</th></tr>${rows}${rest}</tbody>`;
}

function changeRow({ item: { stored, plan }, lacks }: Change, files: SuccessorFiles): Markup | '' {
  const { source } = stored.item;
  const arrival = arrivalOf(stored, plan);
  if (source.kind !== 'key' || arrival === null) return '';
  const old = source.record.locator;
  const oldDevice = plan.devices.find(({ serial }) => serial === old.serial);
  const { publicKey, certificate } = files.of(arrival.locator);
  const texts = Object.entries({
    Old: keyLocation(oldDevice, old),
    New: keyLocation(arrival.device, arrival.locator),
    'Public key': publicKey,
    Certificate: certificate,
  });
  const lines = texts
    .filter(([, text]) => text !== '')
    .map(([name, text]) => html`<dt>${name}</dt><dd><code>${text}</code></dd>`);
  const cells = tableCells([labelOf(stored.item), sameKeyInWords(arrival.sameKey, lacks)]);
  return html`<tr>${cells}<td class="long"><dl>${lines}</dl></td></tr>`;
}
