/** The parts of HTML pages that show an overview, and its rows. All pages that people sign use them. */

import type { AssessedKey, Place } from '../../gate/assessment/assessed-key.ts';
import { withCarriedOptions } from '../../primitives/encoding/shell-word.ts';
import { locatorDigest, locatorName, shownName } from '../../primitives/keys/key-record.ts';
import { readReason } from '../../records/plans/causes.ts';
import { decisionInWords } from '../../records/plans/decision.ts';
import { type Overview, placeWords } from '../status/overview.ts';
import { PLACES } from '../status/places.ts';
import type { Decision } from './documents.ts';
import { decisionJson } from './json.ts';
import type { KeyDecisions } from './key-decisions.ts';
import { keyList } from './key-list.ts';
import { type Content, html, type Markup } from './markup.ts';

/**
 * Says for each concern what it is and which command helps. `own`: leaves out what the page about this run says anyway.
 */
export const concernTexts = ({ concerns }: Overview, own?: string): readonly Content[] =>
  concerns
    .filter(({ run }) => run === undefined || run !== own)
    .map(({ text, command }) => (command === null ? text : html`${text} Next: <code>keyferry ${command}</code>`));

/** One object of an old device, as lists show it. */
export interface PlaceRow {
  /** For a key: its id in the plan of its run. Null for other objects. */
  readonly key: string | null;
  readonly label: string;
  /** The label, or the name that screens show for a key without one. */
  readonly name: string;
  readonly kind: string;
  readonly id: string;
  readonly place: Place;
  /** The name of the place for people. */
  readonly words: string;
  readonly reason: string | null;
  /** The newest run that has processed it. */
  readonly run: string | null;
}

function keyRow(key: AssessedKey): PlaceRow {
  const { view, place, decision, discard, objection, outcome } = key;
  const { label, kind, locator } = view;
  const found = outcome?.reason ?? objection?.reason ?? null;
  const ofDiscard =
    discard && [decisionInWords({ kind: 'disposition', value: 'destroy', ...discard }), found ?? []].flat().join('; ');
  const reason = place === 'leftBehind' ? `${decision?.by}: ${decision?.reason}` : (ofDiscard ?? found);
  return {
    key: outcome?.item ?? locatorDigest(locator),
    label,
    name: label || shownName(view),
    kind,
    id: locator.id,
    place,
    words: placeWords(key),
    reason,
    run: outcome?.by.run ?? null,
  };
}

function* objectRows({ places }: Overview): Iterable<PlaceRow> {
  for (const { entry, place } of places.objects) {
    const { object, decision } = entry;
    const reason = decision === undefined ? null : `${decision.by}: ${decision.reason}`;
    yield {
      key: null,
      label: object.name,
      name: object.name,
      kind: object.kind,
      id: object.id,
      place,
      words: PLACES[place].name,
      reason,
      run: null,
    };
  }
}

export function* placeRows(overview: Overview): Iterable<PlaceRow> {
  for (const key of overview.places.keys) yield keyRow(key);
  yield* objectRows(overview);
}

/** The place of a retired key says neither that it has a successor, nor which step it has reached. */
function placeName(key: AssessedKey): string {
  const { place, arrival } = key;
  const name = placeWords(key);
  return arrival === 'replaced' && (place === 'retired' || place === 'destroyed') ? `replaced, old key ${name}` : name;
}

/** Names every object that did not simply move. `isListed`: only these keys, by their `locatorName`. */
export function exceptionsOf(overview: Overview, isListed?: (name: string) => boolean): Markup {
  const isException = ({ place, arrival, view }: AssessedKey): boolean =>
    (arrival !== 'moved' || place === 'needsAttention') && (isListed?.(locatorName(view.locator)) ?? true);
  const objects = isListed === undefined ? [...objectRows(overview)].filter(({ place }) => place !== 'moved') : [];
  const rows = [
    ...overview.places.keys.filter(isException).map((key) => ({ ...keyRow(key), group: placeName(key) })),
    ...objects.map((row) => ({ ...row, group: PLACES[row.place].name })),
  ];
  const listed = rows.map(({ group, ...row }) => {
    const why = readReason(row.reason).text;
    return { group: why === '' ? group : `${group} (${why})`, cells: [row.name, row.kind, row.id, row.run ?? ''] };
  });
  return keyList(['Label', 'Type', 'Id', 'Run'], listed) || html`<p>None.</p>`;
}

/** The document of `overview --json`. `carried`: the options that suggested commands repeat. */
export function overviewJson(
  overview: Overview,
  options: { readonly items: boolean; readonly carried: string; readonly decisions?: KeyDecisions },
): object {
  const { total, counts, sentence, knowledge, concerns, next, runs, waitingTimeEnds } = overview;
  const full = (command: string | null): string | null =>
    command === null ? null : `keyferry ${withCarriedOptions(command, options.carried)}`;
  const rows = options.items ? [...placeRows(overview)] : [];
  const decisionsAt = (at: number): readonly Decision[] | undefined => {
    const { keys, objects } = overview.places;
    const [key, object] = [keys[at], objects[at - keys.length]];
    const all = key === undefined ? object && options.decisions?.ofObject(object) : options.decisions?.ofKey(key);
    return all?.length ? all.map(decisionJson) : undefined;
  };
  const items = rows.map(({ key, label, place, run, kind }, at) => ({
    key,
    label,
    place,
    run,
    kind,
    decisions: decisionsAt(at),
  }));
  return {
    filter: overview.filter,
    runs,
    total,
    counts,
    sentence,
    knowledge,
    attention: concerns.map(({ text, keys: labels, command }) => ({ text, keys: labels, command: full(command) })),
    waitingTimeEnds: waitingTimeEnds === undefined ? undefined : new Date(waitingTimeEnds).toISOString(),
    next: full(next),
    ...(options.items ? { items } : {}),
  };
}
