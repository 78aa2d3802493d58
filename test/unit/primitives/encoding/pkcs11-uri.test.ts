import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parsePkcs11Uri, pkcs11Uri } from '../../../../src/primitives/encoding/pkcs11-uri.ts';

describe('PKCS#11 URIs', () => {
  it('decodes texts as UTF-8 and the id as bytes', () => {
    const uri = 'pkcs11:token=Z%C3%BCrich%3B%201;id=%00%ffA;type=private?module-path=/lib/p11.so&pin-source=file:/pin';
    expect(parsePkcs11Uri(uri)).toEqual({
      path: { token: 'Zürich; 1', id: Uint8Array.of(0, 255, 65), type: 'private' },
      query: { 'module-path': '/lib/p11.so', 'pin-source': 'file:/pin' },
    });
    expect(parsePkcs11Uri('pkcs11:')).toEqual({ path: {}, query: {} });
  });

  it('writes every byte of an id encoded', () => {
    expect(pkcs11Uri({ type: 'cert', object: 'a b', id: Uint8Array.of(65), 'module-path': '/a&b.so' })).toBe(
      'pkcs11:id=%41;object=a%20b;type=cert?module-path=/a%26b.so',
    );
  });

  it('reads what it writes', () => {
    fc.assert(
      fc.property(fc.string({ unit: 'binary' }), fc.uint8Array(), fc.string(), (object, id, file) => {
        expect(parsePkcs11Uri(pkcs11Uri({ object, id, 'module-path': file }))).toEqual({
          path: { object, id },
          query: { 'module-path': file },
        });
      }),
    );
  });

  it.each([
    ['token=s3cret', 'begins with pkcs11:'],
    ['pkcs11:token=a?pin-value=1&s3cret=2', 'pin-value'],
    ['pkcs11:token=a&PIN-VALUE=s3cret', 'pin-value'],
    ['pkcs11:token=a;s3cret', 'name=value'],
    ['pkcs11:token=a;token=s3cret', 'token twice'],
    ['pkcs11:token=s3cret%', 'percent-encoded'],
    ['pkcs11:id=s3cret%0', 'percent-encoded'],
    ['pkcs11:pin=s3cret', 'unknown attribute pin'],
    ['pkcs11:module-path=s3cret', 'after the ?'],
    ['pkcs11:?token=s3cret', 'before the ?'],
    ['pkcs11:type=s3cret', 'must be one of'],
    ['pkcs11:slot-id=s3cret', 'decimal number'],
  ])('refuses %s without repeating a value', (uri, problem) => {
    expect(parsePkcs11Uri(uri)).toContain(problem);
    expect(parsePkcs11Uri(uri)).not.toContain('s3cret');
  });
});
