/**
 * Chooses the domains of a key that arrives on a YubiHSM, and says what that key lacks of the old one. Copies,
 * successors and imports share these rules.
 */
import type { ActionCall, Finding } from '../../../device/adapter.ts';
import { block } from '../../../device/kit/action.ts';
import {
  allowedLosses,
  foreignDifferences,
  lossFindings,
  restrictionDifferences,
} from '../../../device/kit/lost-restrictions.ts';
import type { NewKeyKind } from '../../../device/properties/compare-keys.ts';
import { type Difference, plannedDifferences } from '../../../device/properties/differences.ts';
import { type Protecting, requestedAttributes } from '../../../device/properties/kept-protection.ts';
import { type KeyRef, usageOf } from '../../../primitives/keys/key-record.ts';
import {
  isAbility,
  lackedBy,
  type RestrictionName,
  withoutRestrictions,
} from '../../../primitives/keys/restrictions.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { domainsMask, domainsText } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { attributesOf } from './key-model.ts';
import { restrictionsOf } from './properties.ts';
import type { ObjectRequest } from './request-checks.ts';
import { rightsFromText } from './rights.ts';

export interface Inheriting {
  readonly like?: KeyRef | undefined;
  readonly 'wrapped-key'?: WrappedKey | undefined;
  readonly domains?: string | undefined;
  readonly 'allow-lost'?: string | undefined;
}

const oldDomains = ({ like, 'wrapped-key': wrapped }: Inheriting): number =>
  rightsFromText(wrapped?.payload?.rights ?? like?.record?.rights)?.domains ?? 0;

/**
 * Returns 0 if neither the old key nor the playbook names a domain that this login can give. The old key comes first,
 * because one input serves all keys of a run, and would open each key to the applications of the others.
 */
function namedDomains({ authority }: YubiHsm, args: Inheriting): number {
  const own = oldDomains(args) & authority.domains;
  if (own !== 0) return own;
  return args.domains === 'all' ? authority.domains : (domainsMask(args.domains ?? '') ?? 0);
}

export const inheritedDomains = (hsm: YubiHsm, args: Inheriting): number =>
  namedDomains(hsm, args) || hsm.authority.domains;

/**
 * Every application in a domain of a key can use that key. So keyferry never chooses among several domains, and never
 * moves a key into another domain by itself.
 */
function domainQuestion(hsm: YubiHsm, args: Inheriting): Finding | null {
  if (namedDomains(hsm, args) !== 0) return null;
  const [old, values] = [oldDomains(args), domainsText(hsm.authority.domains).split(',')];
  if (values.length === 1 && (old === 0 || allowedLosses(args['allow-lost']).has('domains'))) return null;

  const fact =
    old === 0
      ? `the login of ${hsm.name} has ${values.length} domains`
      : `it is in domain ${domainsText(old)}, which the login of ${hsm.name} lacks`;
  const way = `name those of its applications, for example with -i domains=${values[0]}`;
  return {
    ...block(`${fact}, and every application in a domain of the new key can use it; ${way}`),
    cause: 'lacks-domains',
  };
}

/** For the run. Throw-away keys protect nothing, so they take the domains of the login. */
export function requireDomains(hsm: YubiHsm, { args, mark }: ActionCall<Inheriting>): void {
  const question = mark?.isTemporary === true ? null : domainQuestion(hsm, args);
  if (question !== null) throw hsm.fail('argument-invalid', `no key was created, because ${question.reason}.`);
}

function lackedWords(hsm: YubiHsm, { like }: Inheriting, request: ObjectRequest): readonly RestrictionName[] {
  const lacked = lackedBy(restrictionsOf(request), like?.record?.restrictions ?? {});
  // The device itself answers for all other words.
  return lacked.filter((name) => hsm.keptRestrictions.includes(name));
}

/** Blocks a key whose domains nobody has chosen, or that would be weaker than the old key. */
export function inheritanceFindings(hsm: YubiHsm, args: Inheriting, request: ObjectRequest): readonly Finding[] {
  const lacked = lackedWords(hsm, args, request);
  const lost = withoutRestrictions(args.like?.record?.restrictions ?? {}, (name) => !lacked.includes(name));
  const question = domainQuestion(hsm, args);
  return [...(question === null ? [] : [question]), ...lossFindings(lost, hsm.name, args['allow-lost'])];
}

function lostAbilities(hsm: YubiHsm, { like }: Inheriting, request: ObjectRequest): readonly Difference[] {
  const differences = restrictionDifferences(like?.record?.restrictions ?? {}, restrictionsOf(request), hsm.name);
  return differences.filter(
    ({ attribute }) => isAbility(attribute) && hsm.keptRestrictions.some((name) => name === attribute),
  );
}

/** Compares the key in `like` with the object that this request creates. */
export function differencesOf(
  hsm: YubiHsm,
  args: Inheriting & Protecting,
  request: ObjectRequest,
  kind: NewKeyKind,
): readonly Difference[] {
  const old = args.like?.record;
  if (old === undefined) return [];
  const { extractable, ...others } = attributesOf({ info: { ...request, origin: 0 }, isHalf: false });
  const key = {
    device: hsm.name,
    attributes: { ...usageOf(others), extractable },
    requested: requestedAttributes(args),
  };
  const own = kind === 'copy' ? foreignDifferences(old, key) : plannedDifferences(old, { ...key, kind });
  return [...own, ...lostAbilities(hsm, args, request)];
}
