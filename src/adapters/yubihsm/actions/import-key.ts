/**
 * import-key and put-symmetric-key: put an AES key that is in plaintext on this computer on the device (firmware 2.3).
 * The key travels inside the encrypted session. The new key is compared with the bytes. After a crash the bytes are
 * lost, so it is compared with the fingerprint in the journal.
 */

import type { ActionCall, Violation } from '../../../device/adapter.ts';
import { blocks, done, type Source, withName } from '../../../device/kit/action.ts';
import { artifact, extractable, optionalKey } from '../../../device/kit/arguments.ts';
import { isLater } from '../../../device/kit/check-arguments.ts';
import { IMPORT_KEY } from '../../../device/kit/create-object.ts';
import { allowLost } from '../../../device/kit/lost-restrictions.ts';
import { lengthProblem } from '../../../primitives/keys/check-clear-key.ts';
import {
  type ClearKey,
  type ClearMethod,
  checkValueOfClearKey,
  fingerprintClearKey,
  isClearKey,
  isClearMethod,
} from '../../../primitives/keys/clear-key.ts';
import { labelHex } from '../../../primitives/keys/key-record.ts';
import { type LastingArgsOf, object, optional } from '../../../primitives/schema/shape.ts';
import { putSymmetricKey as putCommand } from '../commands/keys.ts';
import { yubihsmCreation } from '../objects/creation.ts';
import { duplicateFindings } from '../objects/duplicates.ts';
import { blockMethods, fingerprintKey } from '../objects/fingerprints.ts';
import { differencesOf, inheritanceFindings, inheritedDomains, requireDomains } from '../objects/inheritance.ts';
import { AES_ALGORITHM, objectInWords } from '../objects/key-model.ts';
import { refOf } from '../objects/locate.ts';
import { inheritedName, inheritName, nameNotes } from '../objects/meta-objects.ts';
import {
  differences,
  firmwareLacks,
  headerOf,
  idConflict,
  type ObjectRequest,
  requestProblems,
  sessionLacks,
} from '../objects/request-checks.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';
import { keyDomains } from './arguments.ts';
import { choose, inWords, NEW_KEY, namesOf, rightsOf } from './new-object.ts';

const TYPE = OBJECT_TYPE['symmetric-key'];

const input = object({
  material: artifact(isClearKey, 'The key from export-key or get-random'),
  type: optional({ kind: 'enum', values: ['aes'], description: 'A YubiHSM accepts only AES keys: 16, 24 or 32 bytes' }),
  like: optionalKey('The new key gets label, id and type of this key'),
  'allow-lost': allowLost,
  ...NEW_KEY,
  domains: keyDomains,
  label: optional({ kind: 'string', description: 'Label of the new key' }),
  extractable,
});
type Args = LastingArgsOf<typeof input>;

/** If the material is not known, the shortest length is used, so that the other arguments can be checked. */
function requestFor(hsm: YubiHsm, args: Args): ObjectRequest & { readonly id: number | undefined } {
  const { material, like } = args;
  const names = namesOf(hsm, { ...args, label: args.label ?? '', id: args.id ?? like?.locator.id });
  return {
    ...names,
    domains: inheritedDomains(hsm, args),
    type: TYPE,
    algorithm: choose(AES_ALGORITHM, (material?.reveal().length ?? 16) * 8, 'AES key in bits'),
    label: args.label === undefined ? (like?.locator.label ?? '') : labelHex(args.label),
    capabilities: rightsOf('aes', args, material?.usage ?? { encrypt: true, decrypt: true }).capabilities,
  };
}

const NOT_COMPARED =
  'with these capabilities, the new key could not be compared with its bytes, so keyferry does not import it';

/** Returns undefined if a key with these rights could not be compared with its bytes. */
const methodFor = (hsm: YubiHsm, rights: bigint): ClearMethod | undefined => blockMethods(hsm, rights)[0];

function problemsOf(hsm: YubiHsm, args: Args): readonly (string | null)[] {
  const old = firmwareLacks(hsm, [2, 3], 'AES keys', 'keep the bytes as an opaque object, or use a newer device');
  if (old !== null) return [old];
  const hasLabel =
    args.like !== undefined || args.label !== undefined || isLater(args, 'like') || isLater(args, 'label');
  if (!hasLabel) return ['it needs "label", or a key that it is "like"'];
  // A triple-DES key has the length of AES-192, so only its type shows the difference.
  if ((args.material?.type ?? args.like?.locator.type) === 'des3') return ['a YubiHSM stores no triple-DES keys'];
  const problem = args.material === undefined ? null : lengthProblem('aes', args.material);
  if (problem !== null) return [`the key cannot be imported: ${problem}`];
  const request = requestFor(hsm, args);
  return [
    sessionLacks(hsm, 'put-symmetric-key'),
    ...rightsOf('aes', args).problems,
    ...requestProblems(hsm, request),
    methodFor(hsm, request.capabilities) === undefined ? NOT_COMPARED : null,
  ];
}

