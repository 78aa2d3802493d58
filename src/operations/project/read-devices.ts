/** Reads the devices file, and loads the adapters that it or a playbook needs. */

import { dirname, resolve } from 'node:path';
import type { Adapter } from '../../device/adapter.ts';
import { isContract } from '../../device/kit/contracts.ts';
import { type DevicesFile, loadDevicesFile, namedAdapters, secretVariablesIn } from '../../playbook/devices-file.ts';
import { PKCS11, uriOf } from '../../playbook/pkcs11-entry.ts';
import { entriesOf, fieldOf, Problems, type SourceNode, textOf } from '../../playbook/source-tree.ts';
import { parseYaml } from '../../playbook/yaml.ts';
import { hideFromPrograms } from '../../primitives/storage/program-environment.ts';
import { decodeText, readSource } from '../../primitives/storage/text.ts';
import type { SessionOptions } from '../caller.ts';
import { type AdapterRegistry, BUILT_IN_ADAPTERS, loadAdapters } from './registry.ts';

/** The devices file, and the inputs, which may name variables with secrets. */
export type DevicesSource = Pick<SessionOptions, 'devices'> & Partial<Pick<SessionOptions, 'input' | 'folder'>>;

/** Returns undefined if the file has no tree. Its next reader reports why, with the right message and exit code. */
export function treeOf(path: string): SourceNode | undefined {
  const problems = new Problems();
  let text: string | undefined;
  try {
    text = decodeText(readSource(path), path, problems);
  } catch {
    return undefined;
  }
  return text === undefined ? undefined : parseYaml(text, { file: path }, problems);
}

/** Returns the adapters that a playbook or a devices file names under `devices`. */
export const adapterNames = (document: SourceNode | undefined): readonly string[] =>
  entriesOf(fieldOf(document, 'devices')).flatMap(
    ({ value }) => textOf(fieldOf(value, 'adapter')) ?? (uriOf(value) === undefined ? textOf(value) : PKCS11) ?? [],
  );

/**
 * Hides the variables with secrets of devices or inputs from all modules and programs that start later, so that the
 * tools of one device cannot read the PIN of another.
 */
function hideSecrets(root: SourceNode | undefined, { input = {} }: DevicesSource): void {
  const ofInputs = Object.values(input).flatMap((given) => /^env:(.+)$/.exec(given)?.[1] ?? []);
  hideFromPrograms([...secretVariablesIn(root), ...ofInputs]);
}

/** Loads these adapters without their simulators. The devices file is read only for external adapters. */
export function adaptersNamed(
  names: readonly string[],
  source?: DevicesSource,
  actions?: readonly string[],
): Promise<AdapterRegistry> {
  const isKnown = source === undefined || names.every((name) => BUILT_IN_ADAPTERS.includes(name) || isContract(name));
  return loadAdapters((name) => names.includes(name), isKnown ? {} : plugInsOf(treeOf(source.devices), source), {
    actions,
    simulators: [],
  });
}

function plugInsOf(root: SourceNode | undefined, source: DevicesSource): Record<string, () => Promise<Adapter>> {
  return Object.fromEntries(
    namedAdapters(root, source.devices, BUILT_IN_ADAPTERS).map((named) => [
      named.name,
      async () => {
        hideSecrets(root, source);
        return await (await import('./plug-ins.ts')).loadPlugIn(named, dirname(resolve(source.devices)));
      },
    ]),
  );
}

async function load(root: SourceNode | undefined, source: DevicesSource): Promise<DevicesFile> {
  const names = adapterNames(root);
  const simulators = entriesOf(fieldOf(root, 'devices')).flatMap(({ value }) =>
    textOf(fieldOf(value, 'driver')) === 'simulated' ? (textOf(fieldOf(value, 'adapter')) ?? []) : [],
  );
  const adapters = await loadAdapters((name) => names.includes(name), plugInsOf(root, source), {
    actions: [],
    simulators,
  });
  const file = loadDevicesFile({ path: source.devices, adapters });
  for (const { adapter, driver } of Object.values(file.devices))
    hideFromPrograms(adapters[adapter]?.drivers[driver]?.secretVariables ?? []);
  return file;
}

/** For commands that open no device of the file. */
export const readDevicesFile = (path: string): Promise<DevicesFile> => load(treeOf(path), { devices: path });

/** Reads the devices file, and hides the variables with secrets. */
export async function readDevices(source: DevicesSource): Promise<DevicesFile> {
  const root = treeOf(source.devices);
  const file = await load(root, source);
  hideSecrets(root, source);
  return file;
}
