/** Describes the end of a migration without its random values, so that two ends can be compared. */
import type { CheckDocument } from '../../../src/operations/report/documents.ts';
import type { Said } from '../../support/cli/cli-in-process.ts';
import type { DeviceKey } from '../device-keys.ts';
import { filesIn } from '../papers.ts';
import type { Referee } from '../referee.ts';
import { originOf } from '../themes.ts';

/** One sentence for each new key, listed file and finding. */
export type End = readonly string[];

export type Item = CheckDocument['items'][number];

export const CHECK = ['check', '--items', '--json'];

/** A check that has refused to work has no items. */
export const itemsOf = ({ json }: Said): readonly Item[] => (json as Partial<CheckDocument>).items ?? [];

function describeKey({ fixture, truth }: Referee, device: string, key: DeviceKey): string {
  const original = truth.source.find(({ material }) => material === key.material);
  const facts = [original === undefined ? 'a successor' : `a copy of ${original.label}`, ...key.uses];
  if (key.isExportable) facts.push('exportable');
  // The input also applies to the escrow device, so only the copies that are older than the input have certificates.
  const mayLackCertificate = device === 'spare' && fixture.history.papers?.otherInputs.has('without_certificates');
  if (key.isCertified && !mayLackCertificate) facts.push('certified');
  if (key.expiresAt !== undefined) facts.push('expiring');
  return `The ${device} has ${key.label} (${facts.join(', ')}).`;
}

/** Every end has one new key for each old key but `unused`, and the new device reads every listed file. */
export function requireWholeEnd(referee: Referee): void {
  const { fixture, truth } = referee;
  const { papers } = fixture.history;
  const problems: string[] = [];
  for (const name of fixture.theme.keys) {
    const { length } = truth.target.filter(({ label }) => originOf(label) === name);
    if (length !== (name === 'unused' ? 0 : 1)) problems.push(`The target has ${length} keys for ${name}.`);
  }
  for (const name of filesIn(papers))
    if (!truth.files.get(name)?.inPlace.some((key) => truth.target.includes(key)))
      problems.push(`No key of the target gives the plaintext of ${name}.`);
  referee.require('broken-law', problems);
}

export async function readEnd(referee: Referee): Promise<End> {
  const items = itemsOf(await referee.keyferry('home', CHECK));
  requireWholeEnd(referee);
  const { fixture, truth } = referee;
  return [
    ...truth.target.map((key) => describeKey(referee, 'target', key)),
    ...truth.spare.map((key) => describeKey(referee, 'spare', key)),
    ...filesIn(fixture.history.papers).map((name) => `The target reads ${name}.`),
    ...items.map(({ label, kind, finding }) => `The finding for ${label} (${kind}) is ${finding}.`),
  ];
}

export function differences(expected: End, actual: End): readonly string[] {
  const count = (end: End, fact: string): number => end.filter((each) => each === fact).length;
  return [
    ...expected.filter((fact) => count(actual, fact) < count(expected, fact)).map((fact) => `Missing: ${fact}`),
    ...actual.filter((fact) => count(actual, fact) > count(expected, fact)).map((fact) => `Unexpected: ${fact}`),
  ];
}
