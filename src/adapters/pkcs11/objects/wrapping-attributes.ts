/**
 * Attributes for `purpose: wrapping`. A wrapping key can only wrap, and an unwrapping key can only unwrap. Many devices
 * also let the private key decrypt by default, and that would reveal every wrapped key in plaintext.
 */
import type { KeyAttributes } from '../../../primitives/keys/key-record.ts';

export const UNWRAPPING_PRIVATE: KeyAttributes = {
  private: true,
  sensitive: true,
  extractable: false,
  unwrap: true,
  decrypt: false,
  sign: false,
  derive: false,
};

export const WRAPPING_PUBLIC: KeyAttributes = {
  wrap: true,
  encrypt: false,
  verify: false,
  derive: false,
};

export const TRANSIT_KEK: KeyAttributes = {
  private: true,
  sensitive: true,
  extractable: false,
  wrap: true,
  unwrap: true,
  encrypt: false,
  decrypt: false,
  sign: false,
  verify: false,
  derive: false,
};
