import { expect, it } from 'vitest';
import { CKA, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { curveOfParameters } from '../../../../src/primitives/keys/curve.ts';
import type { NamedCurve } from '../../../../src/primitives/keys/key-record.ts';
import { listKeys, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';
import { makeSigningPair } from '../../../support/pkcs11/pkcs11-private-keys.ts';

/** A device that refuses these curves with this error. */
const lacking = (curves: readonly NamedCurve[], value: number) =>
  openStubbed({
    stub: (real) => ({
      C_GenerateKeyPair: async (session, mechanism, publicTemplate, privateTemplate) => {
        const parameters = publicTemplate.find(({ type }) => type === CKA.EC_PARAMS)?.value;
        const curve = parameters === undefined ? undefined : curveOfParameters(parameters);
        if (curve !== undefined && curves.includes(curve)) throw new CryptokiError('C_GenerateKeyPair', value);
        return await real.C_GenerateKeyPair(session, mechanism, publicTemplate, privateTemplate);
      },
    }),
  });

it.each([
  ['CURVE_NOT_SUPPORTED', ['secp256k1'], true],
  ['ATTRIBUTE_VALUE_INVALID', ['secp256k1'], true],
  // The device refuses all temporary pairs, which says nothing about the curve.
  ['ATTRIBUTE_VALUE_INVALID', ['P-256', 'secp256k1'], false],
  ['GENERAL_ERROR', ['secp256k1'], true],
  ['GENERAL_ERROR', ['P-256', 'secp256k1'], false],
] as const)('CKR_%s for a pair on %s blocks keys on secp256k1 in the plan: %s', async (name, curves, isBlocked) => {
  const source = await openStubbed();
  const records = [];
  for (const curve of ['secp256k1', 'P-256']) {
    await makeSigningPair(source.device, curve);
    records.push((await listKeys(source.device, { classes: ['private'] })).find((record) => record.curve === curve));
  }
  const { device, module } = await lacking(curves, CKR[name]);
  const calls = records.map((record) => ({
    like: { kind: 'key', device: 'source', locator: record?.locator, record },
  }));
  const reasons = (await device.preview('unwrap-key', calls, null)).map((findings) =>
    findings.filter(({ level }) => level === 'block').map(({ reason }) => reason),
  );
  expect(reasons).toEqual([isBlocked ? [expect.stringContaining('does not have the curve secp256k1')] : [], []]);
  expect(module.findObjects(module.C_OpenSession(0n), [])).toEqual([]);
});
