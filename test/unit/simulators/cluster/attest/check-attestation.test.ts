/** Tests valid attestations, and every way in which an attestation can be invalid. */
import { X509Certificate } from 'node:crypto';
import { beforeAll, describe, expect, test } from 'vitest';
import { encodeStatement } from '../../../../../src/simulators/cluster/attestation.ts';
import {
  type AttestationQuestion,
  AttestationRefusal,
  checkAttestation,
  checkChain,
  readRoot,
  type ShownKey,
} from '../../../../../src/simulators/cluster/attestation-check.ts';
import type { Attestation } from '../../../../../src/simulators/cluster/cluster.ts';
import type { ClusterIdentity } from '../../../../../src/simulators/cluster/hsm-certificates.ts';

import {
  DAY_MS,
  hsmOf,
  identityOf,
  issuedByHsm,
  NOW_MS,
  question,
  SHOWN,
  STATEMENT,
  signedBy,
  stated,
  stubbed,
} from '../../../../support/cloudhsm/attestation-fixtures.ts';

let identity: ClusterIdentity;
let foreign: ClusterIdentity;

beforeAll(async () => {
  [identity, foreign] = await Promise.all([identityOf(), identityOf()]);
});

function refusal(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    if (error instanceof AttestationRefusal) return error.message;
    throw error;
  }
  return 'not refused';
}

const ask = (answer: Attestation, changes: Partial<AttestationQuestion> = {}): string =>
  refusal(() => checkAttestation(answer, question(identity.root, changes)));

const chainOf = (node: number): readonly string[] => hsmOf(identity, node).chain;

describe('a valid attestation', () => {
  test('returns the statement and a hash over the whole chain', () => {
    const { statement, chainSha256 } = checkAttestation(stated(identity), question(identity.root));
    expect(statement).toEqual(STATEMENT);
    const root = new X509Certificate(identity.root);
    expect(chainSha256).toBe(checkChain(chainOf(3), root, NOW_MS).sha256);
    expect(chainSha256).not.toBe(checkChain(chainOf(4), root, NOW_MS).sha256);
  });

  test('is possible for a key whose check value the device does not show', () => {
    expect(ask(stated(identity), { shown: { ...SHOWN, kcv: null } })).toBe('not refused');
  });

  test('contains no vendor names in its certificates', () => {
    for (const pem of [identity.root, ...chainOf(3)]) {
      expect(new X509Certificate(pem).subject).toContain('keyferry simulator - not a vendor certificate');
    }
  });
});

