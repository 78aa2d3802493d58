/** Gives a run its planner, with the devices of the run and with the files of its migration as they are now. */

import { existsSync } from 'node:fs';
import type { BoundDevice } from '../../device/adapter.ts';
import type { MovedFiles } from '../../device/built-in/moved-files.ts';
import { onCode } from '../../device/proof/material.ts';
import {
  blocksOfSteps,
  type Objections,
  planAgain,
  reviewBegun,
  type Surroundings,
} from '../../plan/saved/plan-again.ts';
import { bringsObjects, isRetiring, STAGES, type StageName } from '../../playbook/stages.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { CurrentMigration } from '../../records/ledger/current-migration.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { NO_PROJECT, type Project } from '../../records/ledger/project.ts';
import { migrationOf, type PlanHead, type PlanItem, stageOf } from '../../records/plans/model.ts';
import type { Planner, PlanRequest } from '../../workflows/engine.ts';
import { requireKnownNames } from '../project/decision-mistakes.ts';
import { openProject } from '../project/open-project.ts';
import { packageVersion } from '../project/package-files.ts';
import { ledgerIn } from '../project/read-ledger.ts';
import { type GivenMigration, realPath } from '../project/read-migration.ts';
import type { BoundPlaybook } from './bound-playbook.ts';
import {
  destroysKeys,
  listingToday,
  type PlannedStage,
  type ReadableMigration,
  whyNotChosen,
  whyNotRetired,
  whyOtherTerms,
} from './edited-migration.ts';

export interface PlannerOptions extends GivenMigration {
  readonly home: string;
  readonly moved?: MovedFiles | undefined;
  /** A worker that lacks the file of the migration follows the plan. */
  readonly isWorker?: boolean;
  /** Only for a new run: true if people have edited the files since its command has read them. */
  readonly hasEdits?: (() => boolean) | undefined;
}

/** The state of the files after their last reading. */
interface Reading {
  /** Undefined if this computer does not know the migration. */
  readonly migration: ReadableMigration | undefined;
  /** Says why no item of the run fits the migration any more. */
  readonly otherTerms: string | null;
}

export class RunPlanner implements Planner {
  readonly #stage: PlannedStage;
  readonly #bound: BoundPlaybook;
  readonly #options: PlannerOptions;
  #project: Promise<Project> | undefined;
  #last: { readonly migrations: Project['migrations']; readonly reading: Promise<Reading> } | undefined;
  #isEdited = false;
  #areDevicesOutdated = false;

  constructor(plan: PlanHead, bound: BoundPlaybook, options: PlannerOptions) {
    this.#stage = { plan, playbook: bound.playbook };
    this.#bound = bound;
    // The kept ledger of a command must stay that of the gate.
    this.#options = { ...options, history: undefined };
  }

  async readFiles(): Promise<void> {
    await this.#read();
  }

