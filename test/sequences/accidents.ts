/**
 * Carries out the steps of a sequence that happen without keyferry. DEVICE is `source` or `target`.
 *
 * | step | does |
 * |---|---|
 * | `delete DEVICE` | deletes the victim key |
 * | `replace DEVICE` | deletes the victim key, and generates another one with its name |
 * | `revert PART N` | returns a device or a state directory to the Nth last saved state |
 * | `write FILE old` or `new` | writes a listed file with the key on the source or on the target |
 */
import { deleteKey, readDevice } from './device-keys.ts';
import type { Device, Fixture } from './fixture.ts';
import { type FileName, writeFile } from './listed-files.ts';
import { knowsList } from './oracle.ts';
import { restoreFolder } from './snapshots.ts';
import { DATA_KEY, type KeyName, labelOf } from './themes.ts';

export const isAccident = (step: string): boolean => /^(delete|replace|revert|write) /.test(step);

export interface Scene {
  readonly fixture: Fixture;
  readonly victim: KeyName;
  /** Copies of the fixture, oldest first. */
  readonly saved: readonly string[];
}

export async function causeAccident(step: string, { fixture, victim, saved }: Scene): Promise<void> {
  const [verb, subject = '', detail = ''] = step.split(' ');
  if (verb === 'write') writeAsApplication(fixture, subject as FileName, detail === 'new' ? 'target' : 'source');
  else if (verb === 'revert') revert(fixture, subject, saved.at(-Math.min(Number(detail), saved.length)) ?? '');
  else {
    deleteKey(fixture.path(subject), labelOf(victim));
    if (verb === 'replace') await fixture.generate(subject as Device, [victim]);
  }
}

const dataKeyIn = (stateDir: string) => readDevice(stateDir).keys.find(({ label }) => label === labelOf(DATA_KEY));

/** Nothing is written if the device has no such key, or if the key can no longer encrypt. */
export function writeAsApplication(fixture: Fixture, name: FileName, device: Device): void {
  const key = dataKeyIn(fixture.path(device));
  if (!key?.uses.includes('encrypt')) return;
  const { contents } = fixture.history;
  // All versions have the same size, so only their bytes tell them apart.
  const version = Number(contents.get(name)?.slice(0, 3) ?? 100) + 1;
  const content = `${version} is the version of this ${name}, whose text is longer than one block.`;
  writeFile(fixture.dir, name, content, key.material, device === 'target');
  contents.set(name, content);
}

function revert(fixture: Fixture, part: string, copy: string): void {
  const { history } = fixture;
  const wasListed = knowsList(fixture);
  const switchOffs = (): number => fixture.runs.filter(({ playbook }) => /^retire-keys-[12]/.test(playbook)).length;
  const before = switchOffs();
  restoreFolder(`${copy}/${part}`, fixture.path(part));
  if (part === 'source') history.isLostListVisible = false;
  if (part === 'home') forgetSwitchOffs(fixture, copy);
  if (part !== 'home' || !wasListed || knowsList(fixture)) return;
  const usesIn = (dir: string): number => dataKeyIn(`${dir}/source`)?.uses.length ?? 0;
  // A key that only decrypts looks normal to a state directory that has never seen it encrypt.
  const isNoticeable = usesIn(fixture.dir) === 0 || fixture.runs.some(({ playbook }) => playbook === 'replace-keys');
  history.isLostListVisible = switchOffs() < before && usesIn(fixture.dir) < usesIn(copy) && isNoticeable;
}

/**
 * The state directory has lost the runs that have switched off uses since the copy was saved. It cannot tell these keys
 * from keys whose owner has taken the uses away, and their copies rightly lack such uses.
 */
function forgetSwitchOffs(fixture: Fixture, copy: string): void {
  const { uses } = fixture.history;
  const saved = readDevice(`${copy}/source`).keys;
  for (const key of readDevice(fixture.path('source')).keys) {
    const then = saved.find(({ material }) => material === key.material)?.uses ?? [];
    const known = (uses.get(key.material) ?? []).filter((use) => key.uses.includes(use) || !then.includes(use));
    uses.set(key.material, known);
  }
}
