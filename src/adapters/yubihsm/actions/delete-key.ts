/**
 * delete-key and delete-object: delete one object, after reading it once more. The public key of a key pair is not an
 * object of its own: it is deleted together with the private key.
 */

import type { ActionResult, Finding, Reconciliation } from '../../../device/adapter.ts';
import { saltOf } from '../../../device/kit/acting-device.ts';
import { ABSENT, ambiguous, applied, blocks, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { DELETE_KEY } from '../../../device/kit/contracts.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { deleteObject as deleteCommand } from '../commands/objects.ts';
import { type HsmObject, objectInWords } from '../objects/key-model.ts';
import { inWords, locate, objectsNamed, withFingerprint } from '../objects/locate.ts';
import { sessionLacks } from '../objects/request-checks.ts';
import { deleteCapability } from '../wire/capabilities.ts';
import { idText } from '../wire/object-names.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';

function refusalOf(hsm: YubiHsm, { info, isHalf }: HsmObject): string | null {
  if (isHalf) return null;
  if (info.type === OBJECT_TYPE['authentication-key'] && info.id === hsm.authority.keyId) {
    return `the authentication key ${idText(info.id)} is the one that keyferry is logged in with`;
  }
  const capability = deleteCapability(info.type);
  return capability === undefined
    ? `the ${objectInWords(info)} is of a type that keyferry does not delete`
    : sessionLacks(hsm, capability);
}

/**
 * Returns the objects on this device that still match the reference. An AES key and an AES wrap key can have the same
 * id and label. If one of them was deleted, its name still matches the other one. Only the fingerprint shows that this
 * is a different key.
 */
async function remainingObjects(hsm: YubiHsm, ref: KeyRef): Promise<readonly HsmObject[]> {
  const { locator } = ref;
  if (locator.serial !== hsm.serial) return [];
  const objects = await objectsNamed(hsm, locator);
  const isKnown = locator.fingerprint !== null && saltOf(ref, hsm) !== null;
  return objects.length === 1 && isKnown ? await withFingerprint(hsm, objects, ref) : objects;
}

const preview = async (hsm: YubiHsm, ref: KeyRef | undefined): Promise<readonly Finding[]> =>
  ref === undefined ? [] : blocks(refusalOf(hsm, await locate(hsm, ref)));

async function destroy(hsm: YubiHsm, ref: KeyRef): Promise<ActionResult> {
  const existing = await locate(hsm, ref);
  if ((await remainingObjects(hsm, ref)).length === 0)
    throw hsm.fail('key-not-found', `the ${inWords(ref.locator)} on the device is another key.`);
  const problem = refusalOf(hsm, existing);
  if (problem !== null) throw hsm.fail('key-not-permitted', `nothing was deleted: ${problem}.`);
  const { type, id } = existing.info;
  if (!existing.isHalf) await hsm.call(deleteCommand, { type, id }, `delete the ${objectInWords(existing.info)}`);
  return done({});
}

async function reconcile(hsm: YubiHsm, ref: KeyRef): Promise<Reconciliation> {
  const remaining = await remainingObjects(hsm, ref);
  const [first] = remaining;
  if (first === undefined || first.isHalf) return applied(done({}));
  if (remaining.length === 1) return ABSENT;
  return ambiguous(`${remaining.length} objects on ${hsm.name} are the ${inWords(ref.locator)}`);
}

export const deleteKey = yubihsmAction({
  spec: DELETE_KEY,
  preview: (hsm, args) => preview(hsm, args.key),
  perform: (hsm, { args }) => destroy(hsm, args.key),
  reconcile: (hsm, { args }) => reconcile(hsm, args.key),
});

export const deleteObject = yubihsmAction({
  spec: {
    name: 'delete-object',
    summary: 'Destroy an object of any type on the device',
    effect: 'destroy',
    input: object({ object: key('The object to destroy') }),
    outputs: {},
    establishes: 'destroyed',
    pointOfNoReturn: true,
  },
  preview: (hsm, args) => preview(hsm, args.object),
  perform: (hsm, { args }) => destroy(hsm, args.object),
  reconcile: (hsm, { args }) => reconcile(hsm, args.object),
});
