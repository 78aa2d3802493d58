/**
 * Shared code of the actions that generate or put an object: their arguments, the rights of the new object, the reasons
 * for which the device would refuse it, and the comparison with the request. The order of the steps is in
 * src/device/kit/create-object.ts.
 */

import type { ActionSpec } from '../../../device/action-spec.ts';
import type { ActionCall, Outputs, Violation } from '../../../device/adapter.ts';
import { type Action, blocks, done } from '../../../device/kit/action.ts';
import { attributes, label, optionalKey } from '../../../device/kit/arguments.ts';
import { planArguments } from '../../../device/kit/check-arguments.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import {
  type KeyAttributes,
  type KeyRef,
  type KeyType,
  keyAttributes,
  labelHex,
} from '../../../primitives/keys/key-record.ts';
import type { ArgsOf, LastingArgsOf, ObjectShape } from '../../../primitives/schema/shape.ts';
import { yubihsmCreation } from '../objects/creation.ts';
import { type HsmObject, kindOf } from '../objects/key-model.ts';
import { locate } from '../objects/locate.ts';
import { KEY_CAPABILITIES } from '../objects/properties.ts';
import {
  differences,
  headerOf,
  idConflict,
  type ObjectRequest,
  requestProblems,
  sessionLacks,
} from '../objects/request-checks.ts';
import { capabilitiesFor, rightsFromText, USUAL } from '../objects/rights.ts';
import { type CapabilityName, capabilityMask } from '../wire/capabilities.ts';
import { idText, type ObjectRef, objectIdOf } from '../wire/object-names.ts';
import { domainsMask, type ObjectHeader, objectTypeName } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { capabilities, delegated, domains, domainsOf, maskOf, objectId } from './arguments.ts';

export const NEW_OBJECT = { label, id: objectId, domains } as const;
export const NEW_KEY = { ...NEW_OBJECT, attributes, capabilities } as const;
export const NEW_WRAP_KEY = {
  ...NEW_OBJECT,
  delegated,
  like: optionalKey(
    'A key on this device that will be exported under the new key. The new key gets its domains, and may pass on only its capabilities',
  ),
} as const;

interface CreateCommand {
  readonly header: ObjectHeader;
  readonly delegatedCapabilities: bigint;
  /** For messages, for example `put the symmetric-key 0x0100`. */
  readonly what: string;
}

/** The parts in which these actions differ. */
interface NewObject<Input extends ObjectShape> {
  readonly verb: 'generate' | 'put';
  readonly spec: Omit<ActionSpec<Input>, 'effect'>;
  /**
   * The capabilities that the session needs for the command. Its right to give the new object its own capabilities is
   * checked separately.
   */
  readonly needs: (args: LastingArgsOf<Input>) => readonly CapabilityName[];
  /** Returns further reasons why the call would fail. */
  readonly problems?: (hsm: YubiHsm, args: LastingArgsOf<Input>) => readonly string[];
  /** Describes the new object. Throws `argument-invalid`. */
  readonly request: (hsm: YubiHsm, args: LastingArgsOf<Input>) => Promise<NewObjectRequest> | NewObjectRequest;
  readonly create: (hsm: YubiHsm, args: ArgsOf<Input>, command: CreateCommand) => Promise<unknown>;
  readonly outputs: (hsm: YubiHsm, object: HsmObject) => Promise<Outputs> | Outputs;
  /** Returns further differences between the new object and the request. */
  readonly violations?: (
    hsm: YubiHsm,
    args: LastingArgsOf<Input>,
    object: HsmObject,
  ) => Promise<readonly Violation[]> | readonly Violation[];
}

interface NewObjectRequest extends ObjectRequest {
  readonly id: number | undefined;
  /** True for a wrap key if the playbook does not say what it delegates. */
  readonly servesPlan?: boolean;
}

/**
 * Lets a wrap key also delegate the capabilities of the planned keys, as far as the login may. A call that is
 * reconciled does not know these keys, so the object that it has `created` stands in for them.
 */
function forPlannedKeys(
  { authority }: YubiHsm,
  request: NewObjectRequest,
  { plannedRights, expectation }: Pick<ActionCall, 'plannedRights' | 'expectation'>,
  created?: HsmObject,
): NewObjectRequest {
  if (!request.servesPlan) return request;
  const planned = plannedRights?.reduce((all, text) => all | (rightsFromText(text)?.capabilities ?? 0n), 0n);
  const further = planned ?? (expectation && created?.info.delegatedCapabilities) ?? 0n;
  return { ...request, delegated: (request.delegated ?? 0n) | (further & authority.delegated) };
}

/** Reads the arguments in NEW_OBJECT. */
export const namesOf = (
  hsm: YubiHsm,
  args: { readonly label: string; readonly id?: string; readonly domains?: string },
): Pick<NewObjectRequest, 'label' | 'id' | 'domains'> => ({
  label: labelHex(args.label),
  id: objectIdOf(args.id ?? ''),
  domains: domainsOf(hsm, args),
});

