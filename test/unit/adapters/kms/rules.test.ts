/**
 * Tests the decisions about KMS that keyferry makes without a request: routes, policies, expiry times, tags, and the
 * meaning of errors.
 */
import { describe, expect, it } from 'vitest';
import { asKmsError } from '../../../../src/adapters/kms/errors.ts';
import { expiresOn, hasImportedExpiry, parseExpiry } from '../../../../src/adapters/kms/expiry.ts';
import { trustOf } from '../../../../src/adapters/kms/identity.ts';
import {
  type PolicyPeople,
  principalProblem,
  reviewPolicy,
  wizardPolicy,
} from '../../../../src/adapters/kms/key-policy.ts';
import { ownTags, sourceDigest, tagProblems } from '../../../../src/adapters/kms/key-tags.ts';
import type { OperationName } from '../../../../src/adapters/kms/operations.ts';
import { blobProblem, routeProblem, specForSource, specMismatch } from '../../../../src/adapters/kms/routes.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { sourceKey } from '../../../support/kms/kms-device-fixtures.ts';

const ACCOUNT = 'arn:aws:iam::123456789012';

describe('routes into KMS', () => {
  it.each([
    ['SYMMETRIC_DEFAULT', 'rsa-oaep-sha1', 'RSA_2048'],
    ['HMAC_512', 'rsa-oaep-sha256', 'RSA_2048'],
    ['RSA_4096', 'rsa-aes-kwp-sha256', 'RSA_2048'],
    ['ECC_NIST_P521', 'rsa-oaep-sha256', 'RSA_3072'],
    ['ECC_NIST_P521', 'rsa-aes-kwp-sha1', 'RSA_2048'],
    ['ECC_SECG_P256K1', 'rsa-oaep-sha1', 'RSA_2048'],
    ['ECC_NIST_EDWARDS25519', 'rsa-oaep-sha256', 'RSA_2048'],
    ['ECC_NIST_EDWARDS25519', 'rsa-aes-kwp-sha256', 'RSA_2048'],
  ] as const)('allow %s with %s and %s', (spec, mechanism, wrapping) => {
    expect(routeProblem(spec, { mechanism, wrapping }, 'eu-west-1')).toBeNull();
  });

  it.each([
    ['SYMMETRIC_DEFAULT', 'rsa-aes-kwp-sha256', 'RSA_4096', /private keys only/],
    ['HMAC_256', 'rsa-aes-kwp-sha1', 'RSA_2048', /private keys only/],
    ['RSA_2048', 'rsa-oaep-sha256', 'RSA_4096', /rsa-aes-kwp/],
    ['ECC_NIST_P521', 'rsa-oaep-sha1', 'RSA_2048', /241 bytes.*214 bytes.*RSA_3072/],
  ] as const)('refuse %s with %s and %s', (spec, mechanism, wrapping, reason) => {
    expect(routeProblem(spec, { mechanism, wrapping }, 'eu-west-1')?.reason).toMatch(reason);
  });

  it.each([
    ['SYMMETRIC_DEFAULT', 'rsa-oaep-sha256', null],
    ['ECC_NIST_P256', 'rsa-oaep-sha256', null],
    ['ECC_NIST_P256', 'rsa-aes-kwp-sha256', /rsa-oaep-sha256/],
    ['RSA_2048', 'rsa-aes-kwp-sha256', /SM2PKE/],
    ['RSA_2048', 'rsa-oaep-sha256', /SM2PKE/],
  ] as const)('into the China Regions for %s with %s: %s', (spec, mechanism, problem) => {
    const finding = routeProblem(spec, { mechanism, wrapping: 'RSA_2048' }, 'cn-north-1');
    if (problem === null) expect(finding).toBeNull();
    else expect(finding?.reason).toMatch(problem);
  });

  it.each([
    ['aes', 256, 'eu-west-1', 'SYMMETRIC_DEFAULT'],
    ['aes', 128, 'eu-west-1', null],
    ['aes', 256, 'cn-north-1', null],
    ['aes', 128, 'cn-northwest-1', 'SYMMETRIC_DEFAULT'],
    ['rsa', 2048, 'eu-west-1', 'RSA_2048'],
    ['rsa', 2048, 'cn-north-1', null],
  ] as const)('give a %s key of %i bits in %s the spec %s', (type, bits, region, spec) => {
    const source = sourceKey({ type, bits, class: type === 'rsa' ? 'private' : 'secret' });
    expect(specForSource(source, region).value).toBe(spec);
    expect(specMismatch(type === 'rsa' ? 'RSA_2048' : 'SYMMETRIC_DEFAULT', source, region) === null).toBe(
      spec !== null,
    );
  });

  it.each([
    [248, false],
    [256, true],
    [1024, true],
    [1032, false],
  ])('accept a secret of %i bits for HMAC_256: %s', (bits, isFitting) => {
    const source = sourceKey({ type: 'generic-secret', bits });
    expect(specMismatch('HMAC_256', source, 'eu-west-1') === null).toBe(isFitting);
  });

  it.each([
    [256, 'rsa-oaep-sha1', true],
    [255, 'rsa-oaep-sha1', false],
    [256 + 40, 'rsa-aes-kwp-sha1', true],
    [256, 'rsa-aes-kwp-sha1', false],
    [256 + 41, 'rsa-aes-kwp-sha256', false],
    [6400, 'rsa-aes-kwp-sha256', false],
  ] as const)('accept a wrapped key of %i bytes with %s: %s', (length, mechanism, isRight) => {
    expect(blobProblem(new Uint8Array(length).fill(200), mechanism, 'RSA_2048') === null).toBe(isRight);
  });
});