/**
 * Returns the fingerprint that the new key must have: the one in the journal, or the one of the bytes before the call.
 * If the key material is new in every run, only the journal knows which key was sent.
 */
function sourceOf(hsm: YubiHsm, { args, expectation, salt = new Uint8Array(16) }: ActionCall<Args>): Source {
  if (expectation !== undefined) {
    const fingerprint = expectation.kind === 'count' ? expectation.locator.fingerprint : null;
    return fingerprint === null ? null : { fingerprint, salt };
  }
  const method = methodFor(hsm, requestFor(hsm, args).capabilities);
  const fingerprint =
    method === undefined || args.material === undefined ? null : fingerprintClearKey(args.material, salt, method);
  if (fingerprint === null) throw hsm.fail('capability-missing', `${NOT_COMPARED}.`);
  return { fingerprint, salt };
}

/** True if these are the bytes that the call has sent. */
const isSent = (material: ClearKey, { fingerprint, salt }: NonNullable<Source>): boolean =>
  isClearMethod(fingerprint.method) &&
  fingerprintClearKey(material, salt, fingerprint.method)?.value === fingerprint.value;

const creation = yubihsmCreation({
  spec: { ...IMPORT_KEY, input },
  async preview(hsm, { extractable = false, ...others }, salt) {
    const args = { ...others, extractable };
    const problems = blocks(...problemsOf(hsm, args));
    if (problems.length > 0) return problems;
    const request = requestFor(hsm, args);
    const { id, label } = request;
    const [conflicts = []] =
      args.like === undefined
        ? [blocks(await idConflict(hsm, TYPE, id))]
        : await duplicateFindings(hsm, [{ source: args.like.locator, objectType: TYPE, id, label }], salt);
    if (conflicts.length > 0) return conflicts;
    return [...inheritanceFindings(hsm, args, request), ...nameNotes(hsm, inheritedName(args))];
  },
  async differences(hsm, { extractable = false, ...args }) {
    return args.like === undefined ? [] : differencesOf(hsm, args, requestFor(hsm, { ...args, extractable }), 'copy');
  },
  async check(hsm, args) {
    const problem = problemsOf(hsm, args).find((reason) => reason !== null);
    if (problem != null) throw hsm.fail('capability-missing', `${problem}.`);
  },
  target(hsm, args) {
    const { id, label } = requestFor(hsm, args);
    return { objectTypes: [TYPE], class: 'secret', type: 'aes', label, id };
  },
  source: sourceOf,
  async create(hsm, call, { id }) {
    requireDomains(hsm, call);
    const { args } = call;
    const ref = { type: TYPE, id };
    const header = headerOf(requestFor(hsm, args), id);
    await hsm.call(putCommand, { ...header, key: args.material.reveal() }, inWords('put', ref));
    return ref;
  },
  async compare(hsm, call, created, source) {
    const { args } = call;
    if (source === null) throw hsm.fail('needs-attention', 'the journal does not say which key was expected.');
    const { fingerprint, salt } = source;
    const actual = await fingerprintKey(hsm, created, salt, [fingerprint.method]);
    const isSame = actual?.value === fingerprint.value;
    if (isSame) await inheritName(hsm, call, created.info);
    const other: Violation = {
      code: 'verification-failed',
      message: `${hsm.name} did not store the given key as ${objectInWords(created.info)}, but another one (${fingerprint.method}).`,
    };
    const material = args.material !== undefined && isSent(args.material, source) ? args.material : null;
    return done(
      {
        key: refOf(hsm, created, isSame ? fingerprint : null),
        method: fingerprint.method,
        ...(material === null ? {} : { kcv: checkValueOfClearKey(material) }),
      },
      [
        ...(isSame ? [] : [other]),
        ...(material === null ? [] : differences(hsm.name, requestFor(hsm, args), created.info)),
      ],
    );
  },
});

export const importKey = yubihsmAction({
  ...creation,
  /** The journal also keeps the fingerprint, so that the key can be compared after a crash, when its bytes are lost. */
  async expect(hsm, call) {
    const { expectation, ...forecast } = await creation.expect(hsm, call, null);
    const fingerprint = sourceOf(hsm, call)?.fingerprint ?? null;
    if (expectation.kind === 'marker') {
      const { label } = requestFor(hsm, call.args);
      const locator = {
        serial: hsm.serial,
        class: 'secret',
        type: 'aes',
        id: expectation.id,
        label,
        fingerprint,
      } as const;
      return { ...forecast, expectation: { kind: 'count', locator, named: 0, same: 0 } };
    }
    const { already } = forecast;
    return {
      already,
      expectation,
      outputs: already === null ? undefined : { key: already, method: fingerprint?.method },
    };
  },
});

export const putSymmetricKey = withName(importKey, 'put-symmetric-key', 'Put an AES key in plaintext on the device');
