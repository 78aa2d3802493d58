/**
 * Moves an object for each row of the tables of PKCS#11 attributes from SoftHSM to each kind of target. The token that
 * stands for the target `pkcs11` is SoftHSM too, and is read without keyferry. Each test has one target in CI.
 */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ulongAttribute, ulongBytes } from '../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKM, CKO, LUNA_CKA } from '../../../src/adapters/pkcs11/module/constants.ts';
import type { Cryptoki, Handle } from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import { encodeTemplate } from '../../../src/adapters/pkcs11/module/nested-template.ts';
import { KEY_ATTRIBUTES, OBJECT_ATTRIBUTES } from '../../../src/adapters/pkcs11/objects/attribute-table.ts';
import { rowOf } from '../../../src/device/properties/property-table.ts';
import type { CheckDocument } from '../../../src/operations/report/documents.ts';
import { parametersOf } from '../../../src/primitives/keys/curve.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';
import { INPUTS, playRows, type RowKey, rowsWithoutKey } from '../../support/migration/property-rows.ts';
import {
  newTarget,
  newToken,
  onSoftHsm,
  TARGETS,
  type Target,
  type TestDevice,
} from '../../support/migration/property-targets.ts';
import { generateSecret } from '../../support/pkcs11/application-keys.ts';
import { type AttributeKey, type TemplateValues, template } from '../../support/pkcs11/cryptoki-templates.ts';
import { everyNth } from '../../support/runner/sizes.ts';

const between = (source: TestDevice, target: TestDevice): MigrationFixture =>
  new MigrationFixture(source.entry + target.entry, { ...source.env, ...target.env });

const attributeOf = (row: string): AttributeKey => row.toUpperCase().replaceAll('-', '_') as AttributeKey;

/** Returns the values of these rows in hex. */
const read = (token: string, search: TemplateValues, rows: readonly string[]): Promise<readonly string[]> =>
  onSoftHsm(token, async (module, session) => {
    const [handle = 0n] = await module.findObjects(session, template(search));
    const readings = await module.C_GetAttributeValue(
      session,
      handle,
      rows.map((row) => CKA[attributeOf(row)]),
    );
    return readings.map(({ value }, at) => `${rows[at]}=${value && Buffer.from(value).toString('hex')}`);
  });

interface TokenKey extends RowKey {
  readonly values: TemplateValues;
  readonly isPair?: true;
}

const ON_TOKENS: readonly Target[] = ['pkcs11'];
const NAME = Buffer.from('300e310c300a06035504030c03776562', 'hex');
const nested = encodeTemplate(template({ EXTRACTABLE: false }));
const restricted = (row: string, values: TemplateValues, keptOn = ON_TOKENS): TokenKey => ({
  label: row,
  rows: [row],
  values,
  keptOn,
});
const HISTORY = ['local', 'always-sensitive', 'never-extractable', 'key-gen-mechanism', 'unique-id'];

const KEYS: readonly TokenKey[] = [
  { label: 'plain', rows: ['label', 'id', 'token', 'key-type', 'encrypt', 'decrypt'], values: {} },
  { label: 'generated', rows: [...HISTORY, 'extractable', 'value-len', 'check-value'], values: {} },
  { label: 'open', rows: ['private'], values: { PRIVATE: false } },
  {
    label: 'pair',
    rows: ['sign', 'subject', 'sign-recover', 'public-key-info'],
    values: { SUBJECT: NAME, SIGN_RECOVER: true },
    isPair: true,
  },
  { label: 'readable', rows: ['sensitive'], values: { SENSITIVE: false }, keptOn: ON_TOKENS },
  { label: 'trusted', rows: ['trusted'], values: { PRIVATE: false, TRUSTED: true } },
  restricted('allowed-mechanisms', { ALLOWED_MECHANISMS: ulongBytes(CKM.AES_ECB) }),
  { ...restricted('always-authenticate', { ALWAYS_AUTHENTICATE: true }), isPair: true },
  restricted('wrap-template', { WRAP_TEMPLATE: nested }),
  restricted('unwrap-template', { UNWRAP_TEMPLATE: nested }),
  // keyferry has no trusted wrapping key, so only a successor can get this attribute.
  { ...restricted('wrap-with-trusted', { WRAP_WITH_TRUSTED: true, EXTRACTABLE: false }), isReplaced: true },
  restricted('copyable', { COPYABLE: false }),
  restricted('modifiable', { MODIFIABLE: false }),
  // No rollback could delete such a copy.
  restricted('destroyable', { DESTROYABLE: false }, []),
  // SoftHSM cannot read the dates of a private object.
  restricted('start-date', { START_DATE: '20260101' }, []),
  restricted('end-date', { END_DATE: '20991231' }, []),
];

