/**
 * Tests the backup of a YubiHSM and its restore onto another one, with lost replies, a full log, a closed session and a
 * file that was cut off. In every case, each object is once in the backup and once on the other device, and all
 * failures are reported.
 */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ORIGIN, objectTypeName } from '../../src/adapters/yubihsm/wire/objects.ts';
import { decodeWrappedObject, openCcm } from '../../src/adapters/yubihsm/wire/wrapped-object.ts';
import type { KeyDevice } from '../../src/device/adapter.ts';
import { Secret } from '../../src/primitives/keys/secret.ts';
import type { StoredObject } from '../../src/simulators/yubihsm/device-state.ts';
import type { RunResult } from '../../src/workflows/engine.ts';
import { type OpenedDevices, openedDevices } from '../support/engine/engine-fixture.ts';
import { journalOf, planOf, type RunOptions, resume, runPlan } from '../support/engine/engine-harness.ts';
import { everyNth, sized } from '../support/runner/sizes.ts';
import {
  newYubiFixture,
  objectsOn,
  openYubiHsm,
  type YubiFixture,
  type YubiRole,
  yubiPlaybook,
} from '../support/yubihsm/yubihsm-route-fixture.ts';

const WRAP_KEY = '6b65796665727279'.repeat(4);

const ROUTES = {
  backup: { role: 'token', playbook: yubiPlaybook('yubihsm-backup') },
  restore: { role: 'spare', playbook: yubiPlaybook('yubihsm-restore') },
} as const;
type BackupRoute = keyof typeof ROUTES;

type Options = Pick<RunOptions, 'tuning'> & {
  /** Settings of the device during the run. The plan is made without them. */
  readonly values?: Readonly<Record<string, unknown>>;
  /** null: the wrap key is not given. */
  readonly wrapKey?: string | null;
};

class BackupJob {
  readonly fixture: YubiFixture;
  readonly #link: string;

  constructor(fixture: YubiFixture, link: string) {
    this.fixture = fixture;
    this.#link = link;
  }

  async run(route: BackupRoute, { values, wrapKey, ...options }: Options = {}): Promise<RunResult> {
    const { role, playbook } = ROUTES[route];
    this.#pointAt(this.fixture);
    const inputs = this.#inputs(route);
    const planners = await openAlone(this.fixture, role);
    const plan = await planOf(planners, playbook, inputs);
    await planners.close();
    const opened = await openAlone(this.fixture, role, values);
    try {
      return await runPlan(this.fixture, plan, { ...options, playbook, opened, inputs, ...secretOf(wrapKey) });
    } finally {
      await opened.close();
    }
  }

