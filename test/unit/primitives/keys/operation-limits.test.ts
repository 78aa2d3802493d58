import { createPublicKey } from 'node:crypto';
import { expect, it } from 'vitest';
import { cloudTarget } from '../../../../src/primitives/formats/cloud-packages/cloud-package.ts';
import type { KeyType, Usage } from '../../../../src/primitives/keys/key-record.ts';
import {
  mechanismsLike,
  mustRefuseRawRsa,
  withheldOperations,
} from '../../../../src/primitives/keys/operation-limits.ts';
import { aPrivateKey } from '../../../support/yubihsm/yubihsm-device-keys.ts';

const PKCS1 = '0x1, 0x6, 0x40, 0x41, 0x42, 0x46';
const PSS = '0xd, 0xe, 0x43, 0x44, 0x45, 0x47';

type Row = [
  KeyType,
  capabilities: string,
  uses: Usage[],
  list: string | undefined,
  withheld: string,
  isRawNew: boolean,
];

it.each<Row>([
  ['rsa', 'sign-pss', ['sign'], PSS, 'sign-pkcs', true],
  ['rsa', 'sign-pkcs', ['sign'], PKCS1, 'sign-pss', true],
  ['rsa', 'decrypt-oaep, sign-pss', ['sign', 'decrypt'], `0x9, ${PSS}`, 'sign-pkcs,decrypt-pkcs', true],
  ['rsa', 'decrypt-oaep', ['decrypt'], '0x9', 'decrypt-pkcs', false],
  ['rsa', 'decrypt-pkcs', ['decrypt'], '0x1', 'decrypt-oaep', true],
  ['rsa', 'decrypt-pkcs, sign-pkcs', ['sign', 'decrypt'], PKCS1, 'sign-pss,decrypt-oaep', false],
  // A playbook has added a use.
  ['rsa', 'sign-pss', ['sign', 'decrypt'], `0x1, 0x9, ${PSS}`, 'sign-pkcs', true],
  ['rsa', 'import-wrapped', ['unwrap'], undefined, '', false],
  ['aes', 'decrypt-cbc, encrypt-cbc', ['encrypt', 'decrypt'], '0x1082, 0x1085', 'encrypt-ecb,decrypt-ecb', false],
  ['aes', 'decrypt-ecb', ['decrypt'], '0x1081', 'decrypt-cbc', false],
  ['aes', 'decrypt-cbc, encrypt-ecb', ['encrypt', 'decrypt'], undefined, 'encrypt-cbc,decrypt-ecb', false],
  ['aes', 'decrypt-cbc, decrypt-ecb', ['decrypt'], undefined, '', false],
  ['aes', 'decrypt-cbc', ['decrypt', 'unwrap'], undefined, 'decrypt-ecb', false],
  ['ec', 'sign-ecdsa', ['sign'], undefined, '', false],
])('%s with %s, as a key that may %j', (type, capabilities, uses, ...expected) => {
  const key = { type, restrictions: { capabilities } };
  expect([mechanismsLike(key, uses), withheldOperations(key).join(), mustRefuseRawRsa(key)]).toEqual(expected);
});

it.each([
  [{ capabilities: 'sign-pkcs' }, 'auto', 'pkcs1'],
  [{ capabilities: 'decrypt-pkcs, sign-pss' }, 'auto', 'pss'],
  [{ capabilities: 'sign-pkcs, sign-pss' }, 'auto', 'pss'],
  [{ 'allowed-mechanisms': '0x40' }, undefined, 'pkcs1'],
  [{}, undefined, 'pss'],
  [{ capabilities: 'sign-pkcs' }, 'pss', 'pss'],
])('the package of a key with %j and the choice %s has the padding %s', (restrictions, choice, padding) => {
  const pem = createPublicKey(aPrivateKey('rsa2048')).export({ type: 'spki', format: 'pem' }).toString();
  const like = { locator: { class: 'private', type: 'rsa' }, record: { restrictions } };
  expect(cloudTarget({ like, 'signature-padding': choice }, pem).padding).toBe(padding);
});