describe('expiry', () => {
  const now = Date.parse('2026-11-21T10:00:00.750Z');

  it.each([
    [undefined, null],
    ['never', null],
    ['90d', '2027-02-19T10:00:00.000Z'],
    ['12h', '2026-11-21T22:00:00.000Z'],
    ['2027-01-31T00:00:00+01:00', '2027-01-30T23:00:00.000Z'],
    // Plans print dates in this form.
    ['2027-06-30T00:00:00.000Z', '2027-06-30T00:00:00.000Z'],
  ])('reads %s, in whole seconds', (text, on) => {
    expect(expiresOn(parseExpiry(text, now), now)?.toISOString() ?? null).toBe(on);
  });

  it.each([
    '0h',
    '366d',
    '2026-11-21T09:00:00Z',
    '2028-01-01T00:00:00Z',
    '2027-01-31',
    'soon',
    '1w',
    '2027-02-31T99:00:00Z',
    '2027-02-31T00:00:00Z',
  ])('refuses %s', (text) => {
    expect(() => parseExpiry(text, now)).toThrow(KeyferryError);
  });

  const material = (validTo: string | null) =>
    validTo === null
      ? { KeyId: 'k', ExpirationModel: 'KEY_MATERIAL_DOES_NOT_EXPIRE' as const }
      : { KeyId: 'k', ExpirationModel: 'KEY_MATERIAL_EXPIRES' as const, ValidTo: new Date(validTo) };

  it.each([
    ['never', null, true],
    ['never', '2027-01-01T00:00:00Z', false],
    ['90d', null, false],
    ['90d', '2027-02-19T09:59:00Z', true],
    ['90d', '2027-02-17T10:00:00Z', false],
    ['1h', '2026-11-21T10:20:00Z', false],
    ['2027-01-31T00:00:00Z', '2027-01-31T00:00:00Z', true],
    ['2027-01-31T00:00:00Z', '2027-01-31T00:01:00Z', false],
  ])('compares the requested expiry %s with the actual expiry %s: %s', (asked, found, isSame) => {
    expect(hasImportedExpiry(material(found), parseExpiry(asked, now), now)).toBe(isSame);
  });
});