  /** Resumes the run in this fixture, which is the fixture of this job or a copy of it. */
  async resume(
    route: BackupRoute,
    fixture: YubiFixture,
    run: string,
    { values, wrapKey, ...options }: Options & { readonly mode?: 'cancel' } = {},
  ): Promise<RunResult> {
    this.#pointAt(fixture);
    const opened = await openAlone(fixture, ROUTES[route].role, values);
    try {
      return await resume(fixture, run, { ...options, opened, inputs: this.#inputs(route), ...secretOf(wrapKey) });
    } finally {
      await opened.close();
    }
  }

  #inputs(route: BackupRoute): Readonly<Record<string, string>> {
    const folder = join(this.#link, 'backup');
    return route === 'backup' ? { folder } : { files: `${folder}/*.wrapped`, allow_lost: '' };
  }

  #pointAt(fixture: YubiFixture): void {
    rmSync(this.#link, { force: true });
    symlinkSync(fixture.dir, this.#link);
  }
}

const secretOf = (wrapKey: string | null = WRAP_KEY): { secretInputs: Record<string, Secret> } => ({
  secretInputs: wrapKey === null ? {} : { wrap_key: new Secret(wrapKey) },
});

async function openAlone(
  fixture: YubiFixture,
  role: YubiRole,
  values: Readonly<Record<string, unknown>> = {},
): Promise<OpenedDevices> {
  return openedDevices(new Map([[role, await openYubiHsm(fixture, role, values)]]));
}

/**
 * Creates an empty backup folder, a token with the objects from `prepare`, and an empty spare. Call it only inside a
 * test.
 */
async function newBackupJob(prepare: (token: KeyDevice) => Promise<void>): Promise<BackupJob> {
  const fixture = await newYubiFixture(prepare);
  mkdirSync(join(fixture.dir, 'backup'));
  const spare = await openYubiHsm(fixture, 'spare', { serial: 7_654_321 });
  await spare.device.close();
  const folder = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'keyferry-link-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return new BackupJob(fixture, join(folder, 'here'));
}

/** All files in the backup folder, including hidden ones. */
const filesIn = ({ dir }: YubiFixture): readonly string[] => readdirSync(join(dir, 'backup')).sort();

/** For example `symmetric-key-0x0010`. */
const nameOf = ({ type, id }: Pick<StoredObject, 'type' | 'id'>): string =>
  `${objectTypeName(type)}-0x${id.toString(16).padStart(4, '0')}`;

/** How an object looks after it was imported under wrap, on a device that never had an object with this type and id. */
const arrived = (object: StoredObject): StoredObject => ({
  ...object,
  origin: object.origin | ORIGIN.importedWrapped,
  sequence: 0,
});

/** One object of each exportable kind, most of them with the same id, and one non-exportable object. */
const MADE: readonly { readonly action: string; readonly args: Readonly<Record<string, unknown>> }[] = [
  {
    action: 'put-opaque',
    args: { data: Uint8Array.of(1, 2, 3, 4), algorithm: 'opaque-data', id: '0010', label: 'note', extractable: true },
  },
  { action: 'generate-key', args: { type: 'aes', bits: 256, id: '0010', label: 'aes', extractable: true } },
  { action: 'generate-key', args: { type: 'generic-secret', bits: 512, id: '0010', label: 'mac', extractable: true } },
  {
    action: 'generate-key',
    args: { type: 'aes', bits: 128, id: '0010', label: 'transit', purpose: 'wrapping', extractable: true },
  },
  {
    action: 'generate-ec-key-pair',
    args: { purpose: 'signing', id: '0010', label: 'ec', curve: 'P-256', extractable: true, domains: '2,5' },
  },
  { action: 'generate-key', args: { type: 'ed25519', id: '0011', label: 'ed25519', extractable: true } },
  { action: 'generate-key', args: { type: 'aes', bits: 256, id: '0012', label: 'stays' } },
];

async function makeObjects(token: KeyDevice): Promise<void> {
  for (const call of MADE) expect((await token.perform(call)).violations).toEqual([]);
}

/** The factory authentication key is exportable too. */
const FACTORY_KEY = 'authentication-key-0x0001';
const LEAVING = MADE.length - 1;

type Objects = readonly StoredObject[];

const leaving = (objects: Objects): Objects => objects.filter(({ label }) => Buffer.from(label).toString() !== 'stays');

/** The backup must have one complete file for each exportable object, and no other files. */
async function expectBackedUp(fixture: YubiFixture, before: Objects): Promise<void> {
  expect(await objectsOn(fixture, 'token')).toEqual(before);
  const expected = leaving(before);
  expect(filesIn(fixture)).toEqual([...expected.map(nameOf), FACTORY_KEY].map((name) => `${name}.wrapped`).sort());
  for (const object of expected) {
    const blob = readFileSync(join(fixture.dir, 'backup', `${nameOf(object)}.wrapped`));
    const opened = openCcm(Buffer.from(WRAP_KEY, 'hex'), blob);
    if (opened === null) throw new Error(`the file of ${nameOf(object)} does not open`);
    const { type, id, label, capabilities, body } = decodeWrappedObject(opened);
    expect({ type, id, label, capabilities }).toEqual({
      type: object.type,
      id: object.id,
      label: object.label,
      capabilities: object.capabilities,
    });
    expect(Buffer.from(body).includes(Buffer.from(object.material))).toBe(true);
  }
}

async function expectRestored(fixture: YubiFixture, before: Objects): Promise<void> {
  const byName = (objects: Objects): Objects => [...objects].sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  expect(byName(await objectsOn(fixture, 'spare'))).toEqual(byName(leaving(before).map(arrived)));
}

interface Way {
  readonly route: BackupRoute;
  readonly counts: Readonly<Record<string, number>>;
  readonly exitCode: number;
  readonly expectDone: (fixture: YubiFixture, before: Objects) => Promise<void>;
}

/** The spare keeps its own factory key, so a restore skips that file. */
const WAYS: readonly [Way, Way] = [
  {
    route: 'backup',
    counts: { total: LEAVING + 2, migrated: LEAVING + 1, skipped: 1, failed: 0, pending: 0, needsAttention: 0 },
    exitCode: 1,
    expectDone: expectBackedUp,
  },
  {
    route: 'restore',
    counts: { total: LEAVING + 1, migrated: LEAVING, skipped: 1, failed: 0, pending: 0, needsAttention: 0 },
    exitCode: 0,
    expectDone: expectRestored,
  },
];

async function expectDone(way: Way, fixture: YubiFixture, before: Objects, result: RunResult): Promise<void> {
  const { counts, exitCode } = way;
  expect(result).toMatchObject({ state: 'done', exitCode, error: null, leftovers: [], counts });
  await way.expectDone(fixture, before);
  expect((await journalOf(fixture, result.run)).open).toBe(0);
}

/** Creates a job on which this backup or restore can start. */
async function jobFor(way: Way): Promise<{ readonly job: BackupJob; readonly before: Objects }> {
  const job = await newBackupJob(makeObjects);
  const before = await objectsOn(job.fixture, 'token');
  if (way.route === 'restore') expect(await job.run('backup')).toMatchObject({ state: 'done', exitCode: 1 });
  return { job, before };
}

const [BACKUP, RESTORE] = WAYS;

/** A command of a run: `backup put-wrap-key 1` is the first put-wrap-key of a backup. */
type Place = readonly [name: string, way: Way, command: string, nth: number];
const place = (way: Way, command: string, nth = 1): Place => [`${way.route} ${command} ${nth}`, way, command, nth];

const IMPORTS = Array.from({ length: LEAVING }, (_, index) => place(RESTORE, 'import-wrapped', index + 1));
const CHANGES = [
  ...IMPORTS,
  place(RESTORE, 'put-wrap-key'),
  place(RESTORE, 'delete-object'),
  place(BACKUP, 'put-wrap-key'),
  place(BACKUP, 'delete-object'),
];
const EXPORTS = [place(BACKUP, 'export-wrapped'), place(BACKUP, 'export-wrapped', 4)];

describe.each(['lose-reply', 'drop-before'])('a device that is lost after the fault %s', (kind) => {
  it.each(everyNth(2, CHANGES, Number(kind === 'lose-reply')))(
    'pauses the run at %s, and a resume finishes it',
    async (_name, way, command, nth) => {
      const { job, before } = await jobFor(way);
      const paused = await job.run(way.route, { values: { faults: [{ command, kind, nth }] } });
      expect(paused).toMatchObject({
        state: 'paused',
        exitCode: 7,
        error: { code: 'device-lost', outcome: 'unknown' },
      });
      await expectDone(way, job.fixture, before, await job.resume(way.route, job.fixture, paused.run));
    },
  );
});

/** Anybody on the network could send such an error. So keyferry does not trust it, and asks the device. */
describe('a session that the device has ended', () => {
  it.each(everyNth(2, [...CHANGES, ...EXPORTS]))(
    'is replaced at %s, and the run continues',
    async (_name, way, command, nth) => {
      const { job, before } = await jobFor(way);
      const result = await job.run(way.route, {
        values: { faults: [{ command, kind: 'outer-error', error: 3, nth }] },
      });
      await expectDone(way, job.fixture, before, result);
    },
  );
});

/** keyferry never stores the wrap key. */
describe('a resume without the wrap key', () => {
  it.each(WAYS)('finishes if the device already has the key ($route)', async (way) => {
    const { job, before } = await jobFor(way);
    const faults = [{ command: 'delete-object', kind: 'drop-before', nth: 1 }];
    const paused = await job.run(way.route, { values: { faults } });
    expect(paused.state).toBe('paused');
    await expectDone(way, job.fixture, before, await job.resume(way.route, job.fixture, paused.run, { wrapKey: null }));
  });

  it.each(WAYS)('asks for the key if the device does not have it, and continues with it ($route)', async (way) => {
    const { job, before } = await jobFor(way);
    const faults = [{ command: 'put-wrap-key', kind: 'drop-before', nth: 1 }];
    const paused = await job.run(way.route, { values: { faults } });
    const again = await job.resume(way.route, job.fixture, paused.run, { wrapKey: null });
    expect(again).toMatchObject({
      state: 'paused',
      exitCode: 2,
      error: {
        code: 'input-invalid',
        message: expect.stringMatching(
          /^step wrapper \(\w+\.put-wrap-key\) needs wrap_key, which keyferry never stores/,
        ),
        hint: expect.stringContaining('-i wrap_key=prompt'),
      },
    });
    await expectDone(way, job.fixture, before, await job.resume(way.route, job.fixture, paused.run));
  });
});

describe('a run that is cancelled without the wrap key', () => {
  it.each(['lose-reply', 'drop-before'])(
    'leaves the device unchanged after the fault %s in put-wrap-key',
    async (kind) => {
      const { job, before } = await jobFor(BACKUP);
      const faults = [{ command: 'put-wrap-key', kind, nth: 1 }];
      const paused = await job.run('backup', { values: { faults } });
      const ended = await job.resume('backup', job.fixture, paused.run, { wrapKey: null, mode: 'cancel' });
      expect(ended).toMatchObject({ state: 'cancelled', exitCode: 0, error: null, leftovers: [] });
      expect(await objectsOn(job.fixture, 'token')).toEqual(before);
      expect((await journalOf(job.fixture, paused.run)).open).toBe(0);
    },
  );
});

describe('a full audit log', () => {
  const LATER = [...IMPORTS.slice(2, 3), ...EXPORTS, place(RESTORE, 'put-wrap-key'), place(BACKUP, 'delete-object')];

  it.each(LATER)(
    'stops the run at %s with a reason, and a resume finishes it when there is room again',
    async (...at) => {
      const [, way, command, nth] = at;
      const { job, before } = await jobFor(way);
      const faults = [{ command, kind: 'log-full', nth }];
      const paused = await job.run(way.route, { values: { faults } });
      expect(paused).toMatchObject({ state: 'paused', error: { code: 'device-refused', outcome: 'not-applied' } });
      expect(paused.error?.message).toMatch(/audit log is full and force-audit is on \(log-full\)/);
      await expectDone(way, job.fixture, before, await job.resume(way.route, job.fixture, paused.run));
    },
  );
});

describe('the restore of a backup', () => {
  const CUT = 'symmetric-key-0x0010.wrapped';
  /** The file consists of nonce, header, key and tag, with 13, 59, 32 and 16 bytes. */
  it.each(sized([0, 28, 119], [0, 1, 13, 28, 29, 72, 104, 119]))(
    'fails only for the damaged file if one was cut to %d bytes',
    async (bytes) => {
      const { job, before } = await jobFor(RESTORE);
      truncateSync(join(job.fixture.dir, 'backup', CUT), bytes);
      const result = await job.run('restore');
      expect(result).toMatchObject({ state: 'done', exitCode: 1, leftovers: [] });
      expect(result.counts).toMatchObject({ migrated: LEAVING - 1, failed: 1, needsAttention: 0 });
      const whole = before.filter((object) => `${nameOf(object)}.wrapped` !== CUT);
      await expectRestored(job.fixture, whole);
      const { entries, open } = await journalOf(job.fixture, result.run);
      expect(open).toBe(0);
      const failed = entries.flatMap(({ entry }) => (entry.kind === 'item' && entry.state === 'failed' ? [entry] : []));
      const at = filesIn(job.fixture).indexOf(CUT);
      expect(failed.map(({ item }) => item)).toContain(at);
    },
  );

  it('imports nothing under another wrap key, and leaves nothing on the device', async () => {
    const { job, before } = await jobFor(RESTORE);
    const result = await job.run('restore', { wrapKey: '00'.repeat(32) });
    expect(result).toMatchObject({
      state: 'done',
      exitCode: 1,
      leftovers: [],
      counts: { migrated: 0, failed: LEAVING },
    });
    expect(await objectsOn(job.fixture, 'spare')).toEqual([]);
    await expectRestored(
      job.fixture,
      before.filter(() => false),
    );
  });
});
