/**
 * attest: gets a certificate in which the device says that it holds a key, where the key comes from and what it may do.
 * The certificate is compared with what the session shows. The chain ends at the device's own certificate. keyferry
 * does not check that Yubico has issued the device's certificate. That check needs Yubico's root certificates.
 */
import { X509Certificate } from 'node:crypto';
import { ABSENT, blocks, done } from '../../../device/kit/action.ts';
import { key, optionalKey, permanent } from '../../../device/kit/arguments.ts';
import { leavesNothing } from '../../../device/kit/predictions.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { getOpaque, signAttestationCertificate, unpackedCertificate } from '../commands/objects.ts';
import { spkiOf } from '../objects/fingerprints.ts';
import { type HsmObject, isLocal, labelHexOf, objectInWords } from '../objects/key-model.ts';
import { locate } from '../objects/locate.ts';
import { sessionLacks } from '../objects/request-checks.ts';
import { isEd25519 } from '../wire/algorithms.ts';
import { capabilityNames } from '../wire/capabilities.ts';
import { idHex } from '../wire/object-names.ts';
import { domainsText, OBJECT_TYPE, type ObjectInfo, originName } from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';
import { certificateFacts } from './attestation-certificate.ts';

function unattestable(info: ObjectInfo): string | null {
  const isAsymmetric = info.type === OBJECT_TYPE['asymmetric-key'] && !isEd25519(info.algorithm);
  return isAsymmetric ? null : `the device attests RSA and EC keys, not the ${objectInWords(info)}`;
}

function parseCertificate(hsm: YubiHsm, der: Uint8Array, whose: string): X509Certificate {
  try {
    return new X509Certificate(der);
  } catch (cause) {
    throw hsm.fail('attestation-failed', `the certificate of ${whose} cannot be read.`, { cause });
  }
}

/**
 * Says what is wrong with the certificate. Returns null if the attesting key has signed it and it agrees with the
 * device.
 */
async function problemWithCertificate(
  hsm: YubiHsm,
  object: HsmObject,
  certificate: Uint8Array,
  issuer: X509Certificate,
): Promise<string | null> {
  const { info } = object;
  const certificateOfKey = parseCertificate(hsm, certificate, `the ${objectInWords(info)}`);
  if (!certificateOfKey.verify(issuer.publicKey)) return 'the certificate is not signed by the attesting key';
  const spki = new Uint8Array(certificateOfKey.publicKey.export({ type: 'spki', format: 'der' }));
  if (spkiSha256(spki) !== spkiSha256(await spkiOf(hsm, object))) return 'the certificate is for another public key';
  const facts = certificateFacts(certificate);
  if (facts === null) return 'its extensions cannot be read';
  const comparisons = [
    ['serial number', facts.serial, Number(hsm.serial)],
    ['firmware', facts.firmware, hsm.firmware],
    ['origin', facts.origin, info.origin],
    ['domains', facts.domains, info.domains],
    ['capabilities', facts.capabilities, info.capabilities],
    ['id', facts.id, info.id],
    ['label', facts.label, labelHexOf(info)],
  ] as const;
  const differingNames = comparisons.filter(([, actual, expected]) => actual !== expected).map(([name]) => name);
  return differingNames.length === 0
    ? null
    : `its values for ${differingNames.join(', ')} differ from those that the device reports for the key`;
}

export const attest = yubihsmAction({
  spec: {
    name: 'attest',
    summary: 'Get a certificate about the origin and rights of a key from the device, and check it',
    predict: leavesNothing,
    // The certificate is evidence that must outlive the device, and the journal keeps only the outputs of steps that
    // change something. Repeating the call is safe.
    effect: 'change',
    input: object({
      key: key('The asymmetric key'),
      attester: optionalKey("The attesting key; absent: the device's own"),
    }),
    outputs: {
      certificate: permanent('string', 'The certificate (PEM)'),
      issuer_certificate: permanent('string', 'That of the attesting key (PEM)'),
      serial: permanent('string', 'Serial number of the device, as certified'),
      firmware: permanent('string', 'Firmware, as certified'),
      id: permanent('string', 'Object id, four hex digits'),
      origin: permanent('string', 'generated, imported, or either with "imported under wrap"'),
      is_local: permanent('bool', 'Generated on this device and never outside it under wrap'),
      domains: permanent('string', 'Domains'),
      capabilities: permanent('list', 'Capabilities'),
      spki_sha256: permanent('string', 'SHA-256 of the public key (SPKI), hex'),
    },
  },
  async preview(hsm, { key }) {
    const session = sessionLacks(hsm, 'sign-attestation-certificate');
    return blocks(session, key === undefined ? null : unattestable((await locate(hsm, key)).info));
  },
  async perform(hsm, { args: { key, attester } }) {
    const object = await locate(hsm, key);
    const { info } = object;
    const problem = unattestable(info);
    if (problem !== null) throw hsm.fail('capability-missing', `${problem}.`);
    const attesterId = attester === undefined ? 0 : (await locate(hsm, attester)).info.id;
    const what = `attest the ${objectInWords(info)}`;
    const der = await hsm.call(signAttestationCertificate, { id: info.id, attesterId }, what);
    const issuerDer = await hsm.call(getOpaque, { id: attesterId }, 'read the certificate of the attesting key');
    const issuer = parseCertificate(hsm, unpackedCertificate(issuerDer), 'the attesting key');
    const flaw = await problemWithCertificate(hsm, object, der, issuer);
    if (flaw !== null) throw hsm.fail('attestation-failed', `could not ${what}: ${flaw}.`);
    return done({
      certificate: parseCertificate(hsm, der, `the ${objectInWords(info)}`).toString(),
      issuer_certificate: issuer.toString(),
      serial: hsm.serial,
      firmware: hsm.firmware,
      id: idHex(info.id),
      origin: originName(info.origin),
      is_local: isLocal(info),
      domains: domainsText(info.domains),
      capabilities: capabilityNames(info.capabilities),
      spki_sha256: spkiSha256(await spkiOf(hsm, object)),
    });
  },
  reconcile: async () => ABSENT,
});
