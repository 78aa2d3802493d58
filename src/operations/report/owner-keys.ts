/** The table on an owner's page: where each object was, where it is, what it has lost, and how far it is retired. */

import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import type { PlacedObject } from '../../gate/assessment/places.ts';
import { endOfWaitingTime } from '../../gate/assessment/retirement.ts';
import { dayOf } from '../../primitives/encoding/quantities.ts';
import { compareNames } from '../../primitives/encoding/wording.ts';
import { type Locator, locatorName, shownName } from '../../primitives/keys/key-record.ts';
import { shownObject } from '../../primitives/keys/other-object.ts';
import type { Objection } from '../../records/ledger/entry.ts';
import type { Arrival, NamedDevice } from '../../records/ledger/facts.ts';
import { FINDINGS } from '../../records/ledger/findings.ts';
import type { FilePlace } from '../../records/ledger/listed-files.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { rankOf } from '../../records/order/moment.ts';
import type { Decision } from '../../records/plans/decision.ts';
import { comparableName } from '../../records/plans/key-list.ts';
import { isEscrow, type PlanDevice, type PlanItem } from '../../records/plans/model.ts';
import type { FilteredView } from '../status/filtered-view.ts';
import { arrivalOf, type SameKey } from '../status/key-arrival.ts';
import { type Overview, placeWords } from '../status/overview.ts';
import { PLACES } from '../status/places.ts';
import type { Membership } from '../status/recorded-rows.ts';
import { here } from '../status/task-words.ts';
import type { AllRuns } from './all-runs.ts';
import { keyLocation } from './key-location.ts';
import { type Content, html, type Markup } from './markup.ts';
import { sameKeyInWords } from './owner-changes.ts';
import { answerInWords } from './owner-words.ts';
import { facts } from './page.ts';
import { leavesKeys } from './target-uri.ts';

interface Row extends Membership {
  readonly name: string;
  readonly kind: string;
  /** True if the team must do more than change a name. */
  readonly isSpecial: boolean;
  readonly state: readonly string[];
  readonly details: Parameters<typeof facts>[0];
}

const FILE_PLACES: Readonly<Record<FilePlace, string>> = {
  old: 'only the old key reads it',
  ready: 'converted, but not in place yet',
  'in-place': 'converted and in place',
};

const code = (text: string | undefined): readonly Content[] => (text ? [html`<code>${text}</code>`] : []);

function samenessOf({ kind, isCompared }: Arrival): SameKey {
  if (kind === 'successor') return 'no';
  return isCompared ? 'yes' : 'unproven';
}

/** The word `destroyed` alone would make an owner believe that the key is lost. */
function stateOf(key: AssessedKey): string {
  const { place, arrival } = key;
  const isRetired = arrival !== null && (place === 'retired' || place === 'destroyed');
  return isRetired ? `${arrival}, old key ${placeWords(key)}` : placeWords(key);
}

/** The reason of an objection is for the operator. */
function whyNeeded(objection: Objection | undefined): string {
  if (objection === undefined || objection.finding === 'only-here') return '';
  return FINDINGS[objection.finding].words.replaceAll('NEW', 'the new device').replaceAll('OLD', 'the old device');
}

function retirementOf(key: AssessedKey, days: number | undefined): string {
  const { isDestroyed, retirement, decision } = key;
  if (isDestroyed) return 'Destroyed (step 3 of 3).';
  const end = endOfWaitingTime([key], days);
  const waiting = end === undefined ? '' : ` It may be destroyed from ${dayOf(end)} on.`;
  if (retirement.isStatedUnused) return `It still works, but is stated to be unused (step 2 of 3).${waiting}`;
  if (retirement.stepsInForce === 2) return `Disabled (step 2 of 3).${waiting}`;
  if (retirement.stepsInForce === 1) return 'It no longer encrypts or signs (step 1 of 3).';
  return decision === undefined ? 'Not begun, so the old key still works.' : 'None, because the old key stays.';
}

class OwnerRows {
  readonly #all: AllRuns;
  readonly #view: FilteredView;
  readonly #days: number | undefined;
  readonly #devices = new Map<string, PlanDevice>();
  /** The items that have brought the keys to their new device, by the present `locatorName` of the old keys. */
  readonly #items = new Map<string, PlanItem>();

