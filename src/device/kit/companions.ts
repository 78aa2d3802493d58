/**
 * The actions of the contracts for the companions of a private key, on devices that keep a pair in one object and
 * store no certificates for it. A certificate is never dropped without a word.
 */

import { X509Certificate } from 'node:crypto';
import { type Certificates, nameIn, ownCertificates } from '../../primitives/formats/certificates/certificates.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { Finding, Outputs } from '../adapter.ts';
import { WITHOUT_CERTIFICATES } from '../certificate-room.ts';
import type { ActingConnection } from './acting-device.ts';
import { type Action, actionsOver, block, done, note, routineNote } from './action.ts';
import { EXPORT_CERTIFICATES, IMPORT_CERTIFICATES, IMPORT_PUBLIC_HALF, REPORT_CERTIFICATES } from './contracts.ts';

export const certificatesInWords = ({ length }: readonly unknown[]): string =>
  length === 1 ? '1 certificate' : `${length} certificates`;

export const certificateOutputs = (data: Certificates): Outputs => ({
  data,
  pem: ownCertificates(data)
    .map(({ der }) => new X509Certificate(der).toString())
    .join(''),
});

/** For the preview of export-certificates. Later steps are previewed with the certificates. */
export function certificateFindings(data: Certificates): readonly Finding[] {
  const { certificates, issuers = [] } = data;
  // A condition of a later step may ask whether there is a certificate.
  if (certificates.length === 0) return [{ ...note(''), outputs: { pem: '' } }];
  const also = issuers.length === 0 ? '' : `, and ${certificatesInWords(issuers)} of its issuers`;
  const own = ownCertificates(data);
  const strays = certificates.filter(({ isStray }) => isStray);
  return [
    {
      ...routineNote(own.length === 0 ? '' : `has ${certificatesInWords(own)}${also}`),
      outputs: certificateOutputs(data),
    },
    ...strays.map((stray) =>
      note(`the certificate of ${nameIn(stray)} has its id, but another public key, so it goes only with a copy`),
    ),
  ];
}

export interface CertificateSource<Connection> {
  /** Absent: keys have no certificates. */
  readonly read?: (connection: Connection, key: KeyRef) => Promise<Certificates>;
  /** Returns a sentence for each kind of object that no key takes along. Absent: the plan names none. */
  readonly report?: (connection: Connection) => Promise<readonly string[]>;
}

export function sourceCompanions<Connection>(source: CertificateSource<Connection> = {}): Action<Connection>[] {
  const { read = async () => ({ kind: 'certificates', certificates: [] }), report = async () => [] } = source;
  const action = actionsOver<Connection>();
  return [
    action({
      spec: EXPORT_CERTIFICATES,
      preview: async (connection, { key }) =>
        key === undefined ? [] : certificateFindings(await read(connection, key)),
      perform: async (connection, { args }) => done(certificateOutputs(await read(connection, args.key))),
    }),
    action({
      spec: REPORT_CERTIFICATES,
      preview: async (connection) => (await report(connection)).map(note),
      perform: async () => done({}),
    }),
  ];
}

export function targetCompanions<Connection extends ActingConnection>(): Action<Connection>[] {
  const action = actionsOver<Connection>();
  const refusal = ({ name = 'the device' }: Connection, { certificates }: Certificates): string | null =>
    certificates.length === 0
      ? null
      : `has ${certificatesInWords(certificates)}, but keyferry stores none on ${name}; ${WITHOUT_CERTIFICATES}`;
  return [
    action({
      spec: {
        ...IMPORT_PUBLIC_HALF,
        summary: 'Do nothing, because the private key brings its public key',
        effect: 'read',
      },
      perform: async () => done({}),
    }),
    action({
      spec: { ...IMPORT_CERTIFICATES, summary: 'Check that the key has no certificates to lose', effect: 'read' },
      preview(connection, { certificates }) {
        const reason = certificates && refusal(connection, certificates);
        return reason ? [{ ...block(reason), cause: 'lost-certificates' }] : [];
      },
      async perform(connection, { args }) {
        const reason = refusal(connection, args.certificates);
        if (reason !== null) throw connection.fail('capability-missing', `the key ${reason}.`);
        return done({});
      },
    }),
  ];
}
