/** The operations on grants. Grants are stored, but calls are not checked against them. */
import { randomBytes } from 'node:crypto';
import { type AccountRegion, accountArn, keyArn } from '../arn.ts';
import { findKey } from '../find-key.ts';
import { endDryRun, type GrantRecord, isSymmetric, type KeyRecord, requireState, seconds } from '../key-record.ts';
import {
  changeOperation,
  cryptographic,
  flag,
  type InputOf,
  keyId,
  listOf,
  oneOf,
  pageOf,
  paging,
  principal,
  readOperation,
  required,
  requiredKeyId,
  structure,
  text,
  textMap,
} from '../operation.ts';
import { refuse } from '../service-error.ts';

const MAX_GRANTS_OF_KEY = 50_000;
const grantId = text({ min: 1, max: 128 });

const GRANT_OPERATIONS = [
  'Decrypt',
  'Encrypt',
  'GenerateDataKey',
  'GenerateDataKeyWithoutPlaintext',
  'ReEncryptFrom',
  'ReEncryptTo',
  'Sign',
  'Verify',
  'GetPublicKey',
  'CreateGrant',
  'RetireGrant',
  'DescribeKey',
  'GenerateDataKeyPair',
  'GenerateDataKeyPairWithoutPlaintext',
  'GenerateMac',
  'VerifyMac',
  'DeriveSharedSecret',
  'Encapsulate',
  'Decapsulate',
] as const;

/** For example `logs.eu-west-1.amazonaws.com`. */
const servicePrincipal = text({ min: 1, max: 128, pattern: /^([A-Za-z0-9-]+)\.([A-Za-z0-9-]+)(\.[A-Za-z0-9-]+)+$/ });

/** The encryption context belongs to operations on data under symmetric keys. SourceArn applies to all keys. */
const constraints = structure({
  EncryptionContextSubset: textMap,
  EncryptionContextEquals: textMap,
  SourceArn: text({ min: 20, max: 512, pattern: /^arn:aws[a-z0-9-]*:[a-z0-9-]+:[a-z0-9-]*:[0-9]{12}:.+$/ }),
});

function requirePrincipal(value: string): void {
  if (!/^arn:aws[a-z-]*:(iam|sts)::\d{12}:.+$/.test(value) && !/^[a-z0-9.-]+\.amazonaws\.com(\.cn)?$/.test(value))
    refuse('InvalidArnException', `Invalid principal ${value}`);
}

const grantMembers = {
  KeyId: requiredKeyId,
  GranteePrincipal: principal,
  RetiringPrincipal: principal,
  Operations: required(listOf(oneOf(GRANT_OPERATIONS))),
  Constraints: constraints,
  Name: text({ min: 1, max: 256, pattern: /^[a-zA-Z0-9:/_-]+$/ }),
  ...cryptographic,
  GranteeServicePrincipal: servicePrincipal,
  RetiringServicePrincipal: servicePrincipal,
};
type GrantInput = InputOf<typeof grantMembers>;

const invalid = (message: string): never => refuse('ValidationException', message);

/** Returns who gets the grant and who may retire it. An AWS service may do so only on behalf of a resource. */
function principalsIn(input: GrantInput): Pick<GrantRecord, 'grantee' | 'retiring' | 'services'> {
  const { GranteePrincipal: grantee, GranteeServicePrincipal: service } = input;
  const { RetiringPrincipal: retiring, RetiringServicePrincipal: retiringService } = input;
  if (retiring !== undefined && retiringService !== undefined)
    invalid('Specify RetiringPrincipal or RetiringServicePrincipal, but not both.');
  const isRetirable = retiring !== undefined || retiringService !== undefined;
  if (service !== undefined && (input.Constraints?.SourceArn === undefined || !isRetirable))
    invalid('A GranteeServicePrincipal requires the grant constraint SourceArn and a retiring principal.');
  for (const each of [grantee, retiring]) if (each !== undefined) requirePrincipal(each);
  const services = [
    ...(service === undefined ? [] : ['grantee']),
    ...(retiringService === undefined ? [] : ['retiring']),
  ];
  return {
    grantee:
      (grantee === undefined) === (service === undefined)
        ? invalid('Specify either GranteePrincipal or GranteeServicePrincipal.')
        : (grantee ?? service ?? ''),
    retiring: retiring ?? retiringService ?? null,
    ...(services.length === 0 ? {} : { services }),
  };
}

