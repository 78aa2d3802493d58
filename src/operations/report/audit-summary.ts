/** Answers the first questions of an auditor, at the top of the page of a whole migration. */

import { groundsInWords, NO_APPLICATION_TRIED, WHAT_A_STATEMENT_IS } from '../../gate/grounds.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { EXPOSED, FOR_PEOPLE } from '../../records/plans/work.ts';
import type { ExportableKeys, Exposures, PlaintextRun } from '../status/exposures.ts';
import type { Overview } from '../status/overview.ts';
import { overridesOf, type RunRecord } from '../status/run-record.ts';
import { followedPlans, isAboutWholePlan } from '../status/signed-plans.ts';
import { type DeviceVerdict, editedSentence, foundSentence, withSubject } from '../status/verdicts.ts';
import { acceptedLosses } from './accepted-losses.ts';
import type { AllRuns } from './all-runs.ts';
import { type Content, html, type Markup } from './markup.ts';
import { wavesInWords } from './migration-summary.ts';
import { bullets, facts } from './page.ts';

/** A line names at most this many keys or runs. */
const NAMED = 12;

const named = (names: readonly string[]): string => namesAndMore(names.toSorted(compareNames), NAMED);

export function headingOf({ device, state }: DeviceVerdict): string {
  switch (state) {
    case 'unchecked':
      return `No check of ${device} is recorded, so nothing here shows that it can go.`;
    case 'outdated':
      return `No current check shows that ${device} can go.`;
    case 'needed':
      return `${device} cannot go yet.`;
    case 'uncertain':
      return `Some records cannot be read, so nothing here shows that ${device} can go.`;
    case 'rehearsed':
      return `${device} can go in this rehearsal. This says nothing about real devices.`;
    case 'can-go':
      return `${device} can go, according to its last check.`;
  }
}

function checkSentences({
  device,
  state,
  check,
  laterRuns,
  isEdited,
  destructions = [],
}: DeviceVerdict): readonly string[] {
  if (check === null) return [];
  const { open, simulated } = check;
  const sentences = [foundSentence(check, device)];
  // No check sees a destroyed key, so the check and the destructions have different grounds.
  const subject = destructions.length === 0 ? 'This' : `For the ${quantity(check.total, 'object')} still there, that`;
  if (open === 0) sentences.push(...groundsInWords(check.grounds).map((line) => withSubject(subject, line)));
  if (laterRuns.length > 0)
    sentences.push(`The check of ${device} is outdated, because these runs have worked since: ${named(laterRuns)}.`);
  if (isEdited) sentences.push(editedSentence(device));
  // The heading of a rehearsal says this already.
  if (simulated.length > 0 && state !== 'rehearsed')
    sentences.push(`The check of ${device} has read simulated devices: ${simulated.join(', ')}.`);
  const all = [...sentences, ...destructions];
  // The check and each destruction have this limit among their grounds. Only the last one keeps it.
  const last = all.findLastIndex((line) => line.includes(NO_APPLICATION_TRIED));
  const lines = all
    .map((line, at) => (at < last ? line.replace(NO_APPLICATION_TRIED, '').trim() : line))
    .filter(Boolean);
  if (open === 0 && check.grounds?.statements) lines.push(WHAT_A_STATEMENT_IS);
  return [...new Set(lines)];
}

/** Returns the sentences below the heading of a verdict, so that other parts of the page need not repeat them. */
export const verdictSentences = (verdict: DeviceVerdict): readonly string[] => [
  ...checkSentences(verdict),
  ...(verdict.check?.notes ?? []),
];

function styleOf({ state }: DeviceVerdict): string {
  if (state === 'can-go') return 'verdict good';
  return state === 'rehearsed' ? 'verdict' : 'verdict open';
}

function verdictBoxes(verdicts: readonly DeviceVerdict[]): Content {
  if (verdicts.length === 0)
    return html`<div class="verdict"><p><b>No check is recorded, so nothing here shows that a device can go.</b></p></div>`;
  return verdicts.map((verdict) => {
    const notes = verdict.check?.notes ?? [];
    const limits =
      notes.length === 0
        ? ''
        : html`<p><strong>Before ${verdict.device} goes, consider this:</strong></p>${bullets(notes)}`;
    return html`<div class="${styleOf(verdict)}"><p><b>${headingOf(verdict)}</b></p>${bullets(checkSentences(verdict))}${limits}</div>`;
  });
}

/** Returns a line for "What needs attention" about each device whose check does not show whether it can go. */
export function missingChecks(verdicts: readonly DeviceVerdict[]): readonly string[] {
  return verdicts.flatMap(({ device, state }) => {
    if (state === 'needed') return `Keep ${device}, because its last check has found objects that need it.`;
    if (state === 'unchecked' || state === 'outdated') return `Keep ${device} until a new check says that it can go.`;
    return [];
  });
}

