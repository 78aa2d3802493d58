/**
 * Carries out the steps of a sequence that happen without keyferry. DEVICE is `source`, `target` or `spare`.
 *
 * | step | does |
 * |---|---|
 * | `delete DEVICE` | deletes the victim key |
 * | `replace DEVICE [exportable]` | deletes the victim key, and generates a stranger's key with its name |
 * | `empty DEVICE` | replaces the device by an empty one |
 * | `change OBJECT` | gives an object of the source new content, or a key in Vault a new version |
 * | `rotate KEY` | gives the copy of a key in Vault a new version |
 * | `rollover KEY` | lets the application generate its next key on the target, under the new name of the list |
 * | `revert PART N` | returns a device or a state directory to the Nth last saved state |
 * | `write FILE old` or `new` | writes a file with the key on the source or on the target |
 * | `use source` | signs or encrypts with the victim key on a YubiHSM, with the login of the application |
 * | `project move` or `copy` | goes on in another folder. A copy leaves the first folder as it is |
 */
import { rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Device, Fixture } from './fixture.ts';
import { type FileName, isDek, writeFile } from './listed-files.ts';
import { knowsList } from './oracle.ts';
import { newLabelOf } from './papers.ts';
import { restoreFolder, type Snapshot } from './snapshots.ts';
import { readStore, STORES } from './stores.ts';
import { KEYS, type KeyName, labelOf, type Name, originOf } from './themes.ts';
import { rememberUse } from './working-keys.ts';
import { useInYubiHsm } from './yubihsm-keys.ts';

export const isAccident = (step: string): boolean =>
  /^(delete|replace|empty|change|rotate|rollover|revert|write|use|project) /.test(step);

export interface Scene {
  readonly fixture: Fixture;
  readonly victim: KeyName;
  /** Copies of the fixture, oldest first. */
  readonly saved: readonly Snapshot[];
}

export async function causeAccident(step: string, { fixture, victim, saved }: Scene): Promise<void> {
  const [verb, subject = '', detail = ''] = step.split(' ');
  if (verb === 'write') writeAsApplication(fixture, subject as FileName, detail === 'new' ? 'target' : 'source');
  else if (verb === 'rollover') await rollOver(fixture, subject as KeyName);
  else if (verb === 'use') await useOldKey(fixture, victim);
  else if (verb === 'revert') revert(fixture, subject, saved.at(-Math.min(Number(detail), saved.length)));
  else if (verb === 'empty') rmSync(fixture.path(subject), { recursive: true, force: true });
  else if (verb === 'project') relocate(fixture, { keepsFirst: subject === 'copy' });
  else if (verb === 'change')
    await STORES[fixture.kindOf('source')].change?.(fixture.path('source'), labelOf(subject as Name));
  else if (verb === 'rotate')
    await STORES.vault.change?.(fixture.path('target'), newLabelOf(fixture.history.papers, subject as KeyName));
  else {
    const device = subject as Device;
    for (const { label } of keysFor(fixture, device, victim))
      STORES[fixture.kindOf(device)].delete?.(fixture.path(device), label);
    if (verb !== 'replace') return;
    const label = device === 'source' ? labelOf(victim) : newLabelOf(fixture.history.papers, victim);
    const isExportable = detail === 'exportable' || KEYS[victim].isExportable;
    await fixture.generate(device, new Map([[label, { ...KEYS[victim], isExportable }]]));
  }
}

const DEK_BYTES = 32;

const keysFor = (fixture: Fixture, device: Device, name: KeyName) =>
  fixture.read(device).keys.filter(({ label }) => originOf(label) === name);

/** Nothing is written if the device has no such key, or if the key can no longer encrypt. */
export function writeAsApplication(fixture: Fixture, name: FileName, device: Device): void {
  const [key] = keysFor(fixture, device, fixture.dataKey);
  if (key === undefined || !(name === 'rsa-dek' || key.uses.includes('encrypt'))) return;
  const { contents } = fixture.history;
  // All versions have the same size, so only their bytes tell them apart.
  const version = Number(contents.get(name)?.slice(0, 3) ?? 100) + 1;
  const text = `${version} is the version of this ${name}, whose text is longer than one block.`;
  const content = isDek(name) ? text.slice(0, DEK_BYTES) : text;
  writeFile(fixture.dir, name, content, key, device === 'target');
  contents.set(name, content);
}

async function rollOver(fixture: Fixture, name: KeyName): Promise<void> {
  const id = String(5000 + fixture.nextNumber());
  await fixture.generate('target', new Map([[newLabelOf(fixture.history.papers, name), { ...KEYS[name], id }]]));
}

async function useOldKey(fixture: Fixture, name: KeyName): Promise<void> {
  for (const key of keysFor(fixture, 'source', name)) {
    await useInYubiHsm(fixture.path('source'), KEYS[name]);
    rememberUse(fixture.history, key);
  }
}

/** The simulated devices go along, and stand for the same devices. */
function relocate(fixture: Fixture, { keepsFirst }: { readonly keepsFirst: boolean }): void {
  const first = fixture.dir;
  fixture.dir = join(dirname(first), `project-${fixture.nextNumber()}`);
  restoreFolder(first, fixture.dir);
  if (!keepsFirst) rmSync(first, { recursive: true });
}

function revert(fixture: Fixture, part: string, copy: Snapshot | undefined): void {
  if (copy === undefined) throw new Error('No state was saved.');
  const { history } = fixture;
  const wasListed = knowsList(fixture);
  const switchOffs = (): number => fixture.runs.filter(({ playbook }) => /^retire-keys-[12]/.test(playbook)).length;
  const before = switchOffs();
  restoreFolder(join(copy.dir, part), fixture.path(part));
  if (part === 'source') history.isLostListVisible = false;
  if (part === 'home') history.unusedStatements = structuredClone(copy.history.unusedStatements);
  // The entry of a use may have been only in the lost part.
  if (part === 'home' || part === 'source') for (const statement of history.unusedStatements) statement.used = [];
  if (part !== 'home') return;
  forgetSwitchOffs(fixture, copy);
  // The directory has lost the checks that tie a decision to the content of its object.
  for (const decision of history.papers?.leave?.values() ?? []) decision.isChecked = false;
  for (const entry of history.papers?.decisions.values() ?? []) entry.isChecked = false;
  if (!wasListed || knowsList(fixture)) return;
  const usesIn = (dir: string): number =>
    readStore('pkcs11', join(dir, 'source')).keys.find(({ label }) => originOf(label) === fixture.theme.dataKey)?.uses
      .length ?? 0;
  // A key that only decrypts looks normal to a state directory that has never seen it encrypt.
  const isNoticeable = usesIn(fixture.dir) === 0 || fixture.runs.some(({ playbook }) => playbook === 'replace-keys');
  history.isLostListVisible = switchOffs() < before && usesIn(fixture.dir) < usesIn(copy.dir) && isNoticeable;
}

/**
 * The state directory has lost the runs that have disabled uses. If it has never seen a key with such a use, it
 * cannot tell the key from one whose owner has taken the use away, and a copy rightly lacks the use.
 */
function forgetSwitchOffs(fixture: Fixture, copy: Snapshot): void {
  const { history } = fixture;
  history.shownUses = new Map(copy.history.shownUses);
  for (const { material, uses } of fixture.read('source').keys)
    history.uses.set(material, [...new Set([...uses, ...(history.shownUses.get(material) ?? [])])]);
}
