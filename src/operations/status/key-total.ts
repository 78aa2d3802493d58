/** Counts the keys of a device in the same way for every screen. A key pair counts once. */
import { quantity } from '../../primitives/encoding/quantities.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';

type Countable = Pick<KeyRecord, 'class' | 'isLogin' | 'isCertificate' | 'isMetaObject'>;

export const countsAsKey = (record: Countable): boolean =>
  record.class !== 'public' && record.isLogin !== true && record.isCertificate !== true && record.isMetaObject !== true;

/** Returns for example `4 public keys and 1 login key`, or an empty text if all records count. */
export function uncountedText(records: readonly Countable[]): string {
  const uncounted = records.filter((record) => !countsAsKey(record));
  const publics = uncounted.filter((record) => record.class === 'public').length;
  const certificates = uncounted.filter((record) => record.isCertificate).length;
  const metaObjects = uncounted.filter((record) => record.isMetaObject).length;
  const logins = uncounted.length - publics - certificates - metaObjects;
  return [
    publics > 0 && quantity(publics, 'public key'),
    certificates > 0 && quantity(certificates, 'certificate'),
    metaObjects > 0 && quantity(metaObjects, 'meta object'),
    logins > 0 && quantity(logins, 'login key'),
  ]
    .filter(Boolean)
    .join(' and ');
}