const MAX_PAIRS = 8;
const LONGEST_VALUE = 384;

function requireConstraints(key: KeyRecord, { Constraints }: GrantInput): void {
  const { EncryptionContextEquals: exact, EncryptionContextSubset: subset } = Constraints ?? {};
  if (exact !== undefined && subset !== undefined)
    invalid('Specify EncryptionContextEquals or EncryptionContextSubset, but not both.');
  const context = exact ?? subset;
  if (context === undefined) return;
  if (!isSymmetric(key)) invalid('Encryption context constraints are for symmetric encryption KMS keys only.');
  const values = Object.values(context);
  if (values.length > MAX_PAIRS || values.some((value) => value.length > LONGEST_VALUE))
    invalid(`An encryption context constraint has at most ${MAX_PAIRS} pairs of ${LONGEST_VALUE} characters.`);
}

/**
 * A grant can allow these operations for keys of all types.
 * https://docs.aws.amazon.com/kms/latest/developerguide/grants.html#terms-grant-operations
 */
const ANY_KEY = ['CreateGrant', 'DescribeKey', 'RetireGrant'];
const BY_USAGE: Readonly<Record<KeyRecord['usage'], RegExp>> = {
  ENCRYPT_DECRYPT: /^(Encrypt|Decrypt|ReEncrypt.*|GetPublicKey)$/,
  SIGN_VERIFY: /^(Sign|Verify|GetPublicKey)$/,
  GENERATE_VERIFY_MAC: /Mac$/,
  KEY_AGREEMENT: /^(DeriveSharedSecret|GetPublicKey)$/,
  ENCAPSULATE_DECAPSULATE: /^(Encapsulate|Decapsulate|GetPublicKey)$/,
};
const SYMMETRIC = /^(Encrypt|Decrypt|ReEncrypt.*|GenerateDataKey.*)$/;

function requireSupported(key: KeyRecord, { Operations }: GrantInput): void {
  const supported = isSymmetric(key) ? SYMMETRIC : BY_USAGE[key.usage];
  const wrong = Operations.find((operation) => !ANY_KEY.includes(operation) && !supported.test(operation));
  if (wrong !== undefined) invalid(`A grant for a ${key.spec} key for ${key.usage} cannot allow ${wrong}.`);
}

export const createGrant = changeOperation(grantMembers, ({ place, nowMs, change }, input) => {
  const principals = principalsIn(input);
  return change((state) => {
    const key = findKey(state, place, input.KeyId);
    requireState(key, place, 'Enabled');
    requireConstraints(key, input);
    requireSupported(key, input);
    endDryRun(input.DryRun);
    const own = state.grants().filter((grant) => grant.keyId === key.id);
    if (own.length >= MAX_GRANTS_OF_KEY) refuse('LimitExceededException');
    const newGrant: GrantRecord = {
      ...{ id: randomBytes(32).toString('hex'), token: randomBytes(60).toString('base64'), keyId: key.id },
      ...{ createdMs: nowMs, name: input.Name ?? null },
      ...principals,
      operations: input.Operations,
      constraints: input.Constraints ?? null,
    };
    // A call with a name can be repeated: if the same grant exists, it is returned and no second one is created.
    const existingGrant = own.find((grant) => newGrant.name !== null && sameGrant(grant, newGrant));
    const grant = existingGrant ?? newGrant;
    return {
      entries: existingGrant === undefined ? [{ kind: 'grant', grant }] : [],
      result: { GrantId: grant.id, GrantToken: grant.token },
    };
  });
});

const sameGrant = (a: GrantRecord, b: GrantRecord): boolean => contentOf(a) === contentOf(b);
const contentOf = ({ name, grantee, retiring, services = [], operations, constraints }: GrantRecord): string =>
  JSON.stringify([name, grantee, retiring, services, operations, constraints]);