  async whyWithdrawn(item: PlanItem): Promise<string | null> {
    const { migration, otherTerms } = await this.#read();
    if (migration === undefined || otherTerms !== null) return otherTerms;
    if (item.source.kind === 'key' && isRetiring(stageOf(this.#stage.plan)))
      return whyNotRetired(this.#stage, item.source, { migration, ledger: this.#bound.ledger });
    return whyNotChosen(this.#stage, item, migration.choices);
  }

  takeEdit(): boolean {
    const isEdited = this.#isEdited;
    this.#isEdited = false;
    return isEdited;
  }

  forgetDevices(): void {
    this.#areDevicesOutdated = true;
  }

  async blocks(): Promise<readonly string[]> {
    return await blocksOfSteps({ head: this.#stage.plan }, await this.#surroundings(this.#bound.ledger));
  }

  async plan(stored: readonly PlanItem[], { isBegun, readsLedger, onProgress }: PlanRequest): Promise<Objections> {
    const { migration } = await this.#read();
    if (isBegun && migration === undefined) return new Map();
    const { home, moved } = this.#options;
    const ledger = readsLedger ? await ledgerIn(home, this.#options) : this.#bound.ledger;
    ledger.files.adapter ??= this.#bound.ledger.files.adapter;
    const surroundings = { ...(await this.#surroundings(ledger)), onProgress };
    const items = stored.map((item): PlanItem => {
      const { source } = item;
      return source.kind === 'file' && moved
        ? { ...item, source: { ...source, path: moved.today(source.path) } }
        : item;
    });
    const first = { head: this.#stage.plan, items };
    if (migration === undefined) return await planAgain(first, surroundings);
    const planning = isBegun ? reviewBegun : planAgain;
    return await planning(first, surroundings, (item) => listingToday(this.#stage, item, migration.choices));
  }

  async #surroundings(ledger: Ledger): Promise<Surroundings> {
    const { playbook, devices, openFolders, escrows, readers, leaks } = this.#bound;
    if (this.#areDevicesOutdated) for (const device of devices.values()) await listAgain(device);
    this.#areDevicesOutdated = false;
    const inputs = this.#inputsToday();
    return { playbook, inputs, devices, ledger, openFolders, escrows, readers, leaks, version: packageVersion() };
  }

  #inputsToday(): BoundPlaybook['inputs'] {
    return this.#options.moved?.valuesToday(this.#bound.inputs) ?? this.#bound.inputs;
  }

  async #read(): Promise<Reading> {
    if (migrationOf(this.#stage.plan) === undefined) return { migration: undefined, otherTerms: null };
    const { ledger } = this.#bound;
    const { home, hasEdits } = this.#options;
    this.#project ??=
      ledger.project === NO_PROJECT ? openProject(home, this.#options, ledger.names) : Promise.resolve(ledger.project);
    const project = await this.#project;
    await project.refresh();
    const { migrations } = project;
    if (this.#last?.migrations !== migrations) {
      const isEdited = this.#last !== undefined || hasEdits?.() === true;
      this.#isEdited ||= isEdited;
      // The command of a new run has checked the files itself.
      this.#last = { migrations, reading: this.#examine(migrations, isEdited || hasEdits === undefined) };
    }
    return await this.#last.reading.catch((error: unknown) => {
      // A call that has failed is no answer for the next item.
      if (this.#last !== undefined) this.#last = { ...this.#last, migrations: [] };
      throw error;
    });
  }

  async #examine(migrations: readonly CurrentMigration[], isUnchecked: boolean): Promise<Reading> {
    const { plan, playbook } = this.#stage;
    const stage = stageOf(plan);
    const own = this.#ownAmong(migrations);
    if (own === undefined) return { migration: undefined, otherTerms: null };
    const migration = requireReadable(own);
    const old = playbook.over?.kind === 'keys' ? this.#bound.devices.get(playbook.over.from) : undefined;
    const followsDecisions = old !== undefined && (bringsObjects(stage) || isRetiring(stage));
    if (followsDecisions && (isUnchecked || destroysKeys(this.#stage)))
      await requireKnownNames(migration.choices, { old, isRetiring: isRetiring(stage) }, () => this.#wholeLedger());
    return { migration, otherTerms: whyOtherTerms(this.#stage, migration) ?? this.#whyOtherManifest(migration) };
  }

  #ownAmong(migrations: readonly CurrentMigration[]): CurrentMigration | undefined {
    const { plan } = this.#stage;
    const named = migrations.find(({ name }) => name === migrationOf(plan));
    if (isRetiring(stageOf(plan)))
      return (
        named ?? { name: null, file: '', from: null, problem: `no file has the migration ${migrationOf(plan)} now` }
      );
    // The migration may have been renamed. A file that cannot be read has no name, and may be this migration too.
    const own =
      named ??
      migrations.find(({ name, from }) => name === null || plan.devices.some((device) => device.name === from));
    return this.#options.isWorker && own !== undefined && !existsSync(own.file) ? undefined : own;
  }

  /** The files of a worker may lie in another checkout. */
  #whyOtherManifest({ manifest, deks, file }: CurrentMigration): string | null {
    if (STAGES[stageOf(this.#stage.plan) as StageName]?.sets !== 'manifest' || this.#options.isWorker) return null;
    const planned = realPath(String(this.#inputsToday().manifest));
    const isNamed = [manifest, deks].some((rows) => rows !== undefined && realPath(rows.path) === planned);
    return isNamed ? null : `${file} no longer names its manifest`;
  }

  /** Most runs that only copy keys have an empty ledger. */
  async #wholeLedger(): Promise<Ledger> {
    const { ledger } = this.#bound;
    return ledger.project === NO_PROJECT ? await ledgerIn(this.#options.home, this.#options) : ledger;
  }
}

/** Throws `input-invalid`, which leaves the run paused. A file that cannot be read may be meant to keep any item. */
function requireReadable(migration: CurrentMigration): ReadableMigration {
  const problem = migration.choices === undefined ? migration.problem : migration.choices.whyUnreadable();
  if (migration.choices !== undefined && problem === null) return migration as ReadableMigration;
  const why = problem ?? `another file has taken the place of ${migration.file}`;
  throw new KeyferryError('input-invalid', `The run keeps its remaining items, because ${why}.`, {
    hint: 'Correct the file, then repeat the command or resume the run.',
  });
}

/** A device answers previews from its last list of keys. A login that may not list them has no such list. */
async function listAgain({ device }: BoundDevice): Promise<void> {
  const list = async (): Promise<void> => {
    for await (const _batch of device.inventory({ kcv: false }));
  };
  await list().catch(onCode('permission-missing', undefined));
}