describe('policies', () => {
  const people = {
    account: '123456789012',
    partition: 'aws',
    administrators: [`${ACCOUNT}:role/a`],
    users: [`${ACCOUNT}:user/u`],
  };
  const single = { ...people, spec: null, isMultiRegion: false };
  const statements = (usage: 'ENCRYPT_DECRYPT' | 'GENERATE_VERIFY_MAC', more: Partial<PolicyPeople> = {}) =>
    JSON.parse(wizardPolicy({ ...single, usage, ...more })).Statement as { Sid: string; Action: string[] | string }[];

  it('give the account, administrators and users the same permissions as the console', () => {
    const [root, admin, use, grants] = statements('ENCRYPT_DECRYPT');
    expect(root).toMatchObject({ Action: 'kms:*', Principal: { AWS: ['arn:aws:iam::123456789012:root'] } });
    expect(admin?.Action).toEqual(expect.arrayContaining(['kms:ImportKeyMaterial', 'kms:Delete*', 'kms:Get*']));
    expect(use?.Action).toEqual(expect.arrayContaining(['kms:Decrypt', 'kms:GenerateDataKey*']));
    expect(grants).toMatchObject({ Condition: { Bool: { 'kms:GrantIsForAWSResource': 'true' } } });
    expect(statements('GENERATE_VERIFY_MAC')[2]?.Action).toContain('kms:GenerateMac');
    const text = wizardPolicy({ ...single, usage: 'SIGN_VERIFY' });
    expect(reviewPolicy(text, people.account, 'eu-west-1')).toEqual({ problems: [], notes: [] });
  });

  it('let users of RSA keys fetch the public key, and administrators rotate and replicate', () => {
    const [, admin, use] = statements('ENCRYPT_DECRYPT', { spec: 'RSA_2048', isMultiRegion: true });
    expect(use?.Action).toContain('kms:GetPublicKey');
    expect(use?.Action).not.toContain('kms:GenerateDataKey*');
    expect(admin?.Action).toEqual(expect.arrayContaining(['kms:RotateKeyOnDemand', 'kms:ReplicateKey']));
    const [, singleAdmin, symmetricUse] = statements('ENCRYPT_DECRYPT');
    expect(singleAdmin?.Action).toContain('kms:RotateKeyOnDemand');
    expect(singleAdmin?.Action).not.toContain('kms:ReplicateKey');
    expect(symmetricUse?.Action).not.toContain('kms:GetPublicKey');
  });

  it.each([
    ['iam', 'root', true],
    ['iam', 'role/service/app', true],
    ['iam', 'user/ann@example.com', true],
    ['sts', 'assumed-role/app/session', true],
    ['iam', 'group/admins', false],
    ['iam', 'policy/kms-users', false],
    ['iam', 'instance-profile/web', false],
    ['iam', 'role/app-*', false],
    ['iam', 'role/', false],
    ['iam', `role/a;${ACCOUNT}:role/b`, false],
  ])('accept the principal %s %s: %s', (service, name, isAllowed) => {
    const arn = `arn:aws:${service}::123456789012:${name}`;
    expect(principalProblem(arn, 'eu-west-1') === null).toBe(isAllowed);
    const policy = { Statement: [allow(root, 'kms:*'), allow({ AWS: [arn] }, 'kms:Decrypt')] };
    expect(reviewPolicy(JSON.stringify(policy), people.account, 'eu-west-1').problems).toHaveLength(isAllowed ? 0 : 1);
  });

  const allow = (principal: unknown, action: unknown) => ({
    Effect: 'Allow',
    Principal: principal,
    Action: action,
    Resource: '*',
  });
  const root = { AWS: 'arn:aws:iam::123456789012:root' };

  it.each([
    ['not JSON', '{', /not JSON/],
    ['no statements', '{}', /no statements/],
    ['a statement that is not an object', '{"Statement":["x"]}', /no statements/],
    [
      'nobody may change the policy',
      JSON.stringify({ Statement: [allow(root, 'kms:Encrypt')] }),
      /lock its author out/,
    ],
    [
      'everything is allowed except to change the policy',
      JSON.stringify({ Statement: [{ Effect: 'Allow', Principal: root, NotAction: 'kms:Put*' }] }),
      /lock its author out/,
    ],
    [
      'everybody is denied',
      JSON.stringify({
        Statement: [allow(root, 'kms:*'), { Effect: 'Deny', Principal: '*', Action: 'kms:PutKeyPolicy' }],
      }),
      /lock its author out/,
    ],
    ['too long', JSON.stringify({ Statement: [allow(root, 'kms:*')], Id: 'x'.repeat(40_000) }), /32 KiB/],
  ])('are refused if there is a problem: %s', (_name, text, problem) => {
    expect(reviewPolicy(text, '123456789012', 'eu-west-1').problems).toEqual([expect.stringMatching(problem)]);
  });

  it('get a note if only KMS can tell whether the caller may change the policy', () => {
    const named = JSON.stringify({ Statement: [allow({ AWS: 'arn:aws:iam::123456789012:role/x' }, ['kms:put*'])] });
    expect(reviewPolicy(named, '123456789012', 'eu-west-1')).toEqual({
      problems: [],
      notes: [expect.stringContaining('refuses it')],
    });
    const wide = JSON.stringify({ Statement: allow(root, 'kms:?utKeyPolicy') });
    expect(reviewPolicy(wide, '123456789012', 'eu-west-1')).toEqual({ problems: [], notes: [] });
  });
});