/** Describes the command for messages, for example `put the symmetric-key 0x0100`. */
export const inWords = (verb: string, { type, id }: ObjectRef): string =>
  `${verb} the ${objectTypeName(type)} ${idText(id)}`;

export function newObjectAction<Input extends ObjectShape>(definition: NewObject<Input>): Action<YubiHsm, Input> {
  const { spec, verb, needs, request } = definition;
  const problemsOf = async (hsm: YubiHsm, args: LastingArgsOf<Input>): Promise<readonly string[]> => {
    const lacking = sessionLacks(hsm, ...needs(args));
    const reasons = definition.problems?.(hsm, args) ?? [];
    // If there are reasons, the arguments contradict each other and do not describe an object that could be checked.
    const others = reasons.length > 0 ? reasons : requestProblems(hsm, await request(hsm, args));
    return lacking === null ? others : [lacking, ...others];
  };
  return yubihsmCreation({
    spec,
    async preview(hsm, args) {
      const known = planArguments(spec.input, args);
      if (known === null) return [];
      const problems = await problemsOf(hsm, known);
      if (problems.length > 0) return blocks(...problems);
      const { type, id } = await request(hsm, known);
      return blocks(await idConflict(hsm, type, id));
    },
    async check(hsm, args) {
      const [problem] = await problemsOf(hsm, args);
      if (problem !== undefined) throw hsm.fail('capability-missing', `${problem}.`);
    },
    async target(hsm, args) {
      const object = await request(hsm, args);
      const { class: keyClass, type } = kindOf(object);
      return { objectTypes: [object.type], class: keyClass, type, label: object.label, id: object.id };
    },
    async create(hsm, call, { id }) {
      const { args } = call;
      const object = forPlannedKeys(hsm, await request(hsm, args), call);
      const ref = { type: object.type, id };
      await definition.create(hsm, args, {
        header: headerOf(object, id),
        delegatedCapabilities: object.delegated ?? 0n,
        what: inWords(verb, ref),
      });
      return ref;
    },
    async compare(hsm, call, object) {
      const { args } = call;
      const violations = (await definition.violations?.(hsm, args, object)) ?? [];
      const others = differences(hsm.name, forPlannedKeys(hsm, await request(hsm, args), call, object), object.info);
      return done(await definition.outputs(hsm, object), [...violations, ...others]);
    },
  });
}

interface KeyRights {
  readonly capabilities: bigint;
  /** Requested attributes that a YubiHSM cannot give to a key of this type. */
  readonly problems: readonly string[];
}

interface RightsArguments {
  readonly attributes?: Readonly<Record<string, boolean | undefined>>;
  readonly capabilities?: readonly CapabilityName[];
  readonly extractable: boolean;
}

/** The argument `capabilities` overrides the attributes. `extractable` adds a capability in both cases. */
export function rightsOf(type: KeyType, args: RightsArguments, usual: KeyAttributes = USUAL[type] ?? {}): KeyRights {
  const wishes: KeyAttributes = { ...usual, extractable: args.extractable, ...keyAttributes(args.attributes) };
  const translated = capabilitiesFor(type, wishes);
  const requested = maskOf(args.capabilities);
  const lacking = [
    ...(requested === undefined ? translated.lacking : []),
    ...(wishes.sensitive === false ? ['sensitive=false'] : []),
    ...(wishes.private === false ? ['private=false'] : []),
  ];
  return {
    capabilities: requested === undefined ? translated.capabilities : requested | exportable(wishes.extractable),
    problems: lacking.map((name) => `a YubiHSM cannot create a key of type ${type} with ${name}`),
  };
}

export const exportable = (isExtractable = false): bigint =>
  isExtractable ? capabilityMask(['exportable-under-wrap']) : 0n;

/**
 * Capabilities that a new wrap key may pass on: from the playbook, else from the key in `like`, else all uses of keys
 * that this session may delegate.
 */
export async function delegationOf(
  hsm: YubiHsm,
  args: {
    readonly delegated?: readonly (CapabilityName | 'all')[];
    readonly like?: KeyRef;
    readonly domains?: string;
  },
): Promise<Required<Pick<NewObjectRequest, 'delegated' | 'domains' | 'servesPlan'>>> {
  const { authority } = hsm;
  const like = args.like === undefined ? null : (await locate(hsm, args.like)).info;
  const requested = args.delegated?.includes('all')
    ? authority.delegated
    : maskOf(args.delegated?.filter((name) => name !== 'all'));
  return {
    delegated: requested ?? like?.capabilities ?? KEY_CAPABILITIES & authority.delegated,
    servesPlan: requested === undefined && like === null,
    domains: domainsMask(args.domains ?? '') ?? (like?.domains ?? authority.domains) & authority.domains,
  };
}

export function choose<Value>(
  table: Readonly<Record<string | number, Value>>,
  choice: string | number,
  what: string,
): Value {
  const value = Object.hasOwn(table, choice) ? table[choice] : undefined;
  if (value !== undefined) return value;
  throw new KeyferryError(
    'argument-invalid',
    `A YubiHSM has no ${what} of ${choice}, only ${Object.keys(table).join(', ')}.`,
  );
}
