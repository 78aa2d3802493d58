/**
 * Finds the converted files whose old versions may still be needed, and the words of `allow_lost` that give them up.
 *
 * A word ends in a digest of the results that it is about. So nobody can write it before the conversion, it covers no
 * later one, and it holds on every computer and without the state directory.
 */
import { createHash } from 'node:crypto';
import {
  type Encryption,
  earlierRecords,
  isProven,
  type ReencryptionRecord,
} from '../../device/built-in/file-record.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { Trial } from './copy-trials.ts';
import type { OwnedContext } from './file-context.ts';
import { falseIfUnreadable, listedOn } from './unconverted-files.ts';

export type Doubt = 'unconfirmed' | 'hard-links';

/** The files that one old key has decrypted, and that have the same doubt. */
export interface OldVersions {
  readonly doubt: Doubt;
  readonly word: string;
  readonly original: Encryption;
  readonly paths: readonly string[];
  /** The forms of the files that another key than the one in their row may have encrypted, or that a copy must read. */
  readonly trials: readonly Trial[];
}

interface Conversion {
  readonly doubt: Doubt;
  readonly path: string;
  readonly record: ReencryptionRecord;
  /** False if a digest has confirmed the result since. It stays in the code, so that the word stays the same. */
  readonly isOpen: boolean;
}

export async function oldVersionsOn(serial: string, context: OwnedContext): Promise<readonly OldVersions[]> {
  const groups = new Map<string, Conversion[]>();
  for await (const each of conversionsFrom(serial, context))
    addTo(groups, `${each.doubt} ${locatorName(each.record.original.key)}`, each);
  return [...groups.values()].flatMap(summaryOf);
}

async function* conversionsFrom(serial: string, context: OwnedContext): AsyncIterable<Conversion> {
  const { ledger, owner, readers = [] } = context;
  const devices = new Map([...readers, ...context.devices]);
  for (const { file } of listedOn(serial, ledger)) {
    const { path, manifest } = file;
    // A file that cannot be read counts as unconverted, which keeps the same keys.
    const seen = await owner.observe(path).catch(falseIfUnreadable);
    if (seen === false || seen.current.record === null) continue;
    const { state, record: latest } = seen.current;
    const isInForce = state !== 'none' || (seen.isThere && !seen.isOriginal);
    for (const record of [latest, ...earlierRecords(latest)]) {
      if (record.original.key.serial !== serial) continue;
      // Before a cut-over and after its rollback, the old version is the listed file itself.
      const isReplaced = record !== latest || !seen.isOriginal || seen.hasOriginal;
      if (isReplaced && owner.hasOtherLinks(seen, record)) yield { doubt: 'hard-links', path, record, isOpen: true };
      if (isProven(record) || !(record === latest ? isInForce : seen.isThere)) continue;
      const isOpen = !(await owner.isConfirmed(seen, record, { manifest, devices }));
      yield { doubt: 'unconfirmed', path, record, isOpen };
    }
  }
}

const CODE_DIGITS = 12;

function summaryOf(conversions: readonly Conversion[]): readonly OldVersions[] {
  const open = conversions.filter(({ isOpen }) => isOpen);
  const [first] = open;
  if (first === undefined) return [];
  const { doubt } = first;
  const digest = createHash('sha256');
  for (const result of conversions.map(({ record }) => record.result.sha256).sort()) digest.update(result);
  const word = `${doubt}:${digest.digest('hex').slice(0, CODE_DIGITS)}`;

  const largest = new Map<string, Trial>();
  for (const { record } of open) {
    // A wrong key gives random bytes, so readable content shows that the key was right.
    if (doubt === 'unconfirmed' && record.proof === 'readable') continue;
    const { algorithm, size, iv } = record.original;
    const ivBytes = algorithm === 'aes-gcm' ? iv.length / 2 : undefined;
    const form = { algorithms: [algorithm], listed: algorithm, mayBeDataKey: record.isDataKey === true, ivBytes };
    const name = JSON.stringify(form);
    if (size > (largest.get(name)?.size ?? -1)) largest.set(name, { ...form, size });
  }
  const paths = open.map(({ path }) => path);
  return [{ doubt, word, original: first.record.original, paths, trials: [...largest.values()] }];
}
