/** `keyferry/testing`: the conformance suite for authors of adapters. It works with any test runner, or with none. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Adapter, KeyDevice } from '../device/adapter.ts';
import { checkShape } from '../playbook/check-shape.ts';
import { readSecretReference } from '../playbook/secret-reference.ts';
import { expandPath, Problems } from '../playbook/source-tree.ts';
import { parseYaml } from '../playbook/yaml.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { labelText } from '../primitives/keys/key-record.ts';
import { Secret } from '../primitives/keys/secret.ts';
import { casesFor } from './cases.ts';
import { type Case, Fixture, newMark } from './fixture.ts';
import { same } from './verdicts.ts';

export interface ConformanceOptions {
  /** The result of `defineAdapter`. */
  readonly adapter: { readonly name: string };
  /** The name of one of the adapter's drivers. It may be left out if the adapter has only one. */
  readonly driver?: string;
  /** The settings as in a devices file, without `adapter` and `driver`. Paths are relative to the working directory. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /** The values of secret settings by name, for example `{ pin: '1234' }`. `settings` need not mention them. */
  readonly secrets?: Readonly<Record<string, string>>;
}

export type ConformanceResult = { readonly status: 'passed' } | { readonly status: 'skipped'; readonly reason: string };

export interface ConformanceCase {
  readonly name: string;
  /** Opens the device, runs the case, deletes its keys and closes the device. Rejects if the case fails. */
  run(): Promise<ConformanceResult>;
}

/**
 * Returns the cases that an adapter must pass. They create keys whose labels begin with `keyferry-test`, and use no
 * other keys. Test an empty device, because the cases that search all keys are skipped on any other. Throws
 * `devices-invalid` if the driver or the settings are wrong.
 */
export function conformanceCases(options: ConformanceOptions): readonly ConformanceCase[] {
  const adapter = options.adapter as Adapter;
  const open = opener(adapter, options);
  const mark = newMark();
  let failedOpening: Promise<KeyDevice> | undefined;
  let queue: Promise<unknown> = Promise.resolve();

  async function run(each: Case): Promise<ConformanceResult> {
    const home = await mkdtemp(join(tmpdir(), 'keyferry-test-'));
    let device: KeyDevice | undefined;
    try {
      // A wrong PIN is tried once. One attempt for each case would lock the device.
      failedOpening ??= open(home);
      device = await failedOpening;
      failedOpening = undefined;
      return await runAlone(await Fixture.over({ adapter, device, mark }), each);
    } finally {
      await device?.close();
      await rm(home, { recursive: true, force: true });
    }
  }

  return casesFor(adapter).map((each) => ({
    name: each.name,
    run() {
      // Cases would delete each other's keys if a runner started them together.
      const result = queue.then(() => run(each));
      queue = result.catch(() => undefined);
      return result;
    },
  }));
}

async function runAlone(fixture: Fixture, each: Case): Promise<ConformanceResult> {
  const skipped = await fixture.run(each).catch(async (error: unknown) => {
    await fixture.clear().catch(() => undefined);
    throw error;
  });
  const labels = (await fixture.clear()).left.map(({ locator }) => labelText(locator.label));
  same(labels, [], 'The keys of the case must be gone after their deletion.');
  if (skipped === null) return { status: 'passed' };
  return { status: 'skipped', reason: `${skipped.message} ${skipped.detail}`.trim() };
}

/** Checks the settings like those of a devices file, so that the driver gets defaults and absolute paths. */
function opener(adapter: Adapter, options: ConformanceOptions): (home: string) => Promise<KeyDevice> {
  const { settings = {}, secrets = {} } = options;
  const names = Object.keys(adapter.drivers);
  const driverName = options.driver ?? names.join();
  const driver = names.includes(driverName) ? adapter.drivers[driverName] : undefined;
  if (driver === undefined)
    throw new KeyferryError('devices-invalid', `The option driver must be one of: ${names.join(', ')}.`);
  const problems = new Problems();
  const references = Object.fromEntries(Object.keys(secrets).map((name) => [name, { prompt: name }]));
  const node = parseYaml(JSON.stringify({ ...settings, ...references }), { file: 'settings' }, problems);
  const path = (text: string): string => expandPath(text, resolve());
  const checked =
    node &&
    checkShape(node, driver.settings, { problems, path, opaque: (each) => readSecretReference(each, problems, path) });
  if (problems.count > 0) {
    const messages = problems.list().map(({ message }) => message);
    throw new KeyferryError('devices-invalid', `The settings are wrong: ${messages.join('; ')}.`);
  }
  const values = Object.fromEntries(Object.entries(checked ?? {}).filter(([, value]) => value !== undefined));
  const entry = { name: adapter.name, adapter: adapter.name, extends: adapter.extends, driver: driverName, values };
  const secret = async (setting: string): Promise<Secret> => {
    const value = secrets[setting];
    if (value !== undefined) return new Secret(value);
    throw new KeyferryError('secret-unavailable', `The option secrets has no value for ${setting}.`);
  };
  return async (home) => await driver.open(entry, { secret, home, retryPin: false, sessions: 4 });
}