function shown(grant: GrantRecord, place: AccountRegion): Readonly<Record<string, unknown>> {
  const { services = [] } = grant;
  return {
    KeyId: keyArn(place, grant.keyId),
    GrantId: grant.id,
    ...(grant.name === null ? {} : { Name: grant.name }),
    CreationDate: seconds(grant.createdMs),
    [services.includes('grantee') ? 'GranteeServicePrincipal' : 'GranteePrincipal']: grant.grantee,
    ...(grant.retiring === null
      ? {}
      : { [services.includes('retiring') ? 'RetiringServicePrincipal' : 'RetiringPrincipal']: grant.retiring }),
    IssuingAccount: accountArn(place),
    Operations: grant.operations,
    ...(grant.constraints === null ? {} : { Constraints: grant.constraints }),
  };
}

/** The simulated caller is a user, and these filters are for AWS services. */
function refuseServiceFilter(filter: string | undefined): void {
  if (filter !== undefined) refuse('AccessDeniedException', 'Only an AWS service can filter grants by a service.');
}

const PAGE = { defaultLimit: 50, maxLimit: 100 };

export const listGrants = readOperation(
  {
    ...{ KeyId: requiredKeyId, GrantId: grantId, GranteePrincipal: principal },
    ...{ GranteeServicePrincipal: servicePrincipal, ...paging },
  },
  ({ view, place }, input) => {
    refuseServiceFilter(input.GranteeServicePrincipal);
    const key = findKey(view, place, input.KeyId);
    const own = view
      .grants()
      .filter(
        (grant) =>
          grant.keyId === key.id &&
          (input.GrantId === undefined || grant.id === input.GrantId) &&
          (input.GranteePrincipal === undefined || grant.grantee === input.GranteePrincipal),
      );
    if (input.GrantId !== undefined && own.length === 0) refuse('InvalidGrantIdException');
    const { items, rest } = pageOf(own, ({ id }) => id, { limit: input.Limit, marker: input.Marker, ...PAGE });
    return { Grants: items.map((grant) => shown(grant, place)), ...rest };
  },
);

export const listRetirableGrants = readOperation(
  { RetiringPrincipal: principal, RetiringServicePrincipal: servicePrincipal, ...paging },
  ({ view, place }, { RetiringPrincipal, RetiringServicePrincipal, Limit, Marker }) => {
    refuseServiceFilter(RetiringServicePrincipal);
    if (RetiringPrincipal === undefined)
      return invalid('Specify either RetiringPrincipal or RetiringServicePrincipal.');
    const own = view.grants().filter((grant) => grant.retiring === RetiringPrincipal);
    const { items, rest } = pageOf(own, ({ id }) => id, { limit: Limit, marker: Marker, ...PAGE });
    return { Grants: items.map((grant) => shown(grant, place)), ...rest };
  },
);

export const revokeGrant = changeOperation(
  { KeyId: requiredKeyId, GrantId: required(grantId), DryRun: flag },
  ({ place, change }, { KeyId, GrantId, DryRun }) =>
    change((state) => {
      const key = findKey(state, place, KeyId);
      const grant = state.grants().find(({ id }) => id === GrantId);
      if (grant?.keyId !== key.id) return refuse('NotFoundException', `Grant ID ${GrantId} not found`);
      endDryRun(DryRun);
      return { entries: [{ kind: 'no-grant', id: grant.id }], result: null };
    }),
);

export const retireGrant = changeOperation(
  { GrantToken: text({ min: 1, max: 8192 }), KeyId: keyId, GrantId: grantId, DryRun: flag },
  ({ place, change }, { GrantToken, KeyId, GrantId, DryRun }) => {
    if (GrantToken === undefined && (KeyId === undefined || GrantId === undefined))
      return refuse('ValidationException', 'Specify a grant token, or a key ARN and a grant ID.');
    return change((state) => {
      const grant = state
        .grants()
        .find(({ token, id }) => (GrantToken === undefined ? id === GrantId : token === GrantToken));
      if (grant === undefined && GrantToken !== undefined) return refuse('InvalidGrantTokenException');
      // For a key ARN, the service answers AccessDenied if the grant does not exist, because the right to retire a
      // grant comes from the grant itself. For a plain key id, it answers NotFound.
      if (grant === undefined || (KeyId !== undefined && findKey(state, place, KeyId).id !== grant.keyId))
        return refuse(KeyId?.startsWith('arn:') === true ? 'AccessDeniedException' : 'NotFoundException');
      endDryRun(DryRun);
      return { entries: [{ kind: 'no-grant', id: grant.id }], result: null };
    });
  },
);
