/** Compares the effects of a plan with the state of the simulators and the files, before and after a run. */
import { readFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { parse } from 'yaml';
import type { PlanDocument, PlannedEffect } from '../../../src/operations/report/documents.ts';
import { tracesIn } from '../engine/run-end.ts';
import { keysInKms } from '../kms/kms-route-oracle.ts';
import type { PlaybookFixture } from './playbook-fixture.ts';

/** Maps `PLACE: NAME` to one text for each object with that name. */
type Snapshot = ReadonlyMap<string, readonly string[]>;

export async function snapshotOf(
  fixture: PlaybookFixture,
  plan: PlanDocument,
  isRolledBack = false,
): Promise<Snapshot> {
  const objects = new Map<string, string[]>();
  const add = (subject: string, text: string): void => {
    objects.set(subject, [...(objects.get(subject) ?? []), text].sort());
  };
  for (const { name, print, subjects = [] } of await tracesIn(fixture))
    for (const subject of subjects) add(subject, name + print);
  // The regions of an account share one folder.
  for (const [device, { adapter, state = '', region }] of Object.entries(devicesOf(fixture))) {
    if (adapter !== 'kms' || !plan.devices.some(({ name }) => name === device)) continue;
    for (const key of await keysInKms(join(fixture.dir, state), Date.now, region)) {
      // A rollback can only schedule the deletion of a KMS key, and the plan warns of that.
      if (isRolledBack && key.state === 'PendingDeletion') continue;
      add(`${device}: ${key.label}`, key.state + key.print);
      for (const alias of key.aliases) add(`${device}: ${alias}`, key.id);
    }
  }
  return objects;
}

const devicesOf = (fixture: PlaybookFixture): Record<string, Record<string, string>> =>
  parse(readFileSync(join(fixture.dir, fixture.devices), 'utf8')).devices;

function lastingEffects({ effects = [], items }: PlanDocument): readonly PlannedEffect[] {
  const all = [...effects.filter(({ isOfItems }) => !isOfItems), ...items.flatMap((item) => item.effects ?? [])];
  return all.filter(({ fate }) => fate !== 'temporary');
}

interface Promised {
  readonly effect: PlannedEffect;
  readonly subject: string;
  /** True if the plan does not name each object, so that `subject` is only the beginning of their names. */
  readonly isGroup: boolean;
}

function promisesOf(fixture: PlaybookFixture, plan: PlanDocument): readonly Promised[] {
  const devices = devicesOf(fixture);
  return lastingEffects(plan).flatMap((effect): Promised[] => {
    const { device, what, name } = effect;
    if (device === null) {
      const path = relative(fixture.dir, resolve(fixture.dir, name ?? ''));
      // The officers sign in this folder, so snapshots leave it out.
      return path.startsWith('quorum/') ? [] : [{ effect, subject: `file: ${path}`, isGroup: name === null }];
    }
    const { adapter, state = '', path: folder } = devices[device] ?? {};
    if (adapter === 'parcel') return [{ effect, subject: `file: ${folder}/`, isGroup: true }];
    const place = adapter === 'kms' ? device : join(fixture.dir, state);
    // Vault keeps a chain as a part of its key.
    if (what === 'certificate chain' && adapter === 'vault') return [{ effect, subject: `${place}: `, isGroup: true }];
    if (what === 'certificate chain' || what === 'issuer chain')
      return [{ effect, subject: `${place}: certificate `, isGroup: true }];
    const kind = ['certificate', 'user'].includes(what) ? `${what} ` : '';
    return [{ effect, subject: `${place}: ${kind}${name ?? ''}`, isGroup: name === null }];
  });
}

interface Comparison {
  readonly plan: PlanDocument;
  readonly before: Snapshot;
  readonly isComplete?: boolean;
  readonly isRolledBack?: boolean;
}

/** Returns each change that the plan has not shown. With `isComplete`, also each new object that has not appeared. */
export async function surprises(
  fixture: PlaybookFixture,
  { plan, before, isComplete = true, isRolledBack = false }: Comparison,
): Promise<readonly string[]> {
  const after = await snapshotOf(fixture, plan, isRolledBack);
  const promises = promisesOf(fixture, plan);
  const groups = promises.filter(({ isGroup }) => isGroup);
  const named = promises.filter(({ isGroup }) => !isGroup);
  const found = promises.flatMap(({ effect }) => (effect.fate === 'unknown' ? `${effect.name} predicts nothing` : []));
  const changed: string[] = [];
  for (const subject of new Set([...before.keys(), ...after.keys(), ...named.map((each) => each.subject)])) {
    const [old, now] = [before.get(subject) ?? [], after.get(subject) ?? []];
    const isChanged = old.join() !== now.join();
    if (isChanged) changed.push(subject);
    // The cut-over puts a result in the place of its file.
    const name = now.length < old.length ? subject.replace(/\.reencrypted$/, '') : subject;
    const planned = (fate: string): number =>
      named.filter((each) => each.subject === name && each.effect.fate === fate).length;
    const growth = planned('created') - planned('destroyed');
    if (growth === 0 && (planned('changed') > 0 || groups.some((each) => subject.startsWith(each.subject)))) continue;
    const isOptional = !isComplete || named.some((each) => each.subject === name && each.effect.isUncertain);
    if (isOptional && !isChanged) continue;
    if (now.length - old.length !== growth || (growth === 0 && isChanged))
      found.push(`${subject}: ${old.length} before and ${now.length} after, but the plan adds ${growth}`);
  }
  for (const { effect, subject } of isComplete ? groups : [])
    if (effect.fate === 'created' && !effect.isUncertain && !changed.some((each) => each.startsWith(subject)))
      found.push(`${subject}: no ${effect.what} was created`);
  return found;
}