describe('a chain is refused', () => {
  const withChain = (chain: readonly string[]): string => ask({ ...stated(identity), chain });

  test('when it leads to another root with the same name', () => {
    expect(ask(stated(foreign))).toMatch(/pinned root has not signed the certificate of .*manufacturing/);
  });

  test('when its intermediate certificate is missing', () => {
    expect(withChain(chainOf(3).slice(0, 1))).toMatch(/issued by .*manufacturing", which is neither in the chain nor/);
  });

  test('when it is in the wrong order', () => {
    expect(withChain([...chainOf(3)].reverse())).toMatch(/was issued by .*root", not by .*HSM 3"/);
  });

  test('when another authority with the same name issued its intermediate certificate', () => {
    expect(withChain([chainOf(3)[0] ?? '', hsmOf(foreign, 3).chain[1] ?? ''])).toMatch(
      /manufacturing" has not signed the certificate of .*HSM 3"/,
    );
  });

  test('when it is empty, too long, or not a certificate', () => {
    expect(withChain([])).toBe('there is no certificate');
    expect(withChain(Array.from({ length: 6 }, () => chainOf(3)[0] ?? ''))).toMatch(/too many/);
    expect(withChain(['nonsense', ...chainOf(3)])).toMatch(/not a certificate|no certificate/);
  });

  test('when an HSM issued one of its certificates', () => {
    expect(withChain(issuedByHsm(identity, 4))).toMatch(/HSM 4" may not issue|was issued by .*HSM 4"/);
  });

  test('when it begins with the certificate of an authority', () => {
    expect(withChain(chainOf(3).slice(1))).toMatch(/belongs to an authority/);
  });

  test('when one byte of a signature or certificate was changed', () => {
    const [leaf = '', issuer = ''] = chainOf(3);
    expect(withChain([stubbed(leaf, (der) => der.length - 1), issuer])).toMatch(/has not signed the certificate/);
    expect(withChain([stubbed(leaf, (der) => der.indexOf('HSM 3') + 4), issuer])).toMatch(
      /has not signed the certificate/,
    );
  });

  test.each([
    ['expired', NOW_MS + 21 * 365 * DAY_MS, /HSM 3" expired on/],
    ['of tomorrow', NOW_MS - 2 * DAY_MS, /HSM 3" is not valid before/],
  ])('that is %s', (_what, nowMs, reason) => {
    expect(ask(stated(identity), { nowMs })).toMatch(reason);
  });

  test('when its root has expired, although the HSM has not', async () => {
    const old = await identityOf(NOW_MS - 31 * 365 * DAY_MS);
    const root = new X509Certificate(old.root);
    expect(refusal(() => checkChain([old.root], root, NOW_MS))).toMatch(/root" expired on/);
  });

  test('when the pinned certificate is not a root', () => {
    const [leaf = '', issuer = ''] = chainOf(3);
    expect(refusal(() => readRoot(leaf))).toMatch(/not the certificate of a certificate authority/);
    expect(refusal(() => readRoot(issuer))).toMatch(/issued by another authority/);
    expect(refusal(() => readRoot(stubbed(identity.root, (der) => der.length - 1)))).toMatch(
      /issued by another authority/,
    );
    expect(refusal(() => readRoot(''))).toMatch(/not a certificate|no certificate/);
  });
});

describe('a statement is refused', () => {
  test('when it was changed after it was signed', () => {
    const altered = encodeStatement({ ...STATEMENT, extractable: true });
    expect(ask({ ...stated(identity), statement: altered })).toMatch(/was not signed with the key/);
  });

  test('when one byte of its signature was changed, or the signature is missing', () => {
    const { signature, ...rest } = stated(identity);
    const changed = signature.map((byte, at) => (at === 9 ? byte ^ 1 : byte));
    expect(ask({ ...rest, signature: changed })).toMatch(/was not signed with the key/);
    expect(ask({ ...rest, signature: new Uint8Array(0) })).toMatch(/was not signed with the key/);
  });

  test('when it comes with the certificate of another HSM of the cluster', () => {
    expect(ask({ ...stated(identity), chain: chainOf(4) })).toMatch(/was not signed with the key/);
  });

  test('when another HSM signed it, under its own name or under the name of this HSM', () => {
    expect(ask(stated(identity, { node: 4 }))).toMatch(/belongs to another HSM/);
    expect(ask(signedBy(identity, 4, encodeStatement(STATEMENT)))).toMatch(/belongs to another HSM/);
    expect(ask(stated(identity, { cluster: 'cluster-other' }))).toMatch(/belongs to another HSM/);
  });

  test('when it answers an earlier request', () => {
    expect(ask(stated(identity), { nonce: new Uint8Array(32) })).toMatch(/another request/);
    expect(ask(stated(identity, { nonce: '' }))).toMatch(/another request/);
  });

  test.each([
    ['no JSON', 'nonsense'],
    ['another value', '[]'],
    ['not in its one form', ` ${Buffer.from(encodeStatement(STATEMENT)).toString()}`],
    ['of another format', Buffer.from(encodeStatement(STATEMENT)).toString().replace('attestation-1', 'attestation-2')],
    ['with a field more', JSON.stringify({ ...STATEMENT, format: 'keyferry-simulated-attestation-1', more: 1 })],
    ['with a field of another type', Buffer.from(encodeStatement(STATEMENT)).toString().replace('786433', '"786433"')],
  ])('that is signed and %s', (_what, text) => {
    expect(ask(signedBy(identity, 3, new TextEncoder().encode(text)))).toMatch(/not a statement about a key/);
  });

  const others: ShownKey = {
    serial: 'SIM9999',
    firmware: '5.1',
    handle: 786_434,
    class: 'private',
    type: 'des3',
    kcv: 'ffffff',
    spkiSha256: 'ab',
    local: false,
    extractable: true,
    sensitive: false,
    neverExtractable: false,
  };
  test.each(Object.keys(others) as (keyof ShownKey)[])('whose %s is not what the device shows', (name) => {
    expect(ask(stated(identity), { shown: { ...SHOWN, [name]: others[name] } })).toMatch(/in the statement, but .* on/);
  });
});
