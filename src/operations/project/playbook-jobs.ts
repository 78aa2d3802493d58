/** Sorts the playbooks of the package by the job that they do. */
import { fileURLToPath } from 'node:url';
import { SERIES, SHIPPED, type ShippedName, USUAL } from '../../playbook/shipped.ts';
import { fieldOf, textOf } from '../../playbook/source-tree.ts';
import { packagedPlaybook, packagedPlaybooks } from './package-files.ts';
import { treeOf } from './read-devices.ts';

export interface ListedPlaybook {
  readonly name: string;
  readonly job: string;
  readonly title: string;
}

/** Reads only the titles, so no adapter is loaded. Files that somebody has added to the package come last. */
export function playbooksByJob(): readonly ListedPlaybook[] {
  const present = packagedPlaybooks().toSorted();
  const names = Object.keys(SHIPPED) as ShippedName[];
  const shipped = names.flatMap((name) => (present.includes(name) ? { name, job: SHIPPED[name].job } : []));
  const added = present.filter((name) => !Object.hasOwn(SHIPPED, name)).map((name) => ({ name, job: 'other' }));
  return [...shipped, ...added].map((playbook) => ({
    ...playbook,
    title: textOf(fieldOf(treeOf(fileURLToPath(packagedPlaybook(`${playbook.name}.yaml`))), 'title')) ?? '',
  }));
}

/** Returns the rows that most people need. */
export const usualPlaybooks = (all: readonly ListedPlaybook[]): readonly ListedPlaybook[] =>
  all.flatMap((playbook) =>
    USUAL.includes(playbook.name) || Object.hasOwn(SERIES, playbook.name)
      ? { ...playbook, ...SERIES[playbook.name] }
      : [],
  );
