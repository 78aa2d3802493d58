/** Searches everything that the Temporal server has stored for the secrets of the sites. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Canary, CanarySearch, type Place } from '../../../../test/support/secrets/canary-search.ts';
import type { FleetFixture } from './fleet-fixture.ts';

/** Every text and every payload in a message of Temporal's API, as its plain bytes. */
function leavesOf(value: unknown): readonly Uint8Array[] {
  if (value instanceof Uint8Array) return [value];
  if (typeof value === 'string') return [Buffer.from(value)];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(leavesOf) : [];
}

export async function searchServer({ server: { client, folder }, migrations }: FleetFixture, more: Canary[] = []) {
  // SQLite's rollback journal comes and goes while the server runs. All committed data is in this one file.
  const places: Place[] = [{ where: 'temporal.db', bytes: readFileSync(join(folder, 'temporal.db')) }];
  const lengths: number[] = [];
  for await (const { workflowId, runId } of client.workflow.list()) {
    const handle = client.workflow.getHandle(workflowId, runId);
    const [history, { raw }] = [await handle.fetchHistory(), await handle.describe()];
    lengths.push(history.events?.length ?? 0);
    places.push({ where: `history ${workflowId}`, bytes: Buffer.concat(leavesOf([history, raw])) });
  }
  const canaries = [...migrations.flatMap((migration) => migration.canaries()), ...more];
  return { findings: new CanarySearch(canaries).in(places), canaries, lengths, places };
}
