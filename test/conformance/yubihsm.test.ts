import { yubihsm } from '../../src/adapters/yubihsm/adapter.ts';
import { openYubiHsm } from '../support/yubihsm/yubihsm-adapter-devices.ts';
import { hsmDetails } from './hsm-details.ts';
import { keyPairDetails } from './key-pair-details.ts';
import { conformance } from './shipped-suite.ts';

const whole = ['aes-ccm-yubihsm', 'rsa-aes-kwp-yubihsm'];

hsmDetails('yubihsm, simulated', () => openYubiHsm(), {
  trust: 'simulated',
  wrap: ['rsa-aes-kwp-sha1', 'rsa-aes-kwp-sha256', ...whole],
  notWrap: ['rsa-oaep-sha1', 'rsa-oaep-sha256', 'aes-kw', 'aes-kwp'],
});

keyPairDetails('yubihsm, simulated', () => openYubiHsm(), ['rsa-aes-kwp-sha1', 'rsa-aes-kwp-sha256']);
conformance('yubihsm, simulated', yubihsm, () => openYubiHsm(), /triple-DES|HMAC|encrypts data/);