const approversIn = (signatures: RunRecord['signatures']): string =>
  [...new Set(signatures.map(({ approver }) => approver))].sort().join(', ');

function planLines(all: AllRuns): readonly Content[] {
  const { records } = all;
  const plans = followedPlans(records);
  if (plans.length === 0) return ['No run has followed a saved plan of the whole migration.'];
  const lines: Content[] = plans.map(({ digest, runs, signatures }) => {
    const signers =
      signatures.length === 0 ? 'No signature is recorded for it.' : `Signed by ${approversIn(signatures)}.`;
    const waves = wavesInWords(all.wavesOf(runs));
    return html`<code>${digest}</code><br>${signers} ${quantity(runs.length, 'run')} followed this plan.${waves && ` It is for ${waves}.`}`;
  });
  const others = records.filter(({ plan }) => plan.migrationPlan === undefined).length;
  if (others > 0) lines.push(`${quantity(others, 'other run')} did not follow a saved plan of the whole migration.`);
  return lines;
}

function signerLines(records: readonly RunRecord[]): readonly string[] {
  const ofPlans = followedPlans(records).flatMap(({ signatures }) => signatures);
  const ofRuns = records.flatMap((record) => record.signatures.filter(({ nonce }) => !isAboutWholePlan(record, nonce)));
  const all = [...ofPlans, ...ofRuns];
  if (all.length === 0) return ['No run has recorded the signature of an approver.'];
  return [`${approversIn(all)}, with ${quantity(all.length, 'signature')} in total. See "Who approved what".`];
}

function plaintextLine({ run, noun, isForPeople, isCertain, labels }: PlaintextRun): Content {
  const items = labels.length === 0 ? '' : ` The run was for ${quantity(labels.length, noun)}: ${named(labels)}.`;
  if (isForPeople) return html`<b>${FOR_PEOPLE}</b> This concerns run ${run}.${items}`;
  const verb = isCertain ? 'has seen' : 'may have seen';
  return html`<b>The operator’s computer ${verb} ${EXPOSED[noun]} in plaintext</b> in run ${run}.${items}`;
}

function exportableLine({ device, kind, labels }: ExportableKeys): Content {
  const many =
    kind === 'successor'
      ? quantity(labels.length, 'exportable successor')
      : quantity(labels.length, 'exportable copy', 'exportable copies');
  const place = kind === 'escrow' ? `the escrow device ${device.name}` : device.name;
  return html`<b>Runs have created ${many} on ${place}</b> (serial number ${device.serial}): ${named(labels)}.`;
}

function exportableLines({ exportable, packingRuns, unclearRuns }: Exposures): readonly Content[] {
  const lines = exportable.map(exportableLine);
  if (packingRuns.length > 0) lines.push(`These runs have written wrapped keys into files: ${named(packingRuns)}.`);
  if (unclearRuns.length > 0)
    lines.push(`The records do not say whether the new keys of these runs are exportable: ${named(unclearRuns)}.`);
  if (lines.length === 0) lines.push('The records show no escrow copy, and no new key that is exportable.');
  return lines;
}

function readableLines({ exportable }: Exposures): readonly Content[] {
  const lines = exportable.flatMap(({ device, readable }) => {
    const copies = quantity(readable.length, 'copy', 'copies');
    return readable.length === 0
      ? []
      : html`<b>Applications can read the value of ${copies} on ${device.name}</b>, as they could on the old device: ${named(readable)}.`;
  });
  return lines.length === 0 ? ['The records show no copy of a readable key that is readable too.'] : lines;
}

export const overrideSentences = (records: readonly RunRecord[]): readonly string[] =>
  records.flatMap((record) =>
    overridesOf(record).map((text) => `In run ${record.run}, the operator overrode the gate: ${text}`),
  );

export function auditSummary(verdicts: readonly DeviceVerdict[], all: AllRuns, overview: Overview): Markup {
  const { records, exposures } = all;
  const plaintext = exposures.plaintext.map(plaintextLine);
  if (plaintext.length === 0) plaintext.push('No recorded run has a step that is marked as exposing plaintext.');
  return html`${verdictBoxes(verdicts)}<div class="answers">${facts([
    ['Digest of the plan', planLines(all)],
    ['Who signed', signerLines(records)],
    ['Plaintext', plaintext],
    ['Exportable new keys', exportableLines(exposures)],
    ['Readable new keys', readableLines(exposures)],
    ['Accepted losses', acceptedLosses(all, overview)],
    ['Differences', [...exposures.differences]],
    ['Overrides', overrideSentences(records)],
  ])}</div>`;
}
