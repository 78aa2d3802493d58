/**
 * Knows what the other computers of a database have found. An objection of one computer stands until a later check has
 * examined the same object with newer evidence, and the same files if the finding can be about files.
 */

import { basename } from 'node:path';
import { ASK_AGAIN } from '../../device/receipts.ts';
import { quantity, time } from '../../primitives/encoding/quantities.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { ledgerKindOf, SHARED_ANSWERS } from '../../primitives/storage/state-records.ts';
import type { RecordVersion } from '../journal/shared-work.ts';
import { byRank } from '../order/moment.ts';
import { ExaminedFiles } from './examined-files.ts';
import { type Finding, isCleared } from './findings.ts';
import type { Ledger, SharedRecords } from './ledger.ts';
import {
  type CheckedObject,
  type CheckResult,
  type ListedObject,
  notesOf,
  type RecordHead,
  readRecord,
  recordPaths,
  type StoredRecord,
} from './records.ts';
import {
  faultSeenAt,
  isFolder,
  nameOfKey,
  nameOfObject,
  objectionsOf,
  type Review,
  readSharedCheck,
  reviewsOf,
  type SharedCheck,
  type StandingObjection,
} from './shared-checks.ts';
import { copyPath, isInheritedCheck, readIndex, type SharedIndex, sharedFolder } from './shared-folder.ts';

/** These findings can be about listed files without naming one, or come before the gate has looked at the files. */
const ABOUT_FILES: readonly Finding[] = ['open-data', 'unread-data', 'unknown-needs', 'no-escrow', 'service-need'];

const mayBeAboutFiles = ({ finding, file }: Pick<CheckResult, 'finding' | 'file'>): boolean =>
  file !== undefined || ABOUT_FILES.includes(finding);

const isCheck = (name: string): boolean => ledgerKindOf(name) === 'check';

type Exchange = (options: { readonly waits: boolean }) => Promise<void>;

export class OtherComputers implements SharedRecords {
  /** Set if the findings of the other computers are not known, or not up to date. */
  problem: KeyferryError | undefined;
  readonly #home: string;
  readonly #exchange: Exchange;
  #index: SharedIndex = { versions: [], own: {} };
  #checks: readonly SharedCheck[] = [];
  /** Maps the name of each object to the standing objections of other computers. */
  #objections: ReadonlyMap<string, readonly StandingObjection[]> = new Map();
  /** Only during a check. */
  #checking: { readonly files: () => ExaminedFiles; readonly dismissed: string | undefined } | undefined;

  private constructor(home: string, exchange: Exchange) {
    this.#home = home;
    this.#exchange = exchange;
  }

  /** Without the database, this reads the copies in the state directory, and sets `problem`. */
  static async open(home: string, exchange: Exchange): Promise<OtherComputers> {
    const others = new OtherComputers(home, exchange);
    const note = (error: unknown): void => {
      others.problem ??= operatorError(error);
    };
    await exchange({ waits: false }).catch(note);
    await others.#read().catch(note);
    return others;
  }

  /** Rejects if the database stays away. */
  async refresh(): Promise<void> {
    await this.#exchange({ waits: true });
    await this.#read();
    this.problem = undefined;
  }

  /** Rejects unless the database has all records of this computer. */
  publish(): Promise<void> {
    return this.#exchange({ waits: false });
  }

  async #read(): Promise<void> {
    this.#index = await readIndex(this.#home);
    const versions = this.#index.versions.filter(({ name, isReplaced }) => isCheck(name) && !isReplaced);
    const known = this.#checks.map(({ version }) => version.digest);
    if (versions.map(({ digest }) => digest).join() === known.join()) return;

