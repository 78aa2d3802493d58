/**
 * unwrap-key creates a key from a wrapped key, inside the device. The new key gets the name and usage of the key in
 * `like`. It is sensitive and not extractable, unless the playbook says otherwise. All requested attributes are read
 * back. src/device/kit/create-object.ts calls the functions below in the right order.
 */

import { blockMechanism, type Finding, type Violation } from '../../../device/adapter.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { blockKind, done } from '../../../device/kit/action.ts';
import { artifact, attributes, id, key, mechanismOrFallback } from '../../../device/kit/arguments.ts';
import { UNWRAP_KEY } from '../../../device/kit/create-object.ts';
import { keepProtection } from '../../../device/properties/kept-protection.ts';
import { losesHmacType } from '../../../primitives/keys/allowed-losses.ts';
import {
  inWords,
  type KeyAttributes,
  type KeyRef,
  keyAttributes,
  labelHex,
} from '../../../primitives/keys/key-record.ts';
import type { WrappedPayload } from '../../../primitives/keys/wrapped-key.ts';
import { isWrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { type ArgsOf, type LastingArgsOf, object, optional } from '../../../primitives/schema/shape.ts';
import type { ResolvedWrap } from '../abilities.ts';
import type { Handle } from '../module/cryptoki.ts';
import { nameFor, pkcs11Creation, type Target } from '../objects/creation.ts';
import { duplicatesOn } from '../objects/duplicates.ts';
import { mechanismOfAlgorithm, whyUnmovable } from '../objects/key-algorithms.ts';
import { locate } from '../objects/locate.ts';
import type { ObjectName } from '../objects/object-index.ts';
import { differencesAfterSetting, templateOf } from '../objects/template.ts';
import { mechanismOn } from '../operations/fallbacks.ts';
import { ecdhFindings } from '../operations/key-agreement.ts';
import { isPair } from '../operations/pair-proof.ts';
import { unwrap } from '../operations/unwrap.ts';
import { lacksCurve, missingCurve, missingEc, ownEd25519 } from '../probes/curve-probe.ts';
import { fipsFindings, lengthFindings } from '../probes/key-limits.ts';
import { proofFindings } from '../probes/proof-probe.ts';
import { lacksHmacType, typeFindings } from '../probes/type-probe.ts';
import { curveRefusal, hybridRefusal } from '../probes/unwrap-probe.ts';
import type { Token } from '../token.ts';
import {
  lostRestrictions,
  RESTRICTION_ARGUMENTS,
  restrictionFindings,
  restrictionTemplate,
} from './arriving-restrictions.ts';
import { type Arrival, keep, keptFindings, keyDifferences, protectionOn, traitTemplate } from './arriving-traits.ts';

const input = object({
  'wrapped-key': artifact(isWrappedKey, 'The wrapped key from wrap-key'),
  'unwrapping-key': key('The key that decrypts it'),
  like: key('The new key gets label, id, type and usage of this key'),
  mechanism: optional(mechanismOrFallback),
  attributes,
  label: optional({ kind: 'string', description: 'A label to use instead of that of the key in like' }),
  id,
  'new-id': optional({
    kind: 'boolean',
    description: 'Whether the key gets a new unique id instead of that of the key in like',
  }),
  keep,
  'keep-protection': keepProtection,
  ...RESTRICTION_ARGUMENTS,
});
type Args = LastingArgsOf<typeof input>;

/** The new key gets the class, type, id and label of `like`. The playbook can choose another id and label. */
function targetOf({ locator, record }: KeyRef, args: Partial<Args>): Target {
  const { id, label, 'new-id': hasNewId } = args;
  return {
    classes: [locator.class],
    type: losesHmacType(record, args['allow-lost']) ? 'generic-secret' : locator.type,
    id: id?.toLowerCase() ?? (hasNewId === true ? undefined : locator.id),
    label: label === undefined ? locator.label : labelHex(label),
  };
}

/**
 * PKCS#11 gives `encrypt`, `verify` and `wrap` to the public key of a pair, and devices refuse them for the private
 * key.
 */
export function usageIn(payload: WrappedPayload | null | undefined): KeyAttributes | undefined {
  if (payload?.class !== 'private') return payload?.usage;
  const { encrypt: _encrypt, verify: _verify, wrap: _wrap, ...usage } = payload.usage ?? {};
  return usage;
}

/** Usage attributes are set only if they are known. A key from a file gets the device's defaults. */
export const arrivingAttributes = async (
  token: Token,
  args: Pick<Args, 'wrapped-key'> & Arrival,
): Promise<KeyAttributes> => Object.assign({}, usageIn(args['wrapped-key']?.payload), await protectionOn(token, args));

/** Checks the wrapped key against the other arguments and returns the mechanism that unwraps it. */
export function mechanismFor(
  token: Token,
  args: Pick<ArgsOf<typeof input>, 'wrapped-key' | 'like' | 'mechanism'>,
): ResolvedWrap {
  const wrapped = args['wrapped-key'];
  const name = args.mechanism ?? wrapped.mechanism;
  if (name !== wrapped.mechanism) {
    throw token.fail('argument-invalid', `the key was wrapped with ${wrapped.mechanism}, not with ${name}.`);
  }
  const wrap = mechanismOn(token, 'unwrap', name, args.like);
  if (wrap === undefined) throw token.fail('capability-missing', `${missing(token, name)}.`);
  const { payload } = wrapped;
  const like = args.like.locator;
  if (payload !== null && (payload.class !== like.class || payload.type !== like.type)) {
    throw token.fail(
      'argument-invalid',
      `a wrapped ${payload.type} key cannot become a key like the ${inWords(like)}.`,
    );
  }
  return wrap;
}

/** Says why the token does not offer the mechanism. */
const missing = (token: Token, name: string): string =>
  token.abilities.unwrap.size === 0
    ? `${token.name} cannot unwrap keys with ${name}, nor with any mechanism that keyferry knows`
    : `${token.name} cannot unwrap keys with ${name}, but with ${[...token.abilities.unwrap.keys()].join(', ')}`;

/** Returns a violation if the new private key does not belong to the public key that the device shows for it. */
async function checkPair(token: Token, name: ObjectName, handle: Handle): Promise<Violation[]> {
  if ((await isPair(token, await token.recentFacts(handle, 'private'))) !== false) return [];
  const message = `${token.name}: the ${inWords(name)} does not belong to its public key.`;
  return [{ code: 'verification-failed', message }];
}

/** Returns a violation if a secret has arrived with padding, for example from an old backup of SoftHSM. */
async function checkLength(token: Token, name: ObjectName, handle: Handle, bits = 0): Promise<Violation[]> {
  const actual = bits % 64 === 0 ? 0 : (await token.recentFacts(handle, 'secret')).bits;
  if (actual === 0 || actual === bits) return [];
  const message = `${token.name}: the ${inWords(name)} has ${actual / 8} bytes, but its source has ${bits / 8}.`;
  return [{ code: 'verification-failed', message }];
}

/** Says why the device cannot unwrap the key. */
export async function unwrapBlocks(
  token: Token,
  args: Pick<Partial<Args>, 'wrapped-key' | 'like' | 'mechanism'>,
): Promise<readonly Finding[]> {
  const { like, mechanism = args['wrapped-key']?.mechanism } = args;
  const noEc = like?.locator.type === 'ec' ? missingEc(token) : null;
  if (noEc !== null) return [blockKind(noEc)];
  const wrap = mechanism === undefined ? undefined : mechanismOn(token, 'unwrap', mechanism, like);
  if (mechanism !== undefined && wrap === undefined) return [blockMechanism(missing(token, mechanism))];
  const isToTest = wrap !== undefined && wrap.kind !== 'fallback' && like?.isTried !== true;
  const refusal = isToTest ? await hybridRefusal(token, wrap) : null;
  if (refusal !== null) return [blockMechanism(refusal)];
  const record = like?.record;
  const curve = like?.locator.class === 'private' ? record?.curve : undefined;
  if (like?.locator.type !== 'other')
    return curve !== undefined && (await lacksCurve(token, curve)) ? [blockKind(missingCurve(token, curve))] : [];
  const unmovable = whyUnmovable(record?.algorithm);
  // The source may have said already what is wrong with the key.
  if (unmovable !== null) return record?.exportable === false ? [] : [blockKind(unmovable)];
  const isUsable = token.mechanisms.has(mechanismOfAlgorithm(record?.algorithm) ?? -1);
  if (!isUsable && curve === 'Ed25519' && token.profile.hasOwnEd25519 === true)
    return [blockKind(`${ownEd25519(token)}; choose another device, or list the key under "leave"`)];
  if (!isUsable) return [blockKind(`${token.name} does not support ${record?.algorithm} keys`)];
  const unable = isToTest && record?.exportable ? await curveRefusal(token, wrap, record.algorithm) : null;
  return unable === null ? [] : [blockMechanism(unable)];
}

export const unwrapKey = pkcs11Creation({
  spec: { ...UNWRAP_KEY, input },
  async previewAll(token, calls, salt) {
    return await token.guard('reading', 'look for existing keys', async () => {
      await token.ensureIndexed();
      const all = await Promise.all(calls.map((args) => unwrapBlocks(token, args)));
      const lengths = await Promise.all(
        calls.map(({ like }) => (like?.record ? lengthFindings(token, like.record) : [])),
      );
      const lackTypes = await Promise.all(calls.map(({ like }) => lacksHmacType(token, like?.record)));
      const open = calls.flatMap((args, index) => {
        const target = args.like === undefined ? undefined : targetOf(args.like, args);
        // Without an id, the playbook asks for a second copy, so an existing copy does not matter.
        if (all[index]?.length !== 0 || args.like === undefined || target?.id === undefined) return [];
        // A copy that an earlier run has made as a generic secret needs no new consent.
        const type = lackTypes[index] ? 'generic-secret' : target.type;
        const { locator, record } = args.like;
        return [
          { index, locator, algorithm: record?.algorithm, arriving: nameFor({ ...target, type, id: target.id }) },
        ];
      });
      const duplicates = await duplicatesOn(token, salt).findings(open);
      open.forEach(({ index }, position) => {
        all[index] = duplicates[position] ?? [];
      });
      const losses = await inParallel(calls, token.parallel, async ({ like, ...more }) =>
        like === undefined
          ? []
          : [
              ...(await restrictionFindings(token, like.locator, { like, ...more })),
              ...(await keptFindings(token, { like, ...more })),
              ...(like.record ? await typeFindings(token, like.record, more['allow-lost']) : []),
              ...(like.record ? await ecdhFindings(token, like.record) : []),
              ...(like.record
                ? await proofFindings(token, like.record, {
                    ...like.record.attributes,
                    ...keyAttributes(more.attributes),
                  })
                : []),
            ],
      );
      const uses = calls.map(({ like }) =>
        like?.record === undefined ? [] : fipsFindings(token, like.record, like.locator.fingerprint),
      );
      return all.map((findings, index) =>
        findings.some(({ level }) => level !== 'note')
          ? findings
          : [...findings, ...(lengths[index] ?? []), ...(losses[index] ?? []), ...(uses[index] ?? [])],
      );
    });
  },
  differences: (token, args) => token.guard('reading', 'test attributes', () => keyDifferences(token, args)),
  target: (_token, args) => targetOf(args.like, args),
  async create(token, { args, mark }, target) {
    const unwrapping = await token.guard('reading', 'find the unwrapping key', () =>
      locate(token, args['unwrapping-key']),
    );
    const wrap = mechanismFor(token, args);
    const name = nameFor(target);
    const arriving = await token.guard('reading', 'check the restrictions of the key', async () => ({
      attributes: await arrivingAttributes(token, args),
      restrictions: [
        ...(await traitTemplate(token, args, mark)),
        ...(await restrictionTemplate(token, name, args, mark)),
      ],
    }));
    const template = templateOf(token, { algorithm: args.like.record?.algorithm, ...arriving, ...name });
    const handle = await token.guard(
      'changing',
      () => `unwrap the ${inWords(name)}`,
      () => unwrap(token, wrap, args['wrapped-key'], unwrapping, template, args.like.locator),
    );
    return [handle];
  },
  async compare(token, { args, mark }, { name, handles: [handle] }, source) {
    const attributes = await arrivingAttributes(token, args);
    const { label } = targetOf(args.like, args);
    const algorithm = args.like.record?.algorithm;
    const restrictions = await traitTemplate(token, args, mark);
    const template = templateOf(token, { algorithm, attributes, restrictions, ...name, label });
    const violations = await differencesAfterSetting(token, handle, template);
    violations.push(...(await lostRestrictions(token, handle, name, args, mark)));
    if (name.class === 'private') violations.push(...(await checkPair(token, name, handle)));
    else violations.push(...(await checkLength(token, name, handle, args.like.record?.bits)));
    return done({ key: token.ref(name, source?.fingerprint ?? args.like.locator.fingerprint) }, violations);
  },
});