/** SoftHSM has neither attribute, so these keys are on a simulated Luna. */
const SIMULATED_KEYS: readonly RowKey[] = [
  { label: 'counted', rows: ['usage-limit'] },
  { label: 'deriving', rows: ['derive-template'] },
];
/** These keys have tests of their own below. */
const USES = ['verify', 'wrap', 'unwrap', 'derive'];

const NO_USE = { SIGN: false, DECRYPT: false, UNWRAP: false, DERIVE: false };

async function createKey(module: Cryptoki, session: Handle, { label, values, isPair }: TokenKey): Promise<void> {
  const name = { TOKEN: true, LABEL: label, ID: randomBytes(2) };
  const usual = { ...name, PRIVATE: true, SENSITIVE: true, EXTRACTABLE: true, ...NO_USE };
  if (isPair) {
    const half = template({ ...name, VERIFY: true, EC_PARAMS: parametersOf('P-256') });
    await module.C_GenerateKeyPair(
      session,
      { type: CKM.EC_KEY_PAIR_GEN },
      half,
      template({ ...usual, SIGN: true, ...values }),
    );
    return;
  }
  const uses = { ENCRYPT: true, DECRYPT: true, VERIFY: false, WRAP: false };
  await module.C_GenerateKey(
    session,
    { type: CKM.AES_KEY_GEN },
    template({ VALUE_LEN: 32, ...usual, ...uses, ...values }),
  );
}

async function tokenWith(keys: readonly TokenKey[]): Promise<TestDevice> {
  const source = newToken('source');
  for (const isOfficer of [false, true])
    await onSoftHsm(
      source.token,
      async (module, session) => {
        for (const key of keys) if ((key.values.TRUSTED === true) === isOfficer) await createKey(module, session, key);
      },
      isOfficer,
    );
  return source;
}

test('each row of the table of keys has a key', () =>
  expect(rowsWithoutKey(KEY_ATTRIBUTES, [...KEYS, ...SIMULATED_KEYS, { rows: USES }])).toEqual([]));

// The document of a plan has only its most frequent reasons, so the keys move in groups.
const GROUPS = {
  'first restrictions': KEYS.filter(({ keptOn }) => keptOn !== undefined).slice(0, 5),
  'last restrictions': KEYS.filter(({ keptOn }) => keptOn !== undefined).slice(5),
  'other attributes': KEYS.filter(({ keptOn }) => keptOn === undefined),
};
const MOVES = everyNth(4, TARGETS).flatMap((target) =>
  Object.entries(GROUPS).map(([group, keys]) => ({ target, group, keys })),
);

test.each(MOVES)(
  'to $target, the $group of keys arrive, are harmless, or are named losses',
  async ({ target, keys }) => {
    const [source, other] = [await tokenWith(keys), await newTarget(target)];
    await playRows({ fixture: between(source, other), table: KEY_ATTRIBUTES, keys, target });
    for (const { label, rows, keptOn, isPair } of target === 'pkcs11' ? keys : []) {
      const arriving = rows.filter((row) => keptOn?.includes(target) ?? 'arrives' in rowOf(KEY_ATTRIBUTES, row));
      // SoftHSM computes neither for an unwrapped key. The run has compared the material.
      const shown = arriving.filter((row) => row !== 'value-len' && row !== 'check-value');
      if (shown.length === 0) continue;
      const search = { LABEL: label, CLASS: isPair ? CKO.PRIVATE_KEY : CKO.SECRET_KEY };
      expect(await read(other.token, search, shown)).toEqual(await read(source.token, search, shown));
    }
  },
  240_000,
);

