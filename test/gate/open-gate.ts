/** Opens the gate over the devices of a fixture, and builds each kind of question about one old key. */

import { join } from 'node:path';
import type { OpenDevices } from '../../src/device/built-in/file-states.ts';
import { saltBytes } from '../../src/device/proof/material.ts';
import { Gate } from '../../src/gate/gate.ts';
import type { KeyQuestion, Question, QuestionKind } from '../../src/gate/questions.ts';
import { withCaller } from '../../src/library/library-caller.ts';
import { deviceOpener, openDevices } from '../../src/operations/devices/open-devices.ts';
import { readDevices } from '../../src/operations/project/read-devices.ts';
import { ledgerIn } from '../../src/operations/project/read-ledger.ts';
import { FINGERPRINT_METHODS } from '../../src/primitives/keys/fingerprint.ts';
import type { KeyRecord } from '../../src/primitives/keys/key-record.ts';
import type { MigrationFixture } from '../support/migration/migration-fixture.ts';

const SALT = '00112233445566778899aabbccddeeff';

/** The device `spare` is the escrow device. `use` also gets the keys of `source`. */
export function withGate<Result>(
  { dir }: MigrationFixture,
  use: (gate: Gate, keys: readonly KeyRecord[], devices: OpenDevices) => Promise<Result>,
): Promise<Result> {
  const places = { devices: join(dir, 'devices.yaml'), home: join(dir, '.keyferry') };
  const options = { ...places, hasDevices: true, device: {}, input: {}, retryPin: false };
  return withCaller(places, {}, async ({ caller }) => {
    const settings = new Map(Object.entries((await readDevices(options)).devices));
    const opened = await openDevices(caller, settings, await deviceOpener(caller, { options }));
    try {
      const devices = new Map([...opened.devices].filter(([role]) => role !== 'spare'));
      const escrows = [opened.devices.get('spare') ?? []].flat();
      // A folder knows fingerprints with one salt only.
      const salt = devices.get('target')?.description.salt ?? SALT;
      const gate = new Gate({ ledger: await ledgerIn(options.home), devices, escrows, salt, now: Date.now });
      const fingerprint = { salt: saltBytes(salt), methods: FINGERPRINT_METHODS };
      const keys: KeyRecord[] = [];
      for await (const batch of devices.get('source')?.device.inventory({ fingerprint }) ?? []) keys.push(...batch);
      return await use(gate, keys, devices);
    } finally {
      await opened.close();
    }
  });
}

export interface Subject {
  readonly gate: Gate;
  /** One secret key, or the two keys of a pair. */
  readonly keys: readonly KeyRecord[];
  /** The path of a listed file. */
  readonly file: string;
  /** What the run of a plan will create. */
  readonly arrival: NonNullable<KeyQuestion['expected']>['kind'];
  readonly laterLosses: readonly string[];
  /** Set if the step records this statement in the place of disabling the key. */
  readonly unused?: string | undefined;
}

export function questionOf(kind: QuestionKind, { gate, keys, file, arrival, laterLosses, unused }: Subject): Question {
  const record = keys.find((key) => !key.isLogin && (key.class === 'public') === (kind === 'public-key'));
  if (record === undefined) throw new Error(`The old device has no key for the question ${kind}.`);
  const key = { device: 'source', record, isClaimed: true, laterLosses, unused };
  const expected = { kind: arrival, to: 'target' };
  const copies = gate.ledger.find(record)?.arrivals.map(({ locator }) => locator) ?? [];
  const copy = { loss: 'copy', device: 'source', planned: record, switchesOn: false, copies } as const;
  const questions: Record<QuestionKind, Question> = {
    check: { ...key, loss: 'device' },
    retire: { ...key, loss: 'use', isRetired: true },
    'switch-off': { ...key, loss: 'use' },
    // A playbook that looks for no copy is the least demanding one that destroys a key.
    destroy: { ...key, loss: 'key', isClaimed: false },
    'bare-switch-off': { ...key, loss: 'use', isClaimed: false },
    'planned-switch-off': { ...key, loss: 'use', expected },
    'planned-destroy': { ...key, loss: 'key', expected },
    'public-key': { ...key, loss: 'key' },
    rollback: { ...copy, isRollback: true, finishedAt: 0 },
    'clean-up': { ...copy, isRollback: false },
    'file-rollback': { loss: 'file', path: file, digest: undefined },
  };
  return questions[kind];
}
