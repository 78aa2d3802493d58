/**
 * Writes the keys of a survey as a cryptographic bill of materials (CycloneDX 1.6, "cryptographic-asset"). The document
 * is meant for people outside the team, so it has no check values and no fingerprints, not even in its references.
 */

import { randomUUID, X509Certificate } from 'node:crypto';
import { type KeyRecord, keyKind, locatorName, shownLabel, usesIn } from '../../../primitives/keys/key-record.ts';
import { hasUnknownUses } from '../../../primitives/keys/unknown-uses.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import { packageVersion } from '../../project/package-files.ts';
import type { SurveyedKey } from './survey.ts';
import type { DeviceSurvey } from './survey-device.ts';

export const CYCLONEDX_START = '{"bomFormat":"CycloneDX"';

const DEVICE = 'device';

/** Yields a line for each component and each dependency, so that the text is never in memory as a whole. */
export function* surveyCyclonedx({ source, keys, certificates }: DeviceSurvey): Iterable<string> {
  const { settings, description } = source;
  const { adapter, driver } = settings;
  const head = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    serialNumber: `urn:uuid:${randomUUID()}`,
    version: 1,
    metadata: {
      timestamp: new Date().toISOString(),
      tools: { components: [{ type: 'application', name: 'keyferry', version: packageVersion() }] },
      component: {
        type: 'device',
        'bom-ref': DEVICE,
        name: settings.name,
        properties: properties({ adapter, driver, model: description.model, serial: description.serial }),
      },
    },
  };
  const listed = keys.map((key, index) => ({ ...key, ref: `key/${index + 1}`, algorithm: algorithmOf(key.record) }));
  const algorithms = new Map(listed.map(({ algorithm }) => [algorithm['bom-ref'], algorithm]));
  const privateKeys = groupBy(
    listed.filter(({ record }) => record.class === 'private'),
    ({ record }) => locatorName(record.locator),
  );
  const certified = [...certificates]
    .flatMap(([name, pems]) => {
      // The survey knows certificates by the name of their key, which says nothing if several keys have this name.
      const owners = privateKeys.get(name) ?? [];
      return pems.map((pem) => ({ pem, dependsOn: owners.length === 1 ? owners.map(({ ref }) => ref) : [] }));
    })
    .map((certificate, index) => ({ ...certificate, ref: `certificate/${index + 1}` }));
  function* components(): Iterable<object> {
    yield* algorithms.values();
    for (const key of listed) yield keyComponent(key, key.ref, key.algorithm['bom-ref']);
    for (const { pem, ref } of certified) yield certificateComponent(pem, ref);
  }
  yield `${JSON.stringify(head).slice(0, -1)},"components":[`;
  yield* jsonItems(components());
  yield '],"dependencies":[';
  yield* jsonItems([
    { ref: DEVICE, dependsOn: [...listed, ...certified].map(({ ref }) => ref) },
    ...[...algorithms.keys()].map((ref) => ({ ref, dependsOn: [] })),
    ...listed.map(({ ref, algorithm }) => ({ ref, dependsOn: [algorithm['bom-ref']] })),
    ...certified.map(({ ref, dependsOn }) => ({ ref, dependsOn })),
  ]);
  yield ']}';
}

function* jsonItems(items: Iterable<object>): Iterable<string> {
  let separator = '';
  for (const item of items) {
    yield `${separator}${JSON.stringify(item)}`;
    separator = ',';
  }
}

/** Names and values for facts that have no field in CycloneDX. A list repeats its name. */
const properties = (facts: Readonly<Record<string, string | readonly string[]>>): readonly object[] =>
  Object.entries(facts).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => (value === '' ? [] : [{ name: `keyferry:${name}`, value }])),
  );

interface Asset {
  readonly type: 'cryptographic-asset';
  readonly 'bom-ref': string;
  readonly name: string;
  readonly cryptoProperties: object;
  readonly properties?: readonly object[];
}

const asset = (ref: string, name: string, cryptoProperties: object): Asset => ({
  type: 'cryptographic-asset',
  'bom-ref': ref,
  name,
  cryptoProperties,
});

const MATERIAL_TYPES: Readonly<Record<string, string>> = {
  secret: 'secret-key',
  private: 'private-key',
  public: 'public-key',
};

function keyComponent({ record, route, concerns }: SurveyedKey, ref: string, algorithmRef: string): Asset {
  const relatedCryptoMaterialProperties = {
    type: MATERIAL_TYPES[record.class] ?? 'other',
    id: record.id || undefined,
    size: record.bits || undefined,
    algorithmRef,
  };
  const name = shownLabel(record) || record.certificateLabel || record.id || 'key without a name';
  const usage = [...usesIn(record.attributes), ...(hasUnknownUses(record) ? ['unknown'] : [])];
  const facts = { usage, exportable: String(record.exportable), route, concern: concerns };
  return {
    ...asset(ref, name, { assetType: 'related-crypto-material', relatedCryptoMaterialProperties }),
    properties: properties(facts),
  };
}

/**
 * The first pattern that fits `keyKind` gives the primitive, and the NIST category of the strength against quantum
 * computers. 0 means none. A missing number means that keyferry does not know it.
 */
const PRIMITIVES: readonly (readonly [kind: RegExp, primitive: string, quantumLevel?: number])[] = [
  [/^aes-128$/, 'block-cipher', 1],
  [/^aes-192$/, 'block-cipher', 3],
  [/^aes-256$/, 'block-cipher', 5],
  [/^aes\b/, 'block-cipher'],
  [/^des/, 'block-cipher', 0],
  [/^hmac/, 'mac'],
  [/^rsa/, 'pke', 0],
  [/^(ec\b|ed25519|ed448|dsa)/, 'signature', 0],
  [/^(x25519|x448|dh)/, 'key-agree', 0],
  [/^(ml|slh)-dsa/, 'signature'],
  [/^ml-kem/, 'kem'],
];

function algorithmOf(record: KeyRecord): Asset {
  const { type, bits, curve, attributes } = record;
  const kind = keyKind(record);
  const [, usual = 'unknown', nistQuantumSecurityLevel] = PRIMITIVES.find(([pattern]) => pattern.test(kind)) ?? [];
  const isAgreeing = type === 'ec' && attributes.derive === true && !attributes.sign && !attributes.verify;
  const primitive = isAgreeing ? 'key-agree' : usual;
  const name = type === 'ec' && curve !== undefined ? `EC-${curve}` : kind.toUpperCase();
  const parameterSetIdentifier = bits === 0 || record.algorithm !== undefined ? undefined : String(bits);
  return asset(`algorithm/${name}/${primitive}`, name, {
    assetType: 'algorithm',
    algorithmProperties: { primitive, parameterSetIdentifier, curve, nistQuantumSecurityLevel },
  });
}

function certificateComponent(pem: string, ref: string): Asset {
  const { subject, issuer, validFrom, validTo } = new X509Certificate(pem);
  // Node.js has no text for an empty name.
  const oneLine = (name: string | undefined): string => (name ?? '').replaceAll('\n', ', ');
  return asset(ref, oneLine(subject) || 'certificate without a subject', {
    assetType: 'certificate',
    certificateProperties: {
      subjectName: oneLine(subject),
      issuerName: oneLine(issuer),
      notValidBefore: new Date(validFrom).toISOString(),
      notValidAfter: new Date(validTo).toISOString(),
      certificateFormat: 'X.509',
    },
  });
}