test.each(everyNth(4, TARGETS, 2))('to %s, a usage limit and a derive template are named losses', async (target) => {
  const { entry, env } = await newTarget(target);
  const fixture = new MigrationFixture(simulated('source', 'luna-classic', ', key-export: true') + entry, env);
  await generateSecret(fixture, 'counted', {
    more: [ulongAttribute(LUNA_CKA.USAGE_LIMIT, 500), ulongAttribute(LUNA_CKA.USAGE_COUNT, 0)],
  });
  await generateSecret(fixture, 'deriving', { attributes: { DERIVE_TEMPLATE: nested } });
  await playRows({ fixture, table: KEY_ATTRIBUTES, keys: SIMULATED_KEYS, target, options: ['--allow-plaintext'] });
});

test.each(everyNth(4, TARGETS, 2))(
  'to %s, each further use arrives, or the plan and the check ask for its name',
  async (target) => {
    const source = await tokenWith(
      USES.map((use) => ({ label: use, rows: [use], values: { [attributeOf(use)]: true } })),
    );
    const fixture = between(source, await newTarget(target));
    fixture.describe(`inputs: ${JSON.stringify({ ...INPUTS[target] })}`);
    const plan = JSON.parse((await fixture.keyferry('migrate', '--dry-run', '--json')).stdout);
    await fixture.keyferry('migrate', '--yes');
    const { items }: CheckDocument = JSON.parse((await fixture.keyferry('check', '--items', '--json')).stdout);
    for (const use of USES) {
      const hasUse = (await fixture.labels('target', `key.${use}`)).length > 0;
      const isAnnounced = RegExp(`not be able to [a-z ]*\\b${use}\\b`).test(plan.cannotBeUndone.join());
      const { finding, reason } = items.find(({ label }) => label === use) ?? {};
      // For AWS KMS, the check first asks for an escrow copy.
      const isAsked = finding === (target === 'kms' && !hasUse ? 'service-need' : 'lost-use');
      expect([use, isAnnounced, isAsked], reason).toEqual([use, !hasUse, !hasUse]);
    }
  },
);

test('a readable value stays readable, and the escrow copy of a hardened key stays exportable', async () => {
  const keys = KEYS.filter(({ label }) => label === 'readable' || label === 'plain');
  const [source, target, spare] = [await tokenWith(keys), newToken('target'), newToken('spare')];
  const fixture = new MigrationFixture(source.entry + target.entry + spare.entry, source.env);
  fixture.describe('escrow: spare\ndecisions: [{ keys: [plain], extractable: false }]');
  await fixture.migrate(0);
  const exportOf = (token: string) => read(token, { LABEL: 'plain' }, ['extractable']);
  expect([await exportOf(target.token), await exportOf(spare.token)]).toEqual([['extractable=00'], ['extractable=01']]);
  const value = (token: string) => read(token, { LABEL: 'readable' }, ['value']);
  expect(await value(source.token)).toEqual([expect.stringMatching(/=[0-9a-f]{64}$/)]);
  expect(await value(target.token)).toEqual(await value(source.token));
  await fixture.json(0, 'check');
});

