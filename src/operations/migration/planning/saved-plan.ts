/** Turns the plan file of a migration into stages that may only do what the file has promised. */

import { existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { restoreSalts } from '../../../plan/saved/kept-salts.ts';
import { plansOf, readMigrationPlan } from '../../../plan/saved/migration-plan-file.ts';
import type { Pin } from '../../../plan/saved/pin.ts';
import { pinOf } from '../../../plan/saved/pinned-items.ts';
import { readDecisions } from '../../../plan/selection/listed-keys.ts';
import { isInWave, readKeyList } from '../../../plan/selection/read-key-list.ts';
import { readClass } from '../../../plan/selection/vendor-spellings.ts';
import { decisionFieldOf } from '../../../playbook/answers/decision-kinds.ts';
import { inputsOf, readMigration } from '../../../playbook/migration-file.ts';
import { bringsObjects } from '../../../playbook/stages.ts';
import { quoted, quotedPath } from '../../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { operatorError, orError } from '../../../primitives/errors/or-error.ts';
import { keptName } from '../../../primitives/keys/compact-record.ts';
import { locatorName, shownName } from '../../../primitives/keys/key-record.ts';
import { Names } from '../../../records/identity/names.ts';
import { hasCause, SKIP_REASONS } from '../../../records/plans/causes.ts';
import { type KeyRow, type Listing, listingJson } from '../../../records/plans/key-list.ts';
import { type MigrationPlan, promisedItems, type SavedStage } from '../../../records/plans/migration-plan.ts';
import { itemName, type Plan, type PlanItem, releaseItems } from '../../../records/plans/model.ts';
import { releaseField } from '../../../records/plans/release-field.ts';
import { onlyWritesRequests } from '../../../records/plans/rewriting.ts';
import { whyDecidedOtherwise } from '../../../workflows/step/later-edits.ts';
import { requireOwnFolder } from '../../project/former-folder.ts';
import { pinnedPlaybook } from '../../runs/bound-playbook.ts';
import { expectDigest } from '../../runs/ready-run.ts';
import { signaturesTask } from '../../status/command-tasks.ts';
import { hasCertificateFiles } from '../certificates/certificate-stage.ts';
import type { CheckedObject } from '../check/check-device.ts';
import { type OpenMigration, UNLISTED } from '../progress.ts';
import { coverOf, standingOf, whyUnsigned } from '../signatures/plan-signatures.ts';
import { requireKeepsKeys } from '../stages/playbook-changes.ts';
import { keysOfUsers, sharingStage } from '../stages/sharing.ts';
import type { Explained, Stage } from '../stages/stage.ts';
import type { SurveyedKey } from '../survey/survey.ts';
import type { MigrationOptions, Work } from '../work.ts';

/** A list with thousands of changed rows has one cause, which the first rows show. */
const MAX_CHANGES = 10;
/** Stands for the step, if no step of the run waits for the signatures of the migration alone. */
const WHOLE_PLAN = 'migration-plan';

/** Has the `locatorName` of each key. */
type KeyNames = Pick<ReadonlySet<string>, 'has'>;

export class SavedPlan {
  /** Its items are released during the survey and the check, which need the memory. */
  #plan: MigrationPlan;
  /** The names of all objects in the plan. The survey takes out those that have arrived. */
  readonly #open = new Set<string>();
  readonly #pins: Pin[] = [];
  readonly #path: string;
  /** The keys and rows that the plan does not have. */
  readonly appeared: Explained[] = [];

  private constructor(plan: MigrationPlan, path: string) {
    this.#plan = plan;
    this.#path = path;
  }

  /** Rejects if the file was altered, or if it does not fit the options. */
  static async open(
    path: string,
    options: MigrationOptions & { readonly expectDigest?: string | undefined },
  ): Promise<SavedPlan> {
    if (!existsSync(path)) await refuseWave(path, options);
    const plan = await readMigrationPlan(path).catch((error: unknown) => {
      if (orError(() => readMigration(path)) instanceof KeyferryError) throw error;
      throw new KeyferryError('usage', `${path} is the file of a migration, and no saved plan; nothing was done.`, {
        hint: `Name it with: keyferry migrate --migration ${quotedPath(path)}`,
      });
    });
    expectDigest(plan.head, options);
    const { wave } = plan.head;
    if (options.wave !== undefined && options.wave.toLowerCase() !== wave?.toLowerCase())
      throw new KeyferryError(
        'usage',
        `The plan is for ${wave === null ? 'all waves' : `the wave ${wave}`}; nothing was done.`,
        {
          hint: 'Leave out --wave, or make a plan for this wave.',
        },
      );
    restoreSalts(options.home, plansOf(plan));
    return new SavedPlan(plan, path);
  }

  get head(): MigrationPlan['head'] {
    return this.#plan.head;
  }

  /**
   * Returns today's list of keys and decisions. Rejects with `plan-outdated` if people have since changed anything
   * on which the plan rests.
   */
  async currentLists({ migration, options }: Work): Promise<Pick<OpenMigration, 'list' | 'decisions'>> {
    const list =
      migration.keys === undefined ? undefined : await readKeyList(migration.keys, { sheet: migration.sheet });
    const { head, stages } = this.#plan;
    const changes: string[] = [];
    const compare = (what: string, was: unknown, is: unknown): void => {
      if (was !== is) changes.push(`${migration.file}: ${what} was ${was ?? 'not set'}, and is ${is ?? 'not set'}`);
    };
    for (const name of ['migration', 'from', 'to', 'escrow'] as const) compare(name, head[name], migration[name]);
    compare('the quorum', head.quorum || undefined, migration.approval?.quorum);
    const inputs = inputsOf(migration);
    for (const name of new Set(stages.flatMap(({ plan }) => Object.keys(plan.head.inputs))))
      compare(`the input ${name}`, head.inputs[name], inputs[name]);
    if ((head.list === null) !== (migration.keys === undefined))
      changes.push(`${migration.file}: the list of keys was ${head.list === null ? 'added' : 'removed'}`);
    else if (list !== undefined) for (const change of this.#changedRows(list.rows)) changes.push(change);
    const decisions = readDecisions(migration, list, new Names());
    for (const stage of stages.filter(({ name }) => bringsObjects(name))) {
      const run = { plan: stage.plan.head, playbook: await pinnedPlaybook(stage.plan.head, options) };
      for (const item of promisedItems(stage)) {
        const change = whyDecidedOtherwise(run, item, decisions);
        if (change !== null) changes.push(`${itemName(item)}: ${change}`);
      }
    }
    for (const { name } of this.#plan.others) this.#open.add(name);
    for (const stage of stages) for (const name of keysOf(stage).keys()) this.#open.add(name);
    this.release();
    if (changes.length === 0) return { list: list && { ...list, wave: head.wave ?? undefined }, decisions };
    const more = changes.length > MAX_CHANGES ? [`and ${changes.length - MAX_CHANGES} more`] : [];
    const lines = [`The files of the migration no longer say what ${this.#path} says; no run was started.`];
    throw new KeyferryError('plan-outdated', [...lines, ...changes.slice(0, MAX_CHANGES), ...more].join('\n  '));
  }

  /** The place of a row does not matter, so that people can sort the list. */
  #changedRows(rows: readonly KeyRow[]): readonly string[] {
    const { head, rows: planned } = this.#plan;
    // Releases up to 0.5.0 have saved a class as the list spelled it.
    const idOf = (row: KeyRow): string => JSON.stringify([row.name, row.label, row.id, readClass(row.class ?? '')]);
    const nameOf = ({ name, label, id }: KeyRow): string => label ?? name ?? `id ${id}`;
    const today = new Map(rows.map((row) => [idOf(row), row]));
    const changes = planned.flatMap((was) => {
      const is = today.get(idOf(was));
      today.delete(idOf(was));
      if (is === undefined) return `${head.list} no longer has the row of ${nameOf(was)}`;
      const [before, now] = [cellsOf(was), cellsOf(is)];
      const cells = Object.keys({ ...before, ...now }).filter((name) => !isDeepStrictEqual(before[name], now[name]));
      const told = cells.map((name) => `${name} was ${before[name] ?? 'empty'}, and is ${now[name] ?? 'empty'}`);
      return told.length === 0 ? [] : `${is.place} (${nameOf(is)}): ${told.join('; ')}`;
    });
    for (const row of today.values())
      if (isInWave(row, head.wave ?? undefined))
        this.appeared.push({ label: nameOf(row), reason: 'its row is new since the plan was made' });
    return changes;
  }

  surveyed(keys: readonly SurveyedKey[]): void {
    const named = new Set(this.appeared.map(({ label }) => label));
    // A version that was added while its run was interrupted has moved with its key.
    const untouched = keys.filter(({ record, route }) => record.versionOf === undefined || route !== 'nothing');
    for (const { record } of untouched)
      if (!this.#open.has(locatorName(record.locator)) && !named.has(record.label || `id ${record.id}`))
        this.appeared.push({ label: record.label || shownName(record), reason: SKIP_REASONS.appeared });
    for (const { record, route } of keys) if (route === 'nothing') this.#open.delete(locatorName(record.locator));
    // Two keys can have one name.
    for (const { record, route } of keys) if (route !== 'nothing') this.#open.add(keptName(record.locator));
  }

  /**
   * Frees the memory of the items, rows and other objects. The stages of sharing stay readable, because they run after
   * the check. They have no items. The pin of a cut-over stays too, because its last plan may follow the check.
   */
  release(): void {
    for (const pin of this.#pins.splice(0)) pin.release();
    for (const { plan, oldKeys } of this.#plan.stages) if (oldKeys === undefined) releaseItems(plan);
    this.#releaseRowsAndOthers();
  }

  #releaseRowsAndOthers(): void {
    releaseField(this.#plan, 'rows');
    releaseField(this.#plan, 'others');
  }

  /** Call this with today's plan of each stage. It adds the files that the saved plan lacks to `appeared`. */
  planned({ items }: Plan): void {
    const named = new Set(this.appeared.map(({ label }) => label));
    for (const { label, reason, source } of items.filter((item) => hasCause(item, 'appeared')))
      if (source.kind === 'file' && !named.has(label)) this.appeared.push({ label, reason });
  }

  /**
   * Reads the file again, and returns its stages. Leaves out sharing, a move whose keys have all arrived, and
   * certificates of which none has arrived.
   */
  async stages(work: Work, needingStage: KeyNames): Promise<readonly Stage[]> {
    const again = await readMigrationPlan(this.#path);
    expectDigest(again.head, { expectDigest: this.head.digest });
    restoreSalts(work.options.home, plansOf(again));
    this.#plan = again;
    this.#releaseRowsAndOthers();
    const stages: Stage[] = [];
    for (const saved of this.#plan.stages) {
      const hasMoved = saved.name === 'move' && ![...keysOf(saved).keys()].some((name) => this.#open.has(name));
      const onlyAwaits = saved.awaitedKeys !== undefined && promisedItems(saved).length === 0;
      if (hasMoved || (onlyAwaits && !hasCertificateFiles(work))) releaseItems(saved.plan);
      else if (saved.oldKeys === undefined) stages.push(await this.#stage(work, saved, needingStage));
    }
    this.#open.clear();
    return stages;
  }

  /** Shares only the new keys of those old keys that the plan names for each user. */
  async sharingStages(work: Work, objects: readonly CheckedObject[]): Promise<readonly Stage[]> {
    const stages: Stage[] = [];
    for (const saved of this.#plan.stages) {
      const [oldKeys, user = ''] = [new Set(saved.oldKeys), saved.input?.user];
      const own = objects.filter((object) => 'key' in object && oldKeys.has(locatorName(object.key.locator)));
      const keys = keysOfUsers(own).get(user);
      if (keys === undefined) continue;
      stages.push({ ...(await this.#stage(work, saved)), keyList: (await sharingStage(work, user, keys)).keyList });
    }
    return stages;
  }

  /** Leaves out the keys that have got their copy or successor since the plan was made. */
  #dueItems(saved: SavedStage, needingStage: KeyNames | undefined): readonly PlanItem[] {
    const isSurveyed = ['move', 'replace', 'replace-pairs'].includes(saved.name) && !onlyWritesRequests(saved);
    return promisedItems(saved).filter(
      ({ source }) => !isSurveyed || source.kind !== 'key' || needingStage?.has(locatorName(source.record.locator)),
    );
  }

  async #stage({ options, migration }: Work, saved: SavedStage, needingStage?: KeyNames): Promise<Stage> {
    const { plan, waiting, oldKeys, awaitedKeys, keysOfFiles, approvedStep = WHOLE_PLAN, ...fields } = saved;
    const { head, stages } = this.#plan;
    const playbook = await pinnedPlaybook(plan.head, options);
    requireKeepsKeys(playbook);
    const due = this.#dueItems(saved, needingStage);
    requireOwnFolder({ head: plan.head, items: due }, playbook, { options, migration });
    const strict = pinOf(saved, playbook.each);
    const pin = oldKeys === undefined ? strict : { ...strict, objection: () => null };
    if (saved.name !== 'cut-over') this.#pins.push(pin);
    const place = { digest: head.digest, stage: stages.indexOf(saved) };
    return {
      ...fields,
      // A stage without work must not create its folder in the former place of the project.
      ...(due.length === 0 && fields.input?.folder && { input: { ...fields.input, folder: migration.requests } }),
      approvedStep,
      playbook,
      // A wave takes only the files of its keys.
      keyList:
        playbook.over?.kind === 'keys'
          ? { found: keysOf(saved) }
          : keysOfFiles && { found: new Map(keysOfFiles.map((name) => [name, {}])) },
      pinned: {
        pin,
        isWaiting: waiting.length > 0,
        awaitedKeys: awaitedKeys && new Set(awaitedKeys),
        permission: async () => {
          if (head.quorum === 0) return place;
          const standing = await standingOf({ head }, options);
          const request = coverOf(standing, place.stage, awaitedKeys !== undefined);
          if (request === undefined) return signaturesTask(whyUnsigned(standing, head.quorum));
          const { quorum, nonce, expiresAt, about, signatures } = request;
          return { ...place, approval: { step: approvedStep, quorum, nonce, expiresAt, about, signatures } };
        },
      },
    };
  }
}

/** Rejects if the name that stands for a plan file is that of a wave. */
async function refuseWave(name: string, options: MigrationOptions): Promise<void> {
  const migration = orError(() => readMigration(options.migration));
  if (migration instanceof KeyferryError || migration.keys === undefined) return;
  const list = await readKeyList(migration.keys, { sheet: migration.sheet }).catch(operatorError);
  if (list instanceof KeyferryError || !list.rows.some((row) => isInWave(row, name))) return;
  throw new KeyferryError('file-unreadable', `There is no plan ${name}, but ${list.file} has a wave with that name.`, {
    hint: `Choose the wave with: keyferry migrate --wave ${quoted(name)}`,
  });
}

function listingOf(source: Listing): Listing {
  const { newName, wave, columns } = source;
  return (newName ?? wave ?? columns) === undefined ? UNLISTED : listingJson(source);
}

const keysOf = ({ plan }: SavedStage): Map<string, Listing> =>
  new Map(
    plan.items.flatMap(({ source }) =>
      source.kind === 'key' ? [[keptName(source.record.locator), listingOf(source)] as const] : [],
    ),
  );

/** Decisions are left out, because only those count that change what a stage does. */
const cellsOf = ({ newName, wave, columns }: KeyRow): Readonly<Record<string, string | undefined>> => ({
  ...Object.fromEntries(
    Object.entries(columns ?? {})
      .filter(([title]) => decisionFieldOf(title) === undefined)
      .map(([title, cell]) => [title.toLowerCase(), cell]),
  ),
  'the new label': newName?.label,
  'the new id': newName?.id,
  'the wave': wave,
});
