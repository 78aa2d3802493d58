/**
 * set-attribute through cloudhsm-cli, because Client SDK 5 cannot change attributes through PKCS#11. The contract is
 * the same as on other devices. Only an admin can set `trusted`. The owner of the key sets all other attributes.
 */

import type { ActionResult, Violation } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, done, note } from '../../../../device/kit/action.ts';
import { inWords, type KeyRef, labelHex } from '../../../../primitives/keys/key-record.ts';
import {
  attributeFinding,
  type ChangeArguments,
  isEarlierCopy,
  setAttribute as pkcs11SetAttribute,
} from '../../../pkcs11/jobs/single-keys/set-attribute.ts';
import type { ToolKey } from '../admin-tool.ts';
import { type Administration, adminAction, idOf } from '../administration.ts';

/**
 * Source: AWS CloudHSM user guide, `cloudhsm_cli-key-attributes-table`. It also has `token`, but only the session that
 * made a session key finds it.
 */
const CHANGEABLE: readonly string[] = [
  'decrypt',
  'derive',
  'destroyable',
  'encrypt',
  'id',
  'label',
  'modifiable',
  'sign',
  'trusted',
  'unwrap',
  'verify',
  'wrap',
  'wrap-with-trusted',
];

interface Change {
  readonly ref: KeyRef;
  readonly name: string;
  /** An id is in lower-case hex. */
  readonly value: boolean | string;
  /** The key after the change. It differs from `ref` if the label or the id changes. */
  readonly renamed: KeyRef;
}

function changeOf({ key: ref, name, value }: ChangeArguments): Change {
  if (typeof value !== 'string') return { ref, name, value, renamed: ref };
  const id = value.toLowerCase();
  const change = name === 'id' ? { id } : { label: labelHex(value) };
  return { ref, name, value: name === 'id' ? id : value, renamed: { ...ref, locator: { ...ref.locator, ...change } } };
}

function refusal(admin: Administration, { name, value }: Partial<ChangeArguments>): string | null {
  const isText = name === 'label' || name === 'id';
  if (value !== undefined && (typeof value === 'string') !== isText)
    return `the value of ${name} must be ${isText ? 'text' : 'true or false'}`;
  if (name === 'id' && typeof value === 'string' && !/^(?:[0-9a-f]{2})+$/i.test(value)) return 'an id must be hex';
  if (name === 'modifiable' && value === true) return 'the cluster never changes modifiable back to true';
  if (name !== undefined && !CHANGEABLE.includes(name)) return `the cluster changes no ${name} of a key that exists`;
  return name === 'trusted' && !admin.has('admin') ? 'trusted is the admin’s to set: admin-pin is missing' : null;
}

const ONLY_NEW_TYPE = 'only HSMs of type hsm2m.medium change the id of a key';

const isAsRequested = ({ attributes }: ToolKey, { name, value }: Change): boolean =>
  (name === 'id' ? idOf(attributes.id) : attributes[name]) === value;

function result(admin: Administration, change: Change, toolKey: ToolKey): ActionResult {
  const violations: Violation[] = isAsRequested(toolKey, change)
    ? []
    : [
        {
          code: 'attribute-mismatch',
          message: `${admin.device}: ${change.name} does not have the requested value after the change.`,
        },
      ];
  return done({ key: change.renamed }, violations);
}

/** Searches for the key under its old and its new name. */
async function find(admin: Administration, { ref, renamed }: Change): Promise<readonly ToolKey[]> {
  const old = await admin.keysLike(ref);
  return renamed === ref ? old : [...old, ...(await admin.keysLike(renamed))];
}

export const setAttribute = adminAction({
  spec: pkcs11SetAttribute.spec,
  async preview(admin, args) {
    const reason = refusal(admin, args);
    if (reason !== null) return [block(reason)];
    if (!isEarlierCopy(args)) return args.name === 'id' ? [note(ONLY_NEW_TYPE)] : [];
    const change = changeOf(args);
    const [toolKey] = await find(admin, change);
    return attributeFinding(change.name, toolKey !== undefined && isAsRequested(toolKey, change), change.renamed);
  },
  async perform(admin, { args }) {
    const change = changeOf(args);
    const reason = refusal(admin, args);
    if (reason !== null) throw admin.fail('capability-missing', `${reason}.`);
    const { ref, name, value } = change;
    const before = await admin.key(ref);
    const command = ['key', 'set-attribute', '--filter', `key-reference=${before.reference}`];
    command.push('--name', name, '--value', name === 'id' ? `0x${value}` : String(value));
    const role = name === 'trusted' ? 'admin' : 'crypto-user';
    await admin.change(`set ${name} of the ${inWords(ref.locator)}`, { args: command, as: role }, async () => {
      const [now] = await find(admin, change);
      return now === undefined || isAsRequested(now, change) || now.disagreements.length > 0;
    });
    // The key is read by its reference, which stays the same whatever its new label or id is.
    const [after = before] = await admin.keys([`key-reference=${before.reference}`]);
    return result(admin, change, after);
  },
  async reconcile(admin, { args }) {
    const change = changeOf(args);
    const matches = await find(admin, change);
    const [only] = matches;
    const what = inWords(change.ref.locator);
    if (only === undefined) return ambiguous(`the ${what} no longer exists`);
    if (matches.length > 1) return ambiguous(`${matches.length} keys are a ${what}`);
    if (only.disagreements.length > 0) {
      return ambiguous(`the HSMs of ${admin.device} do not agree on the ${what}: ${only.disagreements.join(', ')}`);
    }
    return isAsRequested(only, change) ? applied(result(admin, change, only)) : ABSENT;
  },
});
