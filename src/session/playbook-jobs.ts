/** Sorts the playbooks of the package by the job that they do. The name of a playbook says its job. */
import { fileURLToPath } from 'node:url';
import { fieldOf, textOf } from '../playbook/source-tree.ts';
import { packagedPlaybook, packagedPlaybooks } from './package-files.ts';
import { treeOf } from './read-devices.ts';

/** In the order in which the jobs are listed. A name that fits several patterns has the first of these jobs. */
const JOBS = {
  move: /(^|-)to-|^(copy|import)-/,
  replace: /^(replace|reencrypt|rewrap|commit)-|^store-certificates$/,
  'check or retire': /^(check|retire)-/,
  'back up': /backup|restore/,
  'hand over': /^handover-/,
  administer: /-(rotate|reimport|replicate)$|^(quorum|share|split|external)-/,
  other: /^/,
} as const;

export interface ListedPlaybook {
  readonly name: string;
  readonly job: string;
  readonly title: string;
}

/** Reads only the titles, so no adapter is loaded. Within a job, the playbooks for any source come first. */
export function playbooksByJob(): readonly ListedPlaybook[] {
  const rank = (name: string): string => (name.startsWith('to-') ? ` ${name}` : name);
  const all = [...packagedPlaybooks()]
    .sort((a, b) => (rank(a) < rank(b) ? -1 : 1))
    .map((name) => ({
      name,
      job: Object.entries(JOBS).find(([, pattern]) => pattern.test(name))?.[0] ?? 'other',
      title: textOf(fieldOf(treeOf(fileURLToPath(packagedPlaybook(`${name}.yaml`))), 'title')) ?? '',
    }));
  return Object.keys(JOBS).flatMap((job) => all.filter((playbook) => playbook.job === job));
}
