/**
 * The ways in which keys leave and enter the device, depending on its firmware, and the reasons why a key may not do
 * so. The rules come from Yubico's documentation: "Wrap keys" and "Delegated capabilities".
 */

import { createHash } from 'node:crypto';
import type { Finding } from '../../../device/adapter.ts';
import { note } from '../../../device/kit/action.ts';
import type { ErrorCode } from '../../../primitives/errors/codes.ts';
import { deleteObject } from '../commands/objects.ts';
import type { OaepChoice } from '../commands/wrapping.ts';
import { ALGORITHM, isRsa } from '../wire/algorithms.ts';
import { labelOf } from '../wire/bytes.ts';
import { capabilitiesBeyond, capabilityNames, hasCapability } from '../wire/capabilities.ts';
import { idText } from '../wire/object-names.ts';
import { domainsText, OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { digestOfLabel } from '../wire/rsa-wrap.ts';
import { isNamed, type YubiHsm } from '../yubihsm.ts';
import { objectInWords } from './key-model.ts';
import { firmwareLacks, sessionLacks } from './request-checks.ts';

export interface WrapRoute {
  /** key: only the key material, which any device can open. object: also its name and rights, for a YubiHSM only. */
  readonly carries: 'key' | 'object';
  /** null: AES-CCM. */
  readonly oaep: OaepChoice | null;
}

const oaep = (hash: 'sha1' | 'sha256'): OaepChoice => ({
  oaepAlgorithm: ALGORITHM[`rsa-oaep-${hash}`],
  mgf1Algorithm: ALGORITHM[`mgf1-${hash}`],
  // The digest of the empty label, which all other devices use.
  labelDigest: digestOfLabel(hash),
});

const ROUTES = {
  'rsa-aes-kwp-sha1': { carries: 'key', oaep: oaep('sha1') },
  'rsa-aes-kwp-sha256': { carries: 'key', oaep: oaep('sha256') },
  'aes-ccm-yubihsm': { carries: 'object', oaep: null },
  'rsa-aes-kwp-yubihsm': { carries: 'object', oaep: oaep('sha256') },
} as const satisfies Record<string, WrapRoute>;

export const ROUTE_NAMES = Object.keys(ROUTES) as readonly (keyof typeof ROUTES)[];

export const routeOf = (mechanism: string): WrapRoute | undefined =>
  Object.hasOwn(ROUTES, mechanism) ? ROUTES[mechanism as keyof typeof ROUTES] : undefined;

/** Returns the mechanisms that the firmware supports. */
export const routesOn = (hsm: YubiHsm): readonly string[] =>
  ROUTE_NAMES.filter((name) => {
    const { oaep: parameters } = ROUTES[name];
    return (
      parameters === null ||
      (hsm.isFirmwareAtLeast(2, 4) &&
        hsm.hasAlgorithm(parameters.oaepAlgorithm) &&
        hsm.hasAlgorithm(parameters.mgf1Algorithm))
    );
  });

const NO_RSA_EXPORT = 'use the AES-CCM backup route (export-wrapped) to a YubiHSM with 2.4, and go on from there';

/** Says why the device cannot use this mechanism. Returns null if it can. */
export function routeProblem(hsm: YubiHsm, mechanism: string, verb: 'wrap' | 'unwrap'): string | null {
  const route = routeOf(mechanism);
  if (route !== undefined && routesOn(hsm).includes(mechanism)) return null;
  const message = `${hsm.name} cannot ${verb} keys with ${mechanism}, but with ${routesOn(hsm).join(', ')}`;
  return route?.oaep == null ? message : (firmwareLacks(hsm, [2, 4], 'RSA wrap', NO_RSA_EXPORT) ?? message);
}

export interface Refusal {
  readonly code: ErrorCode;
  readonly reason: string;
}

const refusal = (code: ErrorCode, reason: string): Refusal => ({ code, reason });

/** Types of objects that can be exported as key material only, without their name and rights. */
const LEAVES_AS_KEY: readonly number[] = [OBJECT_TYPE['asymmetric-key'], OBJECT_TYPE['symmetric-key']];

/**
 * Returns all reasons why the object cannot be exported, except those that depend on the wrap key. `whyNot` is the
 * reason that lies in the object itself, or null.
 */
export function mayLeave(
  hsm: YubiHsm,
  payload: ObjectInfo,
  route: WrapRoute,
  whyNot: string | null,
): readonly Refusal[] {
  const refusals: Refusal[] = [];
  if (whyNot !== null) refusals.push(refusal('key-not-extractable', whyNot));
  if (route.carries === 'key' && !LEAVES_AS_KEY.includes(payload.type)) {
    const only = 'a YubiHSM exports this type only as a whole object, for another YubiHSM';
    refusals.push(
      refusal('capability-missing', `the ${objectInWords(payload)} cannot be exported as key material: ${only}`),
    );
  }
  const session = sessionLacks(hsm, 'export-wrapped');
  if (session !== null) refusals.push(refusal('key-not-permitted', session));
  return refusals;
}

const misfit = (wrapping: ObjectInfo, route: WrapRoute): string | null => {
  const neededKind = route.oaep === null ? 'an AES wrap key' : 'a public wrap key';
  const fits =
    route.oaep === null
      ? wrapping.type === OBJECT_TYPE['wrap-key'] && !isRsa(wrapping.algorithm)
      : wrapping.type === OBJECT_TYPE['public-wrap-key'];
  return fits ? null : `the ${objectInWords(wrapping)} is not ${neededKind}, which this mechanism needs`;
};

/** Returns all reasons why this wrap key cannot wrap this object. */
export function mayWrap(payload: ObjectInfo, wrapping: ObjectInfo, route: WrapRoute): readonly Refusal[] {
  const reason = misfit(wrapping, route);
  if (reason !== null) return [refusal('argument-invalid', reason)];
  const under = `the ${objectInWords(wrapping)}`;
  const refusals: Refusal[] = [];
  if (!hasCapability(wrapping.capabilities, 'export-wrapped')) {
    refusals.push(refusal('key-not-permitted', `${under} lacks export-wrapped`));
  }
  const beyond = capabilitiesBeyond(payload.capabilities, wrapping.delegatedCapabilities);
  if (beyond !== 0n) {
    const names = capabilityNames(beyond).join(', ');
    refusals.push(
      refusal('key-not-permitted', `${under} does not delegate ${names}, which the ${objectInWords(payload)} has`),
    );
  }
  if ((payload.domains & wrapping.domains) === 0) {
    const text = `${under} is in domain ${domainsText(wrapping.domains)}, the ${objectInWords(payload)} in ${domainsText(payload.domains)}`;
    refusals.push(refusal('key-not-permitted', `${text}: they share none`));
  }
  return refusals;
}

/**
 * Returns all reasons why this key cannot unwrap. `arriving` contains the capabilities of the new object, or null if
 * they are not known.
 */
export function mayUnwrap(
  hsm: YubiHsm,
  unwrapping: ObjectInfo,
  route: WrapRoute,
  arriving: bigint | null,
): readonly Refusal[] {
  const isRsaWanted = route.oaep !== null;
  if (unwrapping.type !== OBJECT_TYPE['wrap-key'] || isRsa(unwrapping.algorithm) !== isRsaWanted) {
    const neededKind = isRsaWanted ? 'an RSA wrap key' : 'an AES wrap key';
    const reason = `the ${objectInWords(unwrapping)} is not ${neededKind}, which this mechanism needs`;
    return [refusal('argument-invalid', reason)];
  }
  const refusals: Refusal[] = [];
  if (!hasCapability(unwrapping.capabilities, 'import-wrapped')) {
    refusals.push(refusal('key-not-permitted', `the ${objectInWords(unwrapping)} lacks import-wrapped`));
  }
  const session = sessionLacks(hsm, 'import-wrapped');
  if (session !== null) refusals.push(refusal('key-not-permitted', session));
  const beyond = capabilitiesBeyond(arriving ?? 0n, unwrapping.delegatedCapabilities);
  if (beyond !== 0n) {
    const names = capabilityNames(beyond).join(', ');
    refusals.push(refusal('key-not-permitted', `the ${objectInWords(unwrapping)} does not delegate ${names}`));
  }
  return refusals;
}

const PUBLIC_WRAP_KEY = OBJECT_TYPE['public-wrap-key'];

/**
 * The label of the public wrap key that export-key puts on the device for one call. Exporting changes no key, so the
 * journal does not mention this wrap key. Instead, its label contains a mark that is made from the plan's salt. A run
 * that continues after a crash deletes the wrap keys that it left. The plan reports those of other runs, which may
 * still be in use, and keyferry does not touch them.
 * Keys that earlier releases have left have this label too, so it must not change.
 */
export const ONE_USE_NAME = 'keyferry one-use export';

/** In hex digits. The name and the mark together fit into the 40 bytes of a label. */
const MARK_DIGITS = 12;

/** Without a salt, the label is only the name, and nobody can say which run the wrap key belongs to. */
export function oneUseLabel(salt: Uint8Array | undefined): Uint8Array {
  if (salt === undefined) return labelOf(ONE_USE_NAME);
  const mark = createHash('sha256').update(ONE_USE_NAME).update(salt).digest('hex').slice(0, MARK_DIGITS);
  return labelOf(`${ONE_USE_NAME} ${mark}`);
}

/**
 * Reports ephemeral wrap keys that a run could not delete, because it was killed or lost the device. Another run may
 * still be using them.
 */
export async function leftoverNotes(hsm: YubiHsm): Promise<readonly Finding[]> {
  const leftovers: string[] = [];
  for (const { id } of await hsm.list({ type: PUBLIC_WRAP_KEY })) {
    const info = await hsm.info({ type: PUBLIC_WRAP_KEY, id });
    if (info !== null && Buffer.from(info.label).toString('latin1').startsWith(ONE_USE_NAME))
      leftovers.push(idText(id));
  }
  if (leftovers.length === 0) return [];
  return [
    note(
      `an export that was cut off left the public wrap key ${leftovers.join(', ')} "${ONE_USE_NAME}" on ${hsm.name}; ` +
        'delete it if no other run is under way',
    ),
  ];
}

/** Deletes the wrap key. Succeeds also if it was never created. */
export async function removeOneUseKey(hsm: YubiHsm, id: number): Promise<void> {
  const what = `delete the ephemeral wrap key ${idText(id)}`;
  try {
    await hsm.call(deleteObject, { type: PUBLIC_WRAP_KEY, id }, what);
  } catch (error) {
    if (isNamed(error, 'object-not-found')) return;
    const remaining = await hsm.info({ type: PUBLIC_WRAP_KEY, id });
    if (remaining === null) return;
    await hsm.call(deleteObject, { type: PUBLIC_WRAP_KEY, id }, what);
  }
}

const SWEPT = new WeakMap<YubiHsm, Map<string, Promise<void>>>();

/**
 * Deletes the ephemeral wrap keys that earlier processes of this run have left. Runs once, before the first export of
 * this process. Nobody else uses these keys, because a run belongs to one process at a time.
 */
export async function removeEarlierOneUseKeys(hsm: YubiHsm, salt: Uint8Array | undefined): Promise<void> {
  if (salt === undefined) return;
  const label = oneUseLabel(salt);
  const mark = Buffer.from(label).toString('hex');
  const sweeps = SWEPT.get(hsm) ?? new Map<string, Promise<void>>();
  SWEPT.set(hsm, sweeps);
  const sweeping = sweeps.get(mark) ?? sweep(hsm, label);
  sweeps.set(mark, sweeping);
  try {
    await sweeping;
  } catch (error) {
    sweeps.delete(mark);
    throw error;
  }
}

async function sweep(hsm: YubiHsm, label: Uint8Array): Promise<void> {
  for (const { id } of await hsm.list({ type: PUBLIC_WRAP_KEY, label })) await removeOneUseKey(hsm, id);
}
