import { describe, expect, it } from 'vitest';
import {
  type IndexMark,
  nameOf,
  ObjectIndex,
  type ObjectName,
  parseName,
  put,
} from '../../../../src/adapters/pkcs11/objects/object-index.ts';

const named = (id: string, label = '6b'): ObjectName => ({ class: 'secret', type: 'aes', id, label });

describe('the object index', () => {
  it('keeps and counts several objects with the same name', () => {
    const index = new ObjectIndex();
    for (const handle of [1n, 2n, 3n, 2n]) index.add(named('01'), handle);
    expect(index.handles(nameOf(named('01')))).toEqual([1n, 2n, 3n]);
    index.remove(named('01'), 1n);
    index.remove(named('01'), 9n);
    index.remove(named('01'), 3n);
    expect([index.handles(nameOf(named('01'))), index.count]).toEqual([[2n], 1]);
    index.remove(named('01'), 2n);
    expect([index.handles(nameOf(named('01'))), index.count]).toEqual([[], 0]);
  });

  it('computes a derived value again after each kind of change, and only then', () => {
    const index = new ObjectIndex();
    const seen: number[] = [];
    const countOf = ({ count }: ObjectIndex) => seen.push(count);
    const changes = [
      () => index.add(named('01'), 1n),
      () => index.add(named('02'), 2n),
      () => index.remove(named('01'), 1n),
      () => index.expire(),
      () => index.finish(index.begin()),
    ];
    for (const change of changes) {
      change();
      expect(index.derived(countOf)).toBe(index.derived(countOf));
    }
    expect(seen).toEqual([1, 2, 1, 1, 0]);
  });

  it('lists only new objects after a mark, and all objects after the token was read again', () => {
    const index = new ObjectIndex();
    const handlesSince = (mark: IndexMark | null) => index.since(mark).entries.map(([, handle]) => handle);
    index.add(named('01'), 1n);
    expect(handlesSince(null)).toEqual([1n]);
    const first = index.since(null).mark;
    for (const handle of [2n, 3n]) index.add(named('02'), handle);
    index.remove(named('02'), 2n);
    const second = index.since(first).mark;
    expect([handlesSince(first), handlesSince(second)]).toEqual([[3n], []]);
    const build = index.begin();
    put(build, named('01'), 1n);
    put(build, named('04'), 4n);
    index.finish(build);
    expect(handlesSince(second)).toEqual([1n, 4n]);
  });

  it('includes changes that happen during an enumeration', () => {
    const index = new ObjectIndex();
    const build = index.begin();
    put(build, named('01'), 1n);
    index.add(named('02'), 2n);
    index.add(named('03'), 3n);
    put(build, named('03'), 3n);
    index.remove(named('01'), 1n);
    index.finish(build);
    expect([...index.entries()].map(([name]) => parseName(name).id).sort()).toEqual(['02', '03']);
    expect(index.count).toBe(2);
  });

  it('stays empty if the enumeration is abandoned', () => {
    const index = new ObjectIndex();
    const build = index.begin();
    put(build, named('01'), 1n);
    index.abandon(build);
    expect([index.isLoaded, index.handles(nameOf(named('01')))]).toEqual([false, []]);
  });

  it('finds published public keys by id before the enumeration ends, and follows changes', () => {
    const index = new ObjectIndex();
    const half = (id: string, label = '6b'): ObjectName => ({ class: 'public', type: 'ec', id, label });
    const build = index.begin();
    for (const [name, handle] of [[half('01'), 1n] as const, [half('02'), 2n] as const, [named('01'), 3n] as const])
      put(build, name, handle);
    index.add(half('01', '6c'), 4n);
    index.remove(half('02'), 2n);
    expect(index.publicKeys('01')).toEqual([]);
    index.publishPublicKeys(build);
    expect([index.publicKeys('01'), index.publicKeys('02')]).toEqual([[1n, 4n], []]);
    index.finish(build);
    index.remove(half('01'), 1n);
    index.add(half('02'), 5n);
    expect([index.publicKeys('01'), index.publicKeys('02')]).toEqual([[4n], [5n]]);
  });

  it('gets a new version when it changes', () => {
    const index = new ObjectIndex();
    const before = index.version;
    index.add(named('01'), 1n);
    expect(index.version).not.toBe(before);
  });

  it('distinguishes names that differ in one field, and parses them back', () => {
    const names = [named('01'), named(''), named('01', ''), named('', '01'), { ...named('01'), type: 'des3' as const }];
    expect(new Set(names.map(nameOf)).size).toBe(names.length);
    for (const name of names) expect(parseName(nameOf(name))).toEqual(name);
  });
});
