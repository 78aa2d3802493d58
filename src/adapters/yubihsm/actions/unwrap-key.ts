/**
 * unwrap-key: creates a key from wrapped key material, inside the device (put-rsa-wrapped-key). The key gets the name
 * and the usage of the key in `like`. It is non-exportable unless the playbook allows it. Whole objects are
 * imported with import-wrapped.
 */

import type { Finding } from '../../../device/adapter.ts';
import { blocks, blocksOnError, done, note } from '../../../device/kit/action.ts';
import { artifact, attributes, key, mechanism } from '../../../device/kit/arguments.ts';
import { UNWRAP_KEY } from '../../../device/kit/create-object.ts';
import { allowLost } from '../../../device/kit/lost-restrictions.ts';
import { keepProtection } from '../../../device/properties/kept-protection.ts';
import { isWrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { type ArgsOf, object, optional } from '../../../primitives/schema/shape.ts';
import { putRsaWrappedKey } from '../commands/wrapping.ts';
import { yubihsmCreation } from '../objects/creation.ts';
import { type Arriving, duplicateFindings } from '../objects/duplicates.ts';
import { differencesOf, inheritanceFindings, requireDomains } from '../objects/inheritance.ts';
import { inWords, locate, refOf } from '../objects/locate.ts';
import { inheritedName, inheritName, nameNotes } from '../objects/meta-objects.ts';
import {
  differences,
  headerOf,
  labelProblem,
  type ObjectRequest,
  requestProblems,
  sessionLacks,
} from '../objects/request-checks.ts';
import { mayUnwrap, routeOf, routeProblem } from '../objects/wrap-routes.ts';
import { idText } from '../wire/object-names.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { capabilities, keyDomains, objectId } from './arguments.ts';
import { arrivingObject } from './arriving-object.ts';

const input = object({
  'wrapped-key': artifact(isWrappedKey, 'The wrapped key from wrap-key'),
  'unwrapping-key': key('The RSA wrap key to unwrap it with'),
  like: key('The new key gets label, id, type and usage of this key'),
  mechanism: optional(mechanism),
  'allow-lost': allowLost,
  attributes,
  'keep-protection': keepProtection,
  capabilities,
  domains: keyDomains,
  label: optional({ kind: 'string', description: 'A label to use instead of that of the key in like' }),
  id: objectId,
  'new-id': optional({
    kind: 'boolean',
    description: 'Whether the key gets a free id instead of that of the key in like',
  }),
});
type Args = ArgsOf<typeof input>;

/** Says why the mechanism cannot bring key material to this device. Returns null if it can. */
function mechanismProblem(hsm: YubiHsm, name: string): string | null {
  const problem = routeProblem(hsm, name, 'unwrap');
  if (problem !== null || routeOf(name)?.carries === 'key') return problem;
  return `${name} carries a whole object with its own name and rights: bring it in with import-wrapped`;
}

/** Throws `argument-invalid` if the algorithm or the capabilities of the new key are not known. */
function requestFor(hsm: YubiHsm, args: Args): ObjectRequest {
  const { algorithm, capabilities, ...rest } = arrivingObject(hsm, args);
  const what = inWords(args.like.locator);
  if (algorithm === null) {
    const hint = 'Name the source key from an inventory, which knows its length and curve.';
    throw hsm.fail('argument-invalid', `how long the ${what} is, or on which curve, is not known.`, { hint });
  }
  if (capabilities === null) {
    const hint = 'Set its key usages with "capabilities" or "attributes".';
    throw hsm.fail('argument-invalid', `the permitted uses of the ${what} are not known.`, { hint });
  }
  return { ...rest, algorithm, capabilities };
}

/** Returns the reasons why the device would refuse this call. */
async function problemsOf(hsm: YubiHsm, args: Partial<Args>): Promise<readonly (string | null)[]> {
  const { like, 'unwrapping-key': unwrappingKey, mechanism = args['wrapped-key']?.mechanism } = args;
  const problem = mechanism === undefined ? null : mechanismProblem(hsm, mechanism);
  if (problem !== null || like === undefined) return [problem];
  const arriving = arrivingObject(hsm, { ...args, like });
  const { algorithm, capabilities } = arriving;
  const route = mechanism === undefined ? undefined : routeOf(mechanism);
  const refusals =
    unwrappingKey === undefined || route === undefined
      ? []
      : mayUnwrap(hsm, (await locate(hsm, unwrappingKey)).info, route, capabilities);
  return [
    ...refusals.map(({ reason }) => reason),
    refusals.length > 0 ? null : sessionLacks(hsm, 'import-wrapped'),
    ...(algorithm === null
      ? [labelProblem(arriving.label)]
      : requestProblems(hsm, { ...arriving, algorithm, capabilities: capabilities ?? 0n })),
  ];
}

/** Describes the new key as far as a plan knows it. */
function plannedKey(hsm: YubiHsm, args: Partial<Args> & Pick<Args, 'like'>): ObjectRequest {
  const { algorithm, capabilities, ...rest } = arrivingObject(hsm, args);
  return { ...rest, algorithm: algorithm ?? 0, capabilities: capabilities ?? 0n };
}

/** For a key that the device can create, and does not have yet. */
function findingsOf(hsm: YubiHsm, { like, ...others }: Partial<Args>): readonly Finding[] {
  if (like === undefined) return [];
  const args = { ...others, like };
  const request = plannedKey(hsm, args);
  const sourceId = like.locator.id;
  const isReplaced = arrivingObject(hsm, args).id === undefined && args['new-id'] !== true && sourceId !== '';
  const newId = note(
    `its id ${sourceId} is not possible on a YubiHSM (four hex digits), so the new key gets a free id`,
  );
  return [
    ...inheritanceFindings(hsm, args, request),
    ...(isReplaced ? [newId] : []),
    ...nameNotes(hsm, inheritedName(args)),
  ];
}

export const unwrapKey = yubihsmCreation({
  spec: { ...UNWRAP_KEY, input },
  async previewAll(hsm, calls, salt) {
    const all: (readonly Finding[])[] = [];
    const open: (Arriving & { readonly index: number })[] = [];
    for (const [index, args] of calls.entries()) {
      all.push(await blocksOnError(async () => blocks(...(await problemsOf(hsm, args)))));
      // With `new-id`, the key is meant to be a second copy, so existing copies are not reported.
      if (all[index]?.length !== 0 || args.like === undefined || args['new-id'] === true) continue;
      const { type, id, label } = arrivingObject(hsm, { ...args, like: args.like });
      open.push({ index, source: args.like.locator, objectType: type, id, label });
    }
    const duplicates = await duplicateFindings(hsm, open, salt);
    for (const [position, { index }] of open.entries()) {
      const findings = duplicates[position] ?? [];
      all[index] = findings.length > 0 ? findings : findingsOf(hsm, calls[index] ?? {});
    }
    return all;
  },
  async differences(hsm, args) {
    const { like } = args;
    if (like === undefined) return [];
    return differencesOf(hsm, args, plannedKey(hsm, { ...args, like }), 'copy');
  },
  target(hsm, args) {
    const { type: objectType, label, id } = arrivingObject(hsm, args);
    const { class: keyClass, type } = args.like.locator;
    return { objectTypes: [objectType], class: keyClass, type, label, id };
  },
  async create(hsm, call, { id }) {
    const { args } = call;
    const wrapped = args['wrapped-key'];
    const name = args.mechanism ?? wrapped.mechanism;
    if (name !== wrapped.mechanism) {
      throw hsm.fail('argument-invalid', `the key was wrapped with ${wrapped.mechanism}, not with ${name}.`);
    }
    const problem = mechanismProblem(hsm, name);
    const route = routeOf(name);
    if (problem !== null || route?.oaep == null) throw hsm.fail('capability-missing', `${problem}.`);
    const { payload } = wrapped;
    const like = args.like.locator;
    if (payload !== null && (payload.class !== like.class || payload.type !== like.type)) {
      const message = `a wrapped ${payload.type} key cannot become a key like the ${inWords(like)}.`;
      throw hsm.fail('argument-invalid', message);
    }
    const request = requestFor(hsm, args);
    const unwrapping = (await locate(hsm, args['unwrapping-key'])).info;
    const [refusal] = mayUnwrap(hsm, unwrapping, route, request.capabilities);
    if (refusal !== undefined) throw hsm.fail(refusal.code, `nothing can be unwrapped: ${refusal.reason}.`);
    const [reason] = requestProblems(hsm, request);
    if (reason !== undefined) throw hsm.fail('capability-missing', `${reason}.`);
    requireDomains(hsm, call);
    const { type } = request;
    return await hsm.call(
      putRsaWrappedKey,
      { ...headerOf(request, id), ...route.oaep, type, wrapKeyId: unwrapping.id, wrapped: wrapped.bytes },
      `unwrap a key as ${idText(id)}`,
    );
  },
  async compare(hsm, call, created) {
    const [{ args }, { info }] = [call, created];
    await inheritName(hsm, call, info);
    const arriving = arrivingObject(hsm, args);
    // Without the wrapped key, nobody knows which rights it carried.
    const isKnown = args['wrapped-key'] !== undefined;
    const request = {
      ...arriving,
      algorithm: arriving.algorithm ?? info.algorithm,
      domains: isKnown ? arriving.domains : info.domains,
      capabilities: isKnown ? (arriving.capabilities ?? 0n) : info.capabilities,
    };
    const key = refOf(hsm, created, args.like.locator.fingerprint);
    return done({ key }, differences(hsm.name, request, info));
  },
});
