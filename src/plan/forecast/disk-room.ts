/** Warns before a run whose results do not fit on their disk. */
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Playbook } from '../../playbook/model.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import type { PlanItem } from '../../records/plans/model.ts';

/** The results lie beside their files. Returns a warning for each disk that has no room for all of them. */
export async function roomWarnings(items: readonly PlanItem[], { each }: Playbook): Promise<readonly string[]> {
  if (!each.some(({ spec }) => spec.readsContent === true)) return [];
  const folders = new Map<string, number>();
  for (const { action, source } of items) {
    if (action !== 'move' || source.kind !== 'file') continue;
    const folder = dirname(source.path);
    folders.set(folder, (folders.get(folder) ?? 0) + source.size);
  }
  const disks = new Map<bigint, { readonly folder: string; bytes: number }>();
  for (const [folder, bytes] of folders) {
    const { dev = 0n } = (await statIfThere(folder)) ?? {};
    const disk = disks.get(dev);
    if (disk === undefined) disks.set(dev, { folder, bytes });
    else disk.bytes += bytes;
  }
  const warnings: string[] = [];
  for (const { folder, bytes } of disks.values()) {
    const { bavail, bsize } = await statfs(folder);
    if (bavail * bsize < bytes)
      warnings.push(
        `the results need ${bytes.toLocaleString('en-US')} bytes on the disk of ${folder}, which has less room`,
      );
  }
  return warnings;
}