function objectsIn(fixture: MigrationFixture): readonly TemplateValues[] {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  fixture.write('web.pem', privateKey.export({ format: 'pem', type: 'pkcs8' }));
  const der = execFileSync('openssl', [
    'req',
    '-x509',
    '-key',
    join(fixture.dir, 'web.pem'),
    '-subj',
    '/CN=web',
    '-outform',
    'der',
  ]);
  const numbers = {
    MODULUS: Buffer.from(publicKey.export({ format: 'jwk' }).n ?? '', 'base64url'),
    PUBLIC_EXPONENT: Uint8Array.of(1, 0, 1),
  };
  const usual = {
    TOKEN: true,
    PRIVATE: false,
    ID: 'id',
    SUBJECT: NAME,
    START_DATE: '20260101',
    END_DATE: '20991231',
    TRUSTED: true,
  };
  const [hash, uses] = [
    Buffer.alloc(20, 7),
    { ENCRYPT: true, VERIFY: false, WRAP: true, DERIVE: true, VERIFY_RECOVER: true },
  ];
  return [
    {
      ...{ CLASS: CKO.CERTIFICATE, CERTIFICATE_TYPE: 0, LABEL: 'anchor', VALUE: der, ...usual },
      ...{ ISSUER: NAME, SERIAL_NUMBER: Uint8Array.of(2, 1, 9), CERTIFICATE_CATEGORY: 2, URL: 'https://ca.example/1' },
      ...{
        HASH_OF_SUBJECT_PUBLIC_KEY: hash,
        HASH_OF_ISSUER_PUBLIC_KEY: hash,
        NAME_HASH_ALGORITHM: CKM.SHA256,
        JAVA_MIDP_SECURITY_DOMAIN: 1,
      },
    },
    {
      ...{ CLASS: CKO.PUBLIC_KEY, KEY_TYPE: CKK.RSA, LABEL: 'partner', ...numbers, ...usual, ...uses },
      ...{ ALLOWED_MECHANISMS: ulongBytes(CKM.RSA_PKCS_OAEP), WRAP_TEMPLATE: nested },
      PUBLIC_KEY_INFO: publicKey.export({ format: 'der', type: 'spki' }),
    },
    {
      ...{ CLASS: CKO.DATA, TOKEN: true, PRIVATE: false, LABEL: 'wallet', APPLICATION: 'shop', VALUE: 'some settings' },
      ...{ OBJECT_ID: Uint8Array.of(6, 1, 42), COPYABLE: false, DESTROYABLE: false, MODIFIABLE: false },
    },
  ];
}

// Only a token takes these objects. modules/nss-trust.long.test.ts has the row nss-trust.
test('each attribute of the other objects arrives on a token, and a mark of trust keeps the old one', async () => {
  const [source, target] = [newToken('source'), newToken('target')];
  const fixture = between(source, target);
  const objects = objectsIn(fixture);
  await onSoftHsm(
    source.token,
    async (module, session) => {
      for (const values of objects) await module.C_CreateObject(session, template(values));
    },
    true,
  );
  const rowsOf = (values: TemplateValues): string[] =>
    Object.keys(OBJECT_ATTRIBUTES).filter((row) => attributeOf(row) in values);
  expect(
    rowsWithoutKey(
      OBJECT_ATTRIBUTES,
      objects.map((each) => ({ rows: rowsOf(each) })),
    ),
  ).toEqual(['local', 'key-gen-mechanism', 'nss-trust']);

  const { stdout } = await fixture.keyferry('migrate', '--yes', '--allow-plaintext');
  expect(
    stdout.match(/can do less +1 (certificate|public key) .* trusted true -> false.*allow_lost names trusted/g),
    stdout,
  ).toHaveLength(2);
  for (const values of objects) {
    const rows = rowsOf(values).filter((row) => row !== 'trusted' && row !== 'destroyable');
    expect(await read(target.token, { LABEL: values.LABEL }, rows)).toEqual(
      await read(source.token, { LABEL: values.LABEL }, rows),
    );
  }
  const { items } = await fixture.json<CheckDocument>(5, 'check', '--items');
  expect(items.filter(({ mayGo }) => !mayGo).map(({ finding }) => finding)).toEqual(['lost-use', 'lost-use']);
  expect((await fixture.keyferry('check')).stdout).toContain('allow-lost: "trusted"');
  fixture.describe('inputs: { allow_lost: trusted }');
  await fixture.json(0, 'check');
});