    const checks: SharedCheck[] = [];
    for (const version of versions) checks.push(await readSharedCheck(this.#home, version));
    const objections: StandingObjection[][] = [];
    for (const check of checks) if (!this.#isOwn(check)) objections.push(await objectionsOf(check, checks));
    this.#checks = checks;
    this.#objections = groupBy(objections.flat(), ({ object }) => object);
  }

  #isOwn({ version }: SharedCheck): boolean {
    return this.#index.own[version.name]?.digest === version.digest && !isInheritedCheck(this.#home, version);
  }

  /** Returns the records that one computer would have if it had done all the work, in the order for the ledger. */
  async records(onError: (error: unknown) => undefined): Promise<readonly StoredRecord[]> {
    const { versions, own } = this.#index;
    const current = versions.filter(({ name, isReplaced }) => !isReplaced && !isCheck(name));
    const copies = new Set(current.map((version) => copyPath(this.#home, version)));
    const paths = [
      ...(await recordPaths(sharedFolder(this.#home))).filter((path) => copies.has(path)),
      // A damaged file has no copy, and must still be reported.
      ...(await recordPaths(this.#home)).filter((path) => own[basename(path)] === undefined),
    ];
    const read: StoredRecord[] = [];
    for (const path of paths) read.push(...[(await readRecord(path).catch(onError)) ?? []].flat());
    const isOutdated = ({ head: own }: StoredRecord): boolean =>
      own.kind === 'inventory' &&
      read.some(
        ({ head }) => head.kind === own.kind && head.device.serial === own.device.serial && byRank(head, own) > 0,
      );
    const records = read.filter((record) => !isOutdated(record));

    const newest = this.#checks.filter((check) => reviewsOf(check, this.#checks).length === 0);
    const objecting: StoredRecord[] = [];
    for (const check of newest) {
      // If two checks ran without knowing each other, the ledger reads the objecting one last, so that it counts.
      const hasRival = newest.some((other) => other !== check && other.version.name === check.version.name);
      (hasRival && (await hasOpenObject(check).catch(onError)) ? objecting : records).push(this.#withOrigin(check));
    }
    return [records, objecting].flatMap((part) => part.sort((a, b) => byRank(a.head, b.head)));
  }

  #withOrigin(check: SharedCheck): StoredRecord {
    if (this.#isOwn(check)) return check;
    const origin = `The computer ${check.computer} has made the check of ${check.head.device.name}.`;
    return { lines: check.lines, head: { ...check.head, notes: [origin, ...notesOf(check.head)] } };
  }

  /**
   * Returns the objections against a key, each with its way on. A check ends those that it can examine itself. `seenAt`
   * is set if the key's copy was seen earlier, as a receipt says, and not by this check.
   */
  async against(key: Locator, seenAt?: number): Promise<readonly Pick<CheckResult, 'finding' | 'reason'>[]> {
    const standing: Pick<CheckResult, 'finding' | 'reason'>[] = [];
    for (const objection of this.#objections.get(nameOfKey(key)) ?? []) {
      const way = await this.#whyStanding(objection, seenAt);
      if (way !== null) standing.push({ finding: objection.finding, reason: reasonOf(objection, way) });
    }
    return standing;
  }

  async #whyStanding(objection: StandingObjection, seenAt: number | undefined): Promise<string | null> {
    if (this.#checking === undefined) return 'fix that, and check again';
    const { check, file, finding } = objection;
    if (check.computer === this.#checking.dismissed) return null;
    if (seenAt !== undefined && seenAt <= faultSeenAt(finding, check.head, this.#sharesAnswers(check)))
      return `the receipt here is not newer than that check, so ${ASK_AGAIN}, or check again on that computer`;
    if (!mayBeAboutFiles(objection)) return null;
    const missed = await this.#checking.files().missed(check.files, file);
    return missed === undefined ? null : `this check has not examined ${missed}, so check again on that computer`;
  }

  #sharesAnswers({ version: { host, home } }: SharedCheck): boolean {
    const isOfComputer = (each: RecordVersion): boolean => each.host === host && each.home === home;
    return this.#index.versions.some((each) => each.name === SHARED_ANSWERS && !each.isReplaced && isOfComputer(each));
  }

  /** `dismissed` is a computer whose objections people set aside. Throws `problem`, or `usage` for an unknown name. */
  beginCheck(ledger: Ledger, serial: string, dismissed: string | undefined): void {
    if (this.problem !== undefined) throw this.problem;
    const names = this.#checksOf(ledger, serial).flatMap((check) => (this.#isOwn(check) ? [] : check.computer));
    if (dismissed !== undefined && !names.includes(dismissed))
      throw new KeyferryError('usage', `No other computer ${dismissed} has checked this device; nothing was done.`, {
        hint: names.length === 0 ? 'Leave out --without-computer.' : `Choose among: ${[...new Set(names)].join(', ')}`,
      });
    // Before the first run, the ledger learns only during the check which migrations belong to the device.
    let examined: ExaminedFiles | undefined;
    const files = (): ExaminedFiles => {
      examined ??= new ExaminedFiles(ledger, this.#home, serial);
      return examined;
    };
    this.#checking = { files, dismissed };
  }

  /** Includes the checks from before a restore on other hardware. */
  #checksOf({ names }: Ledger, serial: string): readonly SharedCheck[] {
    return this.#checks.filter(({ head }) => names.serialsOf(serial).includes(head.device.serial));
  }

  /** Adds the review to the result of a check, and the objects that only another computer has seen and still needs. */
  async endCheck(ledger: Ledger, head: RecordHead, objects: readonly CheckedObject[]) {
    const { serial } = head.device;
    const checks = this.#checksOf(ledger, serial);
    const seen = resultsByName(ledger, serial, this.#objections.size === 0 ? [] : objects);
    // The gate has compared the time of a receipt only if it has cleared the key. Any other receipt may be an old one.
    const hasFolder = head.others.some(isFolder);
    const seenAtOf = (result: CheckResult): number | undefined => (hasFolder && !isCleared(result) ? 0 : undefined);
    const objectionsByCheck = groupBy([...this.#objections.values()].flat(), ({ check }) => check);
    const dismissals = new Set(checks.flatMap(({ review }) => review?.dismissals ?? []));
    const standing: Record<string, readonly number[]> = {};
    const added = new Map<string, CheckedObject>();
    for (const check of checks) {
      const objections = objectionsByCheck.get(check) ?? [];
      const isDismissed = check.computer === this.#checking?.dismissed;
      if (isDismissed && objections.length > 0) dismissals.add(dismissalOf(check, objections.length, head.at));
      const valid = isDismissed ? [] : objections;
      const missing = valid.filter(({ object }) => !seen.has(object));
      const unseen = await unseenObjects(ledger, check, missing);
      for (const object of unseen.values()) added.set(nameOfObject(serial, object), object);
      const lines = [...unseen.keys()];
      for (const objection of valid) {
        const result = seen.get(objection.object);
        if (result !== undefined && (await this.#whyStanding(objection, seenAtOf(result))) !== null)
          lines.push(objection.line);
      }
      standing[check.version.digest] = lines;
    }

    const aboutFiles = objects.filter(({ result }) => !isCleared(result) && mayBeAboutFiles(result));
    const named = new Set(aboutFiles.flatMap(({ result }) => result.file ?? []));
    const files = aboutFiles.length === 0 ? undefined : await this.#checking?.files().describe(named);
    const review: Review = { standing, files, dismissals: [...dismissals] };
    this.#checking = undefined;
    return {
      head: { ...head, total: head.total + added.size, notes: [...notesOf(head), ...dismissals], review },
      objects: [...objects, ...added.values()],
    };
  }
}

/** An objection has the name that its object had then, so each result is also found under the former names. */
function resultsByName(
  { names }: Ledger,
  serial: string,
  objects: readonly CheckedObject[],
): ReadonlyMap<string, CheckResult> {
  const former = objects.flatMap((object) => {
    const earlier =
      'key' in object
        ? [...names.underFormerSerials(object.key.locator), ...names.formerNames(object.key.locator)].map(nameOfKey)
        : names.serialsOf(serial).map((each) => nameOfObject(each, object));
    return earlier.map((name) => [name, object.result] as const);
  });
  return new Map([...former, ...objects.map((object) => [nameOfObject(serial, object), object.result] as const)]);
}

async function hasOpenObject({ lines }: StoredRecord): Promise<boolean> {
  for await (const { result } of lines()) if (result !== undefined && !isCleared(result)) return true;
  return false;
}

function reasonOf({ check: { computer, head }, reason }: StandingObjection, way: string): string {
  const ifGone = `if that computer is gone, add this to the check: --without-computer ${quoted(computer)}`;
  return `the check of ${time(head.at)} on ${computer} objects (${reason}); ${way}; ${ifGone}`;
}

const dismissalOf = ({ computer }: SharedCheck, count: number, at: number): string =>
  `The check of ${time(at)} has set aside ${quantity(count, 'objection')} of ${computer}, because that computer was stated to be gone.`;

/** Another login can see other objects. Maps the numbers of their lines to those that may still exist. */
async function unseenObjects(
  ledger: Ledger,
  check: SharedCheck,
  objections: readonly StandingObjection[],
): Promise<ReadonlyMap<number, CheckedObject>> {
  const byLine = new Map(objections.map((objection) => [objection.line, objection]));
  const objects = new Map<number, CheckedObject>();
  let line = -1;
  for await (const object of byLine.size === 0 ? [] : check.lines()) {
    line += 1;
    const objection = byLine.get(line);
    if (objection === undefined || !mayExist(object, ledger)) continue;
    const reason = reasonOf(objection, 'this login does not see it, so check again on that computer');
    // The fingerprint has the salt of the other check.
    const key = 'key' in object && { key: { ...object.key, locator: { ...object.key.locator, fingerprint: null } } };
    objects.set(line, { ...object, ...key, result: { finding: 'objected', reason } });
  }
  return objects;
}

/** Some lines only stand for objects that the other login could not list. This check has listed those. */
function mayExist(object: ListedObject, ledger: Ledger): boolean {
  if ('other' in object) return object.other.kind !== 'hidden' && object.other.unlisted === undefined;
  return ledger.find(object.key)?.destroyed === undefined && !ledger.isTemporary(object.key.locator);
}
