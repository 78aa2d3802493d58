/**
 * Carries out what is due by the clock of the simulated service: slow rotations end, imported material expires, and
 * keys are deleted after their waiting period.
 */
import { deletionIn, type KeyRecord, rotatedTo } from './key-record.ts';
import { type Entry, type KeyStore, withoutBytes } from './key-store.ts';

/**
 * `isRelated` returns true if other Regions have a multi-Region key with this id. A primary key is not deleted before
 * its replicas.
 */
export function meetDeadlines(store: KeyStore, nowMs: number, isRelated: (id: string) => boolean): void {
  if (nowMs < store.nextDeadlineMs) return;
  store.change(() => ({
    entries: store.keys().flatMap((key) => dueEntries(store, key, { nowMs, isRelated })),
    result: null,
  }));
  store.recountDeadlines();
}

interface Due {
  readonly nowMs: number;
  readonly isRelated: (id: string) => boolean;
}

function dueEntries(store: KeyStore, key: KeyRecord, { nowMs, isRelated }: Due): readonly Entry[] {
  if (key.deletion?.isWaiting === true) {
    if (isRelated(key.id)) return [];
    return [{ kind: 'key', key: { ...key, deletion: deletionIn(key.deletion.windowDays, nowMs) } }];
  }
  if (key.deletion !== null && key.deletion.atMs <= nowMs) {
    const aliases = store.aliasesOf(key.id);
    const grants = store.grants().filter((grant) => grant.keyId === key.id);
    return [
      { kind: 'no-key', id: key.id },
      ...aliases.map(({ name }): Entry => ({ kind: 'no-alias', name })),
      ...grants.map(({ id }): Entry => ({ kind: 'no-grant', id })),
    ];
  }
  if (key.rotating !== undefined && key.rotating.endMs <= nowMs) {
    const { rotating, ...rest } = key;
    const next = key.materials.find(({ id, bytes }) => id === rotating.materialId && bytes !== null);
    return [{ kind: 'key', key: next === undefined ? rest : rotatedTo(key, next, rotating.endMs) }];
  }
  const expired = key.materials.filter(
    ({ bytes, validToMs }) => bytes !== null && validToMs !== null && validToMs <= nowMs,
  );
  if (expired.length === 0) return [];
  const materials = expired.reduce((remaining, { id }) => withoutBytes(remaining, id), key.materials);
  return [{ kind: 'key', key: { ...key, materials } }];
}