describe('tags', () => {
  it('mark attempt, source and label, but leave out a label that no tag can hold', () => {
    const own = { attempt: 'a1', source: 's1', label: labelHex('payments 1') };
    expect(ownTags(own)).toEqual({ 'keyferry:attempt': 'a1', 'keyferry:source': 's1', 'keyferry:label': 'payments 1' });
    for (const label of [labelHex('a*b'), labelHex('x'.repeat(257)), 'ff', '']) {
      expect(ownTags({ attempt: 'a1', source: null, label })).toEqual({ 'keyferry:attempt': 'a1' });
    }
  });

  it('distinguish sources by name and check value', () => {
    const digest = sourceDigest(sourceKey());
    expect(digest).toMatch(/^[0-9a-f]{32}$/);
    expect(sourceDigest(sourceKey())).toBe(digest);
    const others = [sourceKey({ label: 'x' }), sourceKey({ id: '0b' }), sourceKey({ kcv: null })].map(sourceDigest);
    expect(new Set([digest, ...others]).size).toBe(4);
  });

  it('from a playbook are checked', () => {
    expect(tagProblems({ team: 'payments', 'cost-centre': '12:3' })).toEqual([]);
    expect(tagProblems({ 'AWS:x': '' })).toHaveLength(1);
    expect(tagProblems({ 'keyferry:x': '' })).toHaveLength(1);
    expect(tagProblems({ '': '' })).toHaveLength(1);
    expect(tagProblems({ a: 'x'.repeat(257) })).toHaveLength(1);
    expect(tagProblems(Object.fromEntries(Array.from({ length: 48 }, (_, at) => [`t${at}`, '']))).join()).toContain(
      '48 tags',
    );
  });
});

describe('trust', () => {
  it.each([
    ['kms.eu-west-1.amazonaws.com', true, 'hardware'],
    ['kms.cn-north-1.amazonaws.com.cn:443', true, 'hardware'],
    ['kms.eu-west-1.api.aws', true, 'hardware'],
    ['kms-fips.us-gov-west-1.amazonaws.com', true, 'hardware'],
    ['vpce-0a1b-c2d3.kms.eu-west-1.vpce.amazonaws.com', true, 'hardware'],
    ['kms.eusc-de-east-1.api.amazonwebservices.eu', true, 'hardware'],
    ['kms.us-isob-east-1.sc2s.sgov.gov', true, 'hardware'],
    // Anybody can have an address under the domains of AWS.
    ['a1b2c3.execute-api.eu-west-1.amazonaws.com', true, 'software'],
    ['kms.execute-api.eu-west-1.amazonaws.com', true, 'software'],
    ['ec2-203-0-113-1.eu-west-1.compute.amazonaws.com', true, 'software'],
    ['kms.eu-west-1.amazonaws.com.cn', true, 'software'],
    ['kms.eu-west-1.on.aws', true, 'software'],
    ['kms.eu-west-1.amazonaws.com', false, 'software'],
    ['localhost:4566', true, 'software'],
    ['kms.amazonaws.com.evil.example', true, 'software'],
    ['evilamazonaws.com', true, 'software'],
  ])('depends on the host and on TLS: %s, TLS %s: %s', (host, isEncrypted, trust) => {
    expect(trustOf({ host, isEncrypted })).toBe(trust);
  });

  it('is software before the first request', () => {
    expect(trustOf(null)).toBe('software');
  });
});

