/** Turns the plan file of a migration into stages that may only do what the file has promised. */

import { existsSync } from 'node:fs';
import { restoreSalts } from '../../../plan/saved/kept-salts.ts';
import { plansOf, readMigrationPlan } from '../../../plan/saved/migration-plan-file.ts';
import type { Pin } from '../../../plan/saved/pin.ts';
import { pinOf } from '../../../plan/saved/pinned-items.ts';
import { storedListing } from '../../../plan/saved/plan-again.ts';
import { readDecisions } from '../../../plan/selection/listed-keys.ts';
import { isInWave, readKeyList } from '../../../plan/selection/read-key-list.ts';
import { readClass } from '../../../plan/selection/vendor-spellings.ts';
import { inputsOf, readMigration } from '../../../playbook/migration-file.ts';
import { quoted, quotedPath } from '../../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { operatorError, orError } from '../../../primitives/errors/or-error.ts';
import { keptName } from '../../../primitives/keys/compact-record.ts';
import { locatorName, shownName } from '../../../primitives/keys/key-record.ts';
import { Names } from '../../../records/identity/names.ts';
import type { Choices } from '../../../records/ledger/current-migration.ts';
import { hasCause, SKIP_REASONS } from '../../../records/plans/causes.ts';
import type { KeyRow, Listing } from '../../../records/plans/key-list.ts';
import {
  type MigrationPlan,
  mayExpose,
  promisedItems,
  type SavedStage,
} from '../../../records/plans/migration-plan.ts';
import { type Plan, type PlanItem, releaseItems } from '../../../records/plans/model.ts';
import { releaseField } from '../../../records/plans/release-field.ts';
import { onlyWritesRequests } from '../../../records/plans/rewriting.ts';
import { requireOwnFolder } from '../../project/former-folder.ts';
import { currentOf } from '../../project/read-migration.ts';
import { pinnedPlaybook } from '../../runs/bound-playbook.ts';
import { listingToday, whyNotChosen } from '../../runs/edited-migration.ts';
import { expectDigest } from '../../runs/ready-run.ts';
import { signaturesTask } from '../../status/command-tasks.ts';
import { hasCertificateFiles } from '../certificates/certificate-stage.ts';
import type { CheckedObject } from '../check/check-device.ts';
import type { OpenMigration } from '../progress.ts';
import { coverOf, standingOf, whyUnsigned } from '../signatures/plan-signatures.ts';
import { requireKeepsKeys } from '../stages/playbook-changes.ts';
import { keysOfUsers, sharingStage } from '../stages/sharing.ts';
import type { Explained, Stage } from '../stages/stage.ts';
import type { SurveyedKey } from '../survey/survey.ts';
import type { MigrationOptions, Work } from '../work.ts';

/** Stands for the step, if no step of the run waits for the signatures of the migration alone. */
const WHOLE_PLAN = 'migration-plan';

/** Has the `locatorName` of each key. */
type KeyNames = Pick<ReadonlySet<string>, 'has'>;

/** What the survey and the files of the migration say now. */
interface Today {
  readonly needingStage: KeyNames;
  readonly choices: Choices;
}

