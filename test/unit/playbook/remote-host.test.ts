import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { loadAdapters } from '../../../src/operations/project/registry.ts';
import { loadDevicesFile } from '../../../src/playbook/devices-file.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const adapters = await loadAdapters();

function load(settings: string) {
  const path = join(temporaryFolder(), 'devices.yaml');
  const device = `{ adapter: cloudhsm, driver: simulated, state: ~/cluster, ${settings} }`;
  writeFileSync(path, `devices:\n  cluster: ${device}\n`, { mode: 0o600 });
  return loadDevicesFile({ path, adapters }).devices.cluster;
}

function problemOf(settings: string): string {
  try {
    load(settings);
  } catch (error) {
    if (error instanceof KeyferryError) return error.diagnostics.map(({ message }) => message).join('; ');
  }
  return '';
}

describe('a device on another host', () => {
  test('keeps its paths as they are, because they are paths there', () => {
    expect(load('host: operator@far, environment: { A: b }')).toMatchObject({
      values: { state: '~/cluster' },
      remote: { host: 'operator@far', environment: { A: 'b' }, command: 'keyferry' },
    });
  });

  test('has no destination that ssh would read as an option or as several words', () => {
    expect(problemOf('host: -oProxyCommand=x')).toContain('must');
    expect(problemOf('host: far -v')).toContain('must');
  });

  test('is needed for the other settings of a host', () => {
    expect(problemOf('command: /opt/keyferry')).toBe('command is only for a device on another host');
  });
});