describe('the meaning of errors', () => {
  const asked = (error: unknown, operation: OperationName) =>
    asKmsError(error, { device: 'account', operation, what: 'do it', endpoint: 'kms.example', region: 'eu-west-1' });
  const answered = (name: string, message = '', status = 400) =>
    Object.assign(new Error(message), { name, $metadata: { httpStatusCode: status } });
  const network = (code: string) => Object.assign(new Error('socket'), { code, $metadata: { attempts: 1 } });

  it.each([
    [
      'with an explicit deny in a service control policy',
      /^Change the service control policy that denies kms:CreateKey/,
    ],
    ['because no VPC endpoint policy allows the kms:CreateKey action', /TagResource, in the VPC endpoint policy\.$/],
    ['because no permissions boundary allows the kms:CreateKey action', /, in the permissions boundary\.$/],
    ['because no identity-based policy allows the kms:CreateKey action', /in its IAM policy or the key's policy\.$/],
  ])('quotes why AWS denies a call: %s', (reason, hint) => {
    const message = `User: arn:aws:sts::123456789012:assumed-role/r/auditor is not authorized to perform: kms:CreateKey on resource: * ${reason}`;
    const denied = asked(answered('AccessDeniedException', message), 'CreateKey');
    expect(denied).toMatchObject({ code: 'permission-missing', hint: expect.stringMatching(hint) });
    expect(denied).toMatchObject({ message: expect.stringContaining(`("${message}")`) });
    // The message could repeat key material, so only the policy is named.
    const importing = asked(answered('AccessDeniedException', `c2VjcmV0 ${message}`), 'ImportKeyMaterial') as Error;
    expect(importing.message).toContain(reason.replace(/ the kms.*/, ''));
    expect(importing.message).not.toMatch(/c2VjcmV0|auditor/);
  });

  it.each([
    [
      'CredentialsProviderError',
      'The SSO session has expired. To refresh it run aws sso login with the profile.',
      'aws sso login',
    ],
    ['TokenProviderError', "Token is expired. To refresh this SSO session run 'aws sso login'.", 'aws sso login'],
    ['CredentialsProviderError', 'Failed to refresh token. Please re-authenticate using aws login', 'aws login'],
  ])('says how to sign in again after a %s', (name, message, command) => {
    expect(asked(Object.assign(new Error(message), { name }), 'ListKeys')).toMatchObject({
      code: 'credentials-refused',
      message: expect.stringContaining('the sign-in to AWS has expired'),
      hint: `Run: ${command}. Then try again.`,
    });
  });

  it.each([
    ['KMSInternalException', 'device-busy', 'outcome-unknown'],
    ['DependencyTimeoutException', 'device-busy', 'outcome-unknown'],
    ['TimeoutError', 'device-busy', 'outcome-unknown'],
    ['SomethingNew', 'device-refused', 'device-refused'],
    ['SyntaxError', 'device-unreachable', 'device-unreachable'],
  ])('%s leaves the outcome of a change unknown, but not of a read', (name, reading, changing) => {
    expect(asked(answered(name), 'DescribeKey')).toMatchObject({ code: reading, outcome: 'not-applied' });
    expect(asked(answered(name), 'CreateKey')).toMatchObject({ code: changing, outcome: 'unknown' });
  });

  it.each(['ECONNRESET', 'EPIPE', 'ETIMEDOUT', 'EWHATEVER', 'HPE_INVALID_CONSTANT'])(
    'after %s the call may have been carried out',
    (code) => {
      expect(asked(network(code), 'ImportKeyMaterial')).toMatchObject({ outcome: 'unknown' });
      expect(asked(network(code), 'ListKeys')).toMatchObject({ outcome: 'not-applied' });
    },
  );

  it.each(['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'DEPTH_ZERO_SELF_SIGNED_CERT'])(
    'after %s the call never arrived',
    (code) => {
      expect(asked(network(code), 'CreateKey')).toMatchObject({ code: 'device-unreachable', outcome: 'not-applied' });
    },
  );

  it.each([
    ['ThrottlingException', 'device-busy'],
    ['NotFoundException', 'key-not-found'],
    ['DisabledException', 'key-not-permitted'],
    ['KMSInvalidStateException', 'device-refused'],
    ['InvalidKeyUsageException', 'key-not-permitted'],
    ['UnsupportedOperationException', 'capability-missing'],
    ['UnknownOperationException', 'capability-missing'],
    ['ValidationException', 'argument-invalid'],
    ['TagException', 'argument-invalid'],
    ['NotAuthorized', 'permission-missing'],
    ['NotAuthorizedException', 'permission-missing'],
    ['InvalidAction', 'capability-missing'],
    ['ValidationError', 'argument-invalid'],
    ['RequestExpired', 'credentials-refused'],
    ['InvalidSignatureException', 'credentials-refused'],
    ['CredentialsProviderError', 'credentials-refused'],
  ])('%s is recognised by its name, whatever the status', (name, code) => {
    for (const status of [400, 404, 409]) {
      expect(asked(answered(name, '', status), 'CreateKey')).toMatchObject({
        code,
        outcome: 'not-applied',
        native: { name },
      });
    }
  });

  it('messages about parameters are passed on without control characters, messages about material are not', () => {
    const error = answered('ValidationException', 'Value \u001b[31m at keySpec');
    expect(String((asked(error, 'CreateKey') as Error).message)).toContain('("Value  [31m at keySpec")');
    expect(String((asked(error, 'ImportKeyMaterial') as Error).message)).not.toContain('keySpec');
    expect(
      String((asked(answered('ValidationException', 'UnknownError'), 'CreateKey') as Error).message),
    ).not.toContain('Unknown');
  });

  it('an internal error stays as it is', () => {
    const bug = new TypeError('x is not a function');
    expect(asked(bug, 'CreateKey')).toBe(bug);
    const wrapped = Object.assign(new TypeError('x'), { $metadata: { attempts: 1 } });
    expect(asked(wrapped, 'CreateKey')).toBe(wrapped);
    expect(asked('text', 'CreateKey')).toBe('text');
  });
});
