/** A folder with two simulated tokens, and the parts of a playbook that moves AES keys between them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { commandsIn } from '../cli/folder-commands.ts';
import { folderOfTest } from '../runner/test-folders.ts';

export const ref = (name: string): string => `\${{ ${name} }}`;

export type WrittenStep = Readonly<Record<string, unknown>>;

export const WRAP = {
  id: 'wrapped',
  do: 'source.wrap-key',
  with: { key: ref('key'), 'wrapping-key': ref('steps.wrapper.key'), mechanism: 'rsa-oaep-sha1' },
};

export const unwrap = (more: object = {}): WrittenStep => ({
  id: 'copy',
  do: 'target.unwrap-key',
  with: {
    'wrapped-key': ref('steps.wrapped.data'),
    'unwrapping-key': ref('steps.pair.private_key'),
    like: ref('key'),
    ...more,
  },
});

export const COMPARE = {
  id: 'same',
  do: 'verify.same-key',
  with: { source: ref('key'), target: ref('steps.copy.key') },
};

export const MOVE: readonly WrittenStep[] = [WRAP, unwrap(), COMPARE];

/** Changes the source key, unless `key` names another one. */
export const set = (name: string, value: unknown, key = 'key', device = 'source'): WrittenStep => ({
  id: `set_${name.replaceAll('-', '_')}`,
  do: `${device}.set-attribute`,
  with: { key: ref(key), name, value },
});

export const DELETE = { id: 'delete', do: 'source.delete-key', with: { key: ref('key') } };

const PREPARE = [
  { id: 'pair', do: 'target.generate-rsa-key-pair', with: { purpose: 'wrapping', label: 't', 'modulus-bits': 2048 } },
  { id: 'public', do: 'target.export-public-key', with: { key: ref('steps.pair.public_key') } },
  {
    id: 'wrapper',
    do: 'source.import-public-key',
    with: { 'public-key': ref('steps.public.pem'), label: 't', purpose: 'wrapping' },
  },
];

export const FINALLY = [
  { do: 'source.delete-key', with: { key: ref('steps.wrapper.key') } },
  { do: 'target.delete-key', with: { key: ref('steps.pair.private_key') } },
  { do: 'target.delete-key', with: { key: ref('steps.pair.public_key') } },
];

interface Blocks {
  readonly each?: readonly WrittenStep[];
  readonly prepare?: readonly WrittenStep[];
  readonly [field: string]: unknown;
}

interface ListedKey {
  readonly label: string;
  readonly id: string;
  readonly attributes: Readonly<Record<string, boolean>>;
}

/** The source has the keys pay-0001 and pay-0002. `settings` are further ones of that device. */
export async function ownMove(blocks: Blocks, settings: object = {}) {
  const dir = folderOfTest();
  const commands = commandsIn(dir);
  const write = (name: string, content: object): void => writeFileSync(join(dir, name), stringify(content));
  const device = (state: string) => ({ adapter: 'pkcs11', driver: 'simulated', state });
  const writePlaybook = ({ prepare = [], ...rest }: Blocks): void =>
    write('own.yaml', {
      keyferry: 1,
      playbook: 'own',
      devices: { source: 'pkcs11', target: 'pkcs11' },
      keys: { from: 'source', where: 'key.label.startsWith("pay-")' },
      prepare: [...PREPARE, ...prepare],
      finally: FINALLY,
      ...rest,
    });
  write('devices.yaml', { devices: { source: { ...device('source'), ...settings }, target: device('target') } });
  writePlaybook(blocks);
  await commands.exitsWith(0, 'simulator', 'fill', 'source', '--count', '2', '--prefix', 'pay-');
  return {
    ...commands,
    dir,
    writePlaybook,
    writeMigration: (more: object = {}): void =>
      write('migration.yaml', { keyferry: 1, migration: 'm', from: 'source', to: 'target', ...more }),
    /** Returns the output in one line, because screens wrap their sentences. */
    async said(code: number, ...args: string[]): Promise<string> {
      const { stdout, stderr } = await commands.exitsWith(code, ...args);
      return `${stdout}${stderr}`.replace(/\s+/g, ' ');
    },
    async keysOn(name: string): Promise<readonly ListedKey[]> {
      const { keys } = await commands.json<{ keys: ListedKey[] }>(0, 'keys', name);
      return keys.map(({ label, id, attributes }) => ({ label, id, attributes }));
    },
    runOwn: async (code = 0): Promise<string> =>
      JSON.parse(
        (await commands.exitsWith(code, 'run', 'own.yaml', '--yes', '--json')).stdout.trim().split('\n').at(-1) ?? '',
      ).run,
  };
}
