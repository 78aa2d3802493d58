/**
 * The commands `simulator fill` and `simulator encrypt`: they generate keys on a simulated device, and files that these
 * keys have encrypted. Both use the device's own functions, and refuse real devices.
 */
import { createHash, randomBytes } from 'node:crypto';
import { join, resolve } from 'node:path';
import type { DeviceSettings, FillRequest, KeyDevice } from '../../device/adapter.ts';
import { deviceOpener, namedDevice, withOpenDevice } from '../../operations/devices/open-devices.ts';
import { readDevices } from '../../operations/project/read-devices.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, labelText } from '../../primitives/keys/key-record.ts';
import { type NewFile, writeWholeFolder } from '../../primitives/storage/write-file.ts';
import type { CommonOptions, Shell } from '../shell.ts';

export async function simulatorFill(shell: Shell, name: string, options: CommonOptions & FillRequest): Promise<number> {
  const settings = namedDevice(await readDevices(options), name);
  const { count, type, prefix, nonextractableShare, certificates } = options;
  if (certificates && !/^(rsa|ec)-/.test(type))
    throw new KeyferryError(
      'usage',
      `Only key pairs get certificates, and ${type} is a secret key; nothing was changed.`,
      {
        hint: 'Add --type rsa-2048 or --type ec-p256.',
      },
    );
  const request = { count, type, prefix, nonextractableShare, certificates };
  const made = await fillDevice(shell, options, { settings, request });
  await shell.io.stdout.write(
    options.json ? `${JSON.stringify({ device: name, made })}\n` : `Made ${quantity(made, 'key')} on ${name}.\n`,
  );
  return 0;
}

/** Rejects with `not-simulated` for a real device, without opening it. */
export const fillDevice = (
  shell: Shell,
  options: CommonOptions,
  { settings, request }: { readonly settings: DeviceSettings; readonly request: FillRequest },
): Promise<number> =>
  withSimulator(shell, options, settings, async (device) => {
    if (device.fill !== undefined) return await device.fill(request);
    throw new KeyferryError(
      'not-simulated',
      `Device "${settings.name}" cannot generate keys for tests; nothing was changed.`,
    );
  });

async function withSimulator<T>(
  shell: Shell,
  options: CommonOptions,
  settings: DeviceSettings,
  work: (device: KeyDevice) => Promise<T>,
): Promise<T> {
  const { name, driver } = settings;
  if (driver !== 'simulated') {
    throw new KeyferryError(
      'not-simulated',
      `Device "${name}" is real (driver ${driver}); it was not opened and nothing was changed.`,
    );
  }
  const open = await deviceOpener(shell, { options, sessions: 4 });
  return await withOpenDevice(shell, settings, open, ({ device }) => work(device));
}

export interface EncryptOptions {
  readonly count: number;
  readonly dir: string;
}

/** The list of the encrypted files, which `reencrypt-data.yaml` reads. */
const MANIFEST = 'files.csv';

export async function simulatorEncrypt(
  shell: Shell,
  name: string,
  options: CommonOptions & EncryptOptions,
): Promise<number> {
  const { count } = options;
  const manifest = await writeEncryptedFiles(shell, name, options);
  await shell.io.stdout.write(
    options.json
      ? `${JSON.stringify({ device: name, encrypted: count, manifest })}\n`
      : `Encrypted ${quantity(count, 'file')} with keys that stay on ${name}. ${manifest} lists them.\n`,
  );
  return 0;
}

/** Returns the path of the manifest. */
export async function writeEncryptedFiles(
  shell: Shell,
  name: string,
  { count, dir, ...options }: CommonOptions & EncryptOptions,
): Promise<string> {
  const settings = namedDevice(await readDevices(options), name);
  await withSimulator(shell, options, settings, async (device) => {
    const keys = await stayingKeys(device);
    if (keys.length === 0 || device.crypt === undefined)
      throw new KeyferryError('key-not-found', `No AES key on "${name}" can encrypt and must stay there.`, {
        hint: `Generate some: keyferry simulator fill ${name} --count 5 --nonextractable-share 1`,
      });
    try {
      await writeWholeFolder(resolve(dir), encryptSamples(device, keys, count));
    } catch (error) {
      if (!(error instanceof Error && 'syscall' in error)) throw error;
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EEXIST' || code === 'ENOTEMPTY')
        throw new KeyferryError('usage', `${dir} already exists; nothing was written.`, {
          hint: 'Name a new folder: --dir DIR',
        });
      throw new KeyferryError('file-unreadable', `The files could not be written to ${dir} (${code}).`, {
        cause: error,
      });
    }
  });
  return join(dir, MANIFEST);
}

/** Returns the non-exportable AES keys that may encrypt, in the order of their labels. */
async function stayingKeys(device: KeyDevice): Promise<readonly KeyRecord[]> {
  const keys: KeyRecord[] = [];
  for await (const batch of device.inventory({ classes: ['secret'], kcv: false }))
    keys.push(...batch.filter((key) => key.type === 'aes' && !key.exportable && key.attributes.encrypt === true));
  return keys.filter(({ locator }) => /^[^",]+$/.test(labelText(locator.label) ?? '')).sort(byLabel);
}

const byLabel = (a: KeyRecord, b: KeyRecord): number => a.label.localeCompare(b.label, 'en', { numeric: true });

/** Returns encrypted files and, at last, their manifest. */
async function* encryptSamples(device: KeyDevice, keys: readonly KeyRecord[], count: number): AsyncIterable<NewFile> {
  const rows = ['path,key,algorithm,iv,sha256'];
  for (let index = 0; index < count; index += 1) {
    const { file, row } = await encryptSample(device, keys[index % keys.length] as KeyRecord, index + 1);
    rows.push(row);
    yield file;
  }
  yield { name: MANIFEST, content: `${rows.join('\n')}\n` };
}

async function encryptSample(
  device: KeyDevice,
  record: KeyRecord,
  number: number,
): Promise<{ readonly file: NewFile; readonly row: string }> {
  const content = Buffer.from(`Sample ${number}. ${record.label} has encrypted this text.\n`);
  const padding = 16 - (content.length % 16);
  const request = {
    key: { kind: 'key', device: '', locator: record.locator },
    direction: 'encrypt',
    algorithm: 'aes-cbc',
    iv: randomBytes(16),
    aad: new Uint8Array(),
    data: Buffer.concat([content, Buffer.alloc(padding, padding)]),
  } as const;
  const { iv, data } = (await device.crypt?.(request)) ?? request;
  const name = `sample-${number}.bin`;
  const sha256 = createHash('sha256').update(content).digest('hex');
  const row = [name, record.label, request.algorithm, Buffer.from(iv).toString('hex'), sha256].join(',');
  return { file: { name, content: data }, row };
}
