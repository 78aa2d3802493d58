/**
 * Collects the forecasts and the remedies of the needs. A check names only the first need that is open, and its remedy
 * is due. The forecasts add the later ones, so that people hear of them before the first key moves. Nothing here asks
 * a device, and nothing here lets a key go.
 */
import type { Objection } from '../../records/ledger/entry.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import type { NamedObject } from '../../records/plans/key-list.ts';
import { NO_FILES, openFilesOf, taskOfFiles } from '../needs/listed-files.ts';
import { NEEDS } from '../needs.ts';
import type { Dossier, Foresee, NeedTask, Outlook, Prospect, Question, Remedies } from './dossier.ts';

const FORECASTS: readonly Foresee[] = Object.values(NEEDS).flatMap(({ foresee }) => foresee ?? []);
const REMEDIES: Remedies = Object.assign({}, ...Object.values(NEEDS).map(({ remedies }) => remedies));

const NONE: readonly never[] = [];

/** Returns the findings that the records show without a check, in the order of the needs. */
export function findingsOf(key: Dossier): readonly Finding[] {
  let findings: readonly Finding[] = NONE;
  for (const foresee of key.arrival === null ? NONE : FORECASTS) {
    const { finding } = foresee(key);
    if (finding !== undefined) findings = [...findings, finding];
  }
  return findings;
}

export interface OpenNeeds {
  /** Null if the object waits for a question that is due. */
  readonly due: NeedTask | null;
  readonly questions: readonly (Question & { readonly kind: NeedTask })[];
}

interface Subject {
  readonly name: NamedObject;
  /** Null if only a new check can say whether the object is still needed. */
  readonly objection: Objection | null;
  readonly key?: Dossier | undefined;
}

export function openNeedsOf({ name, objection, key }: Subject, outlook: Outlook): OpenNeeds {
  const { from, to, choices, manifests } = outlook.migration;
  const files = key === undefined ? NO_FILES : openFilesOf(key, outlook);
  const prospect: Prospect = { from, to, choices, manifests, attempt: outlook.attempt, name, files };
  // The results of a re-encryption wait for their cut-over, even if their old key stays behind.
  const isLeftBehind = objection === null && key?.ledgerEntry?.decision !== undefined;
  const forecasts = isLeftBehind ? [NEEDS.files.foresee] : FORECASTS;
  const questions = forecasts.flatMap((foresee) => questionsIn(key && foresee?.(key, prospect).asks));
  return { due: dueTask(objection, prospect, key), questions };
}

function questionsIn(asks: ReturnType<Foresee>['asks']): OpenNeeds['questions'] {
  return Object.entries(asks ?? {}).flatMap(([kind, question]) =>
    question ? { kind: kind as NeedTask, ...(question === true ? { isDue: false } : question) } : [],
  );
}

function dueTask(objection: Objection | null, prospect: Prospect, key: Dossier | undefined): NeedTask | null {
  const { old, ready } = prospect.files;
  if (objection === null) return old.length + ready.length > 0 ? taskOfFiles(prospect) : 'compare';
  const remedy = REMEDIES[objection.finding];
  return remedy === undefined ? FINDINGS[objection.finding].task : remedy(objection, prospect, key);
}