export class SavedPlan {
  /** Its items are released during the survey and the check, which need the memory. */
  #plan: MigrationPlan;
  /** The names of all objects in the plan. The survey takes out those that have arrived. */
  readonly #open = new Set<string>();
  readonly #pins: Pin[] = [];
  readonly #path: string;
  /** A row can name its key by a former name. */
  #names = new Names();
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
   * Returns today's list of keys and decisions. Rejects with `plan-outdated` if people have since changed something
   * on which all items of the plan rest.
   */
  async currentLists({ migration }: Work): Promise<Pick<OpenMigration, 'list' | 'decisions'>> {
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
    else if (list !== undefined) this.#noteNewRows(list.rows);
    const decisions = readDecisions(migration, list, new Names());
    for (const { name } of this.#plan.others) this.#open.add(name);
    for (const stage of stages) for (const name of keysOf(stage).keys()) this.#open.add(name);
    this.release();
    if (changes.length === 0) return { list: list && { ...list, wave: head.wave ?? undefined }, decisions };
    const message = `The files of the migration no longer say what ${this.#path} says; no run was started.`;
    throw new KeyferryError('plan-outdated', [message, ...changes].join('\n  '));
  }

  #noteNewRows(rows: readonly KeyRow[]): void {
    const { head, rows: planned } = this.#plan;
    // Releases up to 0.5.0 have saved a class as the list spelled it.
    const idOf = (row: KeyRow): string => JSON.stringify([row.name, row.label, row.id, readClass(row.class ?? '')]);
    const known = new Set(planned.map(idOf));
    for (const row of rows.filter((each) => !known.has(idOf(each)) && isInWave(each, head.wave ?? undefined)))
      this.appeared.push({
        label: row.label ?? row.name ?? `id ${row.id}`,
        reason: 'its row is new since the plan was made',
      });
  }

  surveyed(keys: readonly SurveyedKey[], _listed: unknown, names: Names): void {
    this.#names = names;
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
    const { choices } = await currentOf(work.migration, work.options, this.#names);
    const stages: Stage[] = [];
    for (const saved of this.#plan.stages) {
      const hasMoved = saved.name === 'move' && ![...keysOf(saved).keys()].some((name) => this.#open.has(name));
      const onlyAwaits = saved.awaitedKeys !== undefined && promisedItems(saved).length === 0;
      if (hasMoved || (onlyAwaits && !hasCertificateFiles(work))) releaseItems(saved.plan);
      else if (saved.oldKeys === undefined) stages.push(await this.#stage(work, saved, { needingStage, choices }));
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

  async #stage({ options, migration }: Work, saved: SavedStage, today?: Today): Promise<Stage> {
    const { plan, waiting, oldKeys, awaitedKeys, keysOfFiles, approvedStep = WHOLE_PLAN, ...fields } = saved;
    const { head, stages } = this.#plan;
    const playbook = await pinnedPlaybook(plan.head, options);
    requireKeepsKeys(playbook);
    const due = this.#dueItems(saved, today?.needingStage);
    requireOwnFolder({ head: plan.head, items: due }, playbook, { options, migration });
    const [stage, promised] = [{ plan: plan.head, playbook }, promisedItems(saved)];
    const withdrawn = new Map<string, string>();
    for (const item of promised) {
      const reason = today && whyNotChosen(stage, item, today.choices);
      if (reason) withdrawn.set(item.key, reason);
    }
    const listingOf = (item: PlanItem): Listing =>
      today === undefined || withdrawn.has(item.key) ? storedListing(item) : listingToday(stage, item, today.choices);
    const strict = pinOf({ plan, promised, withdrawn, mayExpose: mayExpose(saved) }, playbook);
    const pin = oldKeys === undefined ? strict : { ...strict, objection: () => null };
    if (saved.name !== 'cut-over') this.#pins.push(pin);
    const own = Object.entries(inputsOf(migration)).filter(([name]) => Object.hasOwn(plan.head.inputs, name));
    const place = { digest: head.digest, stage: stages.indexOf(saved), fileInputs: Object.fromEntries(own) };
    return {
      ...fields,
      // A stage without work must not create its folder in the former place of the project.
      ...(due.length === 0 && fields.input?.folder && { input: { ...fields.input, folder: migration.requests } }),
      approvedStep,
      playbook,
      // A wave takes only the files of its keys.
      keyList:
        playbook.over?.kind === 'keys'
          ? { found: keysOf(saved, listingOf) }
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

const keysOf = ({ plan }: SavedStage, listingOf = storedListing): Map<string, Listing> =>
  new Map(
    plan.items.flatMap((item) =>
      item.source.kind === 'key' ? [[keptName(item.source.record.locator), listingOf(item)] as const] : [],
    ),
  );