  constructor(all: AllRuns, view: FilteredView, { standing }: Overview) {
    this.#all = all;
    this.#view = view;
    this.#days = standing?.migration.choices.daysOfStep3;
    for (const { stored, plan } of all.latest.all) {
      const { source } = stored.item;
      if (source.kind !== 'key' || isEscrow(plan) || !leavesKeys(plan) || arrivalOf(stored, plan) === null) continue;
      const locator = view.ledger.names.presentName(source.record.locator, rankOf(plannedMoment(plan)));
      this.#items.set(locatorName(locator), stored.item);
    }
    const checked = [...view.ledger.checks.values()].flatMap(({ device, others }) => [device, ...others]);
    const planned = all.records.flatMap(({ plan }) => plan.devices);
    for (const device of [...checked.map(withoutToken), ...planned]) this.#devices.set(device.serial, device);
  }

  #location(locator: Locator): string {
    return keyLocation(this.#devices.get(locator.serial), locator) || shownName({ locator });
  }

  #inWords(decisions: readonly Decision[] = []): readonly string[] {
    return [...new Set(decisions.map((decision) => this.#view.hidden.text(answerInWords(decision))))];
  }

  ofKey(key: AssessedKey): Row {
    const { view, substitute, decision, objection, place, requestPath } = key;
    const { ownership, ledger } = this.#view;
    const { publicKey, certificate } = substitute ? this.#all.successorFiles.of(substitute.locator) : {};
    const item = substitute && this.#items.get(locatorName(view.locator));
    const lacks = [...new Set([...(item?.lacks ?? []), ...key.lacks])];
    const files = ledger.namesFiles ? ledger.filesOf(view) : [];
    return {
      ...ownership.ofKey(view),
      name: shownName(view),
      kind: view.kind,
      isSpecial:
        key.isReplaced || key.discard !== undefined || lacks.length + files.length > 0 || place === 'needsAttention',
      state: [stateOf(key), decision === undefined && key.finding === undefined ? whyNeeded(objection) : ''],
      details: [
        ['Old', code(this.#location(view.locator))],
        ['New', code(substitute && this.#location(substitute.locator))],
        ['Alias', code(substitute?.by.aliases?.get(substitute.locator.id))],
        ['Same key', substitute === undefined ? [] : [sameKeyInWords(samenessOf(substitute), lacks)]],
        ['Public key', code(publicKey && here(publicKey))],
        ['CSR', code(substitute && requestPath && here(requestPath))],
        ['Certificate', code(certificate && here(certificate))],
        [
          'Files',
          files.map((file) => html`${code(here(file.path))} <span class="soft">${FILE_PLACES[file.place]}</span>`),
        ],
        ['Decisions', this.#inWords(this.#all.decisions?.ofKey(key))],
        ['Retirement', [retirementOf(key, this.#days)]],
      ],
    };
  }

  ofObject(placed: PlacedObject): Row {
    const { place, entry } = placed;
    const { serial, object, objection } = entry;
    const { kind, id, label } = object;
    const isNamed = kind === 'certificate' || kind === 'public-key' || kind === 'data';
    const old = isNamed ? this.#location({ serial, class: kind, type: 'other', id, label, fingerprint: null }) : '';
    return {
      ...this.#view.ownership.ofObject(serial, object),
      name: shownObject(object),
      kind,
      isSpecial: false,
      state: [PLACES[place].name, place === 'toDo' ? whyNeeded(objection) : ''],
      details: [
        ['Old', code(old)],
        ['Decisions', this.#inWords(this.#all.decisions?.ofObject(placed))],
      ],
    };
  }
}

/** A check records no token label, so a device that no run has used has no URIs. */
const withoutToken = (device: NamedDevice): PlanDevice =>
  ({ ...device, label: device.name, adapter: device.adapter === 'kms' ? 'kms' : '' }) as PlanDevice;

export function ownerKeys(all: AllRuns, view: FilteredView, overview: Overview): Markup {
  const reader = new OwnerRows(all, view, overview);
  const { keys, objects } = overview.places;
  const rows = [...keys.map((key) => reader.ofKey(key)), ...objects.map((object) => reader.ofObject(object))];
  const lines = rows
    .sort((one, other) => Number(other.isSpecial) - Number(one.isSpecial) || compareNames(one.name, other.name))
    .map(({ name, kind, wave, owner, state: [place = '', why = ''], details }) => {
      const about = [
        kind,
        wave && `wave ${wave}`,
        comparableName(owner) === comparableName(view.filter.owner ?? '') ? '' : owner,
      ].filter(Boolean);
      return html`<tr><td class="long"><b>${name}</b><div class="soft">${about.join(' · ')}</div></td><td class="long">${place}<div class="soft">${why}</div></td><td class="long">${facts(details)}</td></tr>
`;
    });
  return html`<div class="wide"><table class="changes own"><thead><tr><th>Label</th><th>State</th><th>Old and new URI, ARN or path, losses, files and retirement</th></tr></thead>
<tbody>${lines}</tbody></table></div>`;
}
