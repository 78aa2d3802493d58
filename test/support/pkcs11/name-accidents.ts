/** Changes the names of keys and the serial number of a simulated token behind the back of keyferry. */
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { MigrationFixture } from '../migration/migration-fixture.ts';
import { onToken } from './application-keys.ts';
import { template } from './cryptoki-templates.ts';

type Token = Parameters<Parameters<typeof onToken>[2]>[0];

export function labelled({ module, session }: Token, label: string): readonly bigint[] {
  return module.findObjects(session, template({ LABEL: label }));
}

export async function rename(
  fixture: MigrationFixture,
  device: string,
  changes: Record<string, Parameters<typeof template>[0]>,
) {
  await onToken(fixture, device, async (token) => {
    for (const [label, name] of Object.entries(changes))
      for (const handle of labelled(token, label))
        await token.module.C_SetAttributeValue(token.session, handle, template(name));
  });
}

export function restore({ dir }: MigrationFixture, device: string): void {
  const folder = join(dir, 'simulated', device);
  const former = readFileSync(join(folder, 'serial'), 'utf8').trim();
  const serial = `${former.slice(0, -1)}${former.endsWith('0') ? '1' : '0'}`;
  writeFileSync(join(folder, 'serial'), `${serial}\n`);
  for (const name of readdirSync(folder).filter((each) => each.includes(former)))
    renameSync(join(folder, name), join(folder, name.replace(former, serial)));
}

export async function remove(fixture: MigrationFixture, device: string, label: string) {
  await onToken(fixture, device, async (token) => {
    for (const handle of labelled(token, label)) await token.module.C_DestroyObject(token.session, handle);
  });
}
