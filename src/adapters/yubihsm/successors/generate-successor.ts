/**
 * generate-successor and generate-successor-pair generate a key that takes the place of the key in `like`. A successor
 * that keeps the id of the old key is found by that id, and any other by its label. If the device has such a key, none
 * is generated, and src/plan/target/namesakes.ts decides whether that key counts.
 */
import type { ActionSpec } from '../../../device/action-spec.ts';
import type { Finding, Outputs } from '../../../device/adapter.ts';
import { type Action, blocks, done, note } from '../../../device/kit/action.ts';
import { planArguments } from '../../../device/kit/check-arguments.ts';
import { allowedLosses, allowing, blockLosses } from '../../../device/kit/lost-restrictions.ts';
import { GENERATE_SUCCESSOR, GENERATE_SUCCESSOR_PAIR } from '../../../device/kit/successor-contract.ts';
import {
  type Described,
  namesakeFinding,
  nameTaken,
  pairSuccessor,
  RENAME,
  secretSuccessor,
  successorNote,
} from '../../../device/kit/successors/kinds.ts';
import { usesIn } from '../../../primitives/keys/key-record.ts';
import { type LastingArgsOf, type ObjectShape, object } from '../../../primitives/schema/shape.ts';
import { keyDomains } from '../actions/arguments.ts';
import { pairOutputs } from '../actions/generate-pair.ts';
import { inWords } from '../actions/new-object.ts';
import { generateAsymmetricKey, generateHmacKey, generateSymmetricKey, generateWrapKey } from '../commands/keys.ts';
import { yubihsmCreation } from '../objects/creation.ts';
import { differencesOf, inheritanceFindings } from '../objects/inheritance.ts';
import { attributesOf, type HsmObject, kindOf, labelHexOf, objectInWords, placesOf } from '../objects/key-model.ts';
import { refOf } from '../objects/locate.ts';
import { inheritedName, inheritName, nameNotes } from '../objects/meta-objects.ts';
import { differences, headerOf, labelProblem, requestProblems, sessionLacks } from '../objects/request-checks.ts';
import { rightsFromText } from '../objects/rights.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { domainsText, OBJECT_TYPE } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { type Replaced, type SuccessorObject, successorObject } from './successor-object.ts';

/** The session needs the capability with the name of the command. */
function generatorOf({ type }: SuccessorObject) {
  if (type === OBJECT_TYPE['wrap-key']) return ['generate-wrap-key', generateWrapKey] as const;
  if (type === OBJECT_TYPE['hmac-key']) return ['generate-hmac-key', generateHmacKey] as const;
  if (type === OBJECT_TYPE['symmetric-key']) return ['generate-symmetric-key', generateSymmetricKey] as const;
  return ['generate-asymmetric-key', generateAsymmetricKey] as const;
}

const outputsOf = async (hsm: YubiHsm, object: HsmObject): Promise<Outputs> =>
  kindOf(object.info).class === 'secret' ? { key: refOf(hsm, object) } : await pairOutputs(hsm, object);

/** Returns the objects that have the name of the successor. An AES key and an AES wrap key count as one kind. */
async function occupantsOf(hsm: YubiHsm, successor: SuccessorObject): Promise<readonly HsmObject[]> {
  const { id, label } = successor;
  const { class: keyClass, type } = kindOf(successor);
  const types = placesOf(keyClass, type).map(({ objectType }) => objectType);
  const objects: HsmObject[] = [];
  for (const listed of await hsm.list(id === undefined ? { label: Buffer.from(label, 'hex') } : { id })) {
    const info = types.includes(listed.type) ? await hsm.info(listed) : null;
    if (info !== null && (labelHexOf(info) === label || info.type === successor.type))
      objects.push({ info, isHalf: false });
  }
  return objects;
}

/** Returns null if nothing has the name of the successor. */
async function occupantFinding(hsm: YubiHsm, successor: SuccessorObject): Promise<Finding | null> {
  const objects = await occupantsOf(hsm, successor);
  const [first] = objects;
  if (first === undefined) return null;
  const { info } = first;
  if (objects.length > 1 || info.type !== successor.type || labelHexOf(info) !== successor.label) {
    const names = objects.map((each) => objectInWords(each.info)).join(' and the ');
    return nameTaken(`the name of its successor is taken on ${hsm.name} by the ${names}; ${RENAME}`);
  }
  const existing = { ...kindOf(info), attributes: attributesOf(first) };
  const finding = namesakeFinding(hsm.name, existing, successor.described, await outputsOf(hsm, first));
  const lacking = usesIn(successor.described.attributes).filter((use) => existing.attributes[use] !== true);
  if (finding.level !== 'duplicate' || finding.weakness !== undefined || lacking.length === 0) return finding;
  return { ...finding, weakness: `cannot ${lacking.join(', ')}` };
}

/** Returns the reasons why the device should not generate the key, although its name is free. */
async function obstaclesTo(hsm: YubiHsm, successor: SuccessorObject): Promise<readonly Finding[]> {
  const { id, type } = successor;
  const problems = blocks(sessionLacks(hsm, generatorOf(successor)[0]), ...requestProblems(hsm, successor));
  const hasPlace = id !== undefined && type === OBJECT_TYPE['asymmetric-key'];
  const opaque = hasPlace ? await hsm.info({ id, type: OBJECT_TYPE.opaque }) : null;
  if (opaque?.algorithm !== ALGORITHM['opaque-x509-certificate']) return problems;
  // Applications would take it for the certificate of the successor.
  const reason = `the ${objectInWords(opaque)} on ${hsm.name} is a certificate with the id of its successor; delete that object, or give the successor another id with the column new-id in a list of keys`;
  return [...problems, nameTaken(reason)];
}

async function findingsFor(hsm: YubiHsm, successor: SuccessorObject): Promise<readonly Finding[]> {
  const occupant = await occupantFinding(hsm, successor);
  if (occupant !== null) return [occupant];
  const obstacles = await obstaclesTo(hsm, successor);
  if (obstacles.length > 0) return obstacles;
  // The plan blocks a later key that needs the same place.
  const place = successor.id === undefined ? {} : { outputs: { objectPlace: `${successor.type}/${successor.id}` } };
  return [{ ...successorNote(successor.described), ...place }, ...successor.notes.map(note)];
}

/** No second key can have the material of a successor, so nobody could repair the loss of a domain. */
function lostDomains(hsm: YubiHsm, args: Replaced, { domains }: SuccessorObject): readonly Finding[] {
  const lost = (rightsFromText(args.like.record?.rights)?.domains ?? 0) & ~domains;
  if (lost === 0 || allowedLosses(args['allow-lost']).has('domains')) return [];
  const way = `log in to ${hsm.name} with all domains of the key, or set ${allowing(['domains'], args['allow-lost'])}`;
  return [blockLosses(`its successor would not be in domain ${domainsText(lost)}; ${way}`, ['domains'])];
}

async function previewOf(hsm: YubiHsm, args: Replaced, successor: SuccessorObject): Promise<readonly Finding[]> {
  const findings = await findingsFor(hsm, successor);
  if (findings.some(({ level }) => level !== 'note')) return findings;
  const losses = [...inheritanceFindings(hsm, args, successor), ...lostDomains(hsm, args, successor)];
  if (losses.some(({ level }) => level === 'block')) return losses;
  return [...findings, ...losses, ...nameNotes(hsm, inheritedName(args))];
}

const SHARED_LABEL =
  'its successor could be found only by its label, which another key of this plan has too; give it an id of four hex digits with the column new-id in a list of keys';

const sharesLabel = (one: SuccessorObject, other: SuccessorObject | string | null): boolean =>
  typeof other === 'object' && other !== one && other?.label === one.label && other.type === one.type;

function generating<Input extends ObjectShape>(
  general: ActionSpec<Input>,
  describe: (hsm: YubiHsm, args: LastingArgsOf<Input>) => Described | string,
): Action<YubiHsm, Input> {
  type Args = LastingArgsOf<Input>;
  const spec = { ...general, input: object({ ...general.input.fields, domains: keyDomains }) as ObjectShape as Input };
  const replaced = (args: unknown): Replaced => args as Replaced;
  const planned = (hsm: YubiHsm, args: Args | null): SuccessorObject | string | null => {
    const successor = args && successorObject(hsm, replaced(args), describe(hsm, args));
    const problem = successor === null || typeof successor === 'string' ? null : labelProblem(successor.label);
    return problem === null
      ? successor
      : `${problem}; give the successor another label with the column new-label in a list of keys`;
  };
  const required = (hsm: YubiHsm, args: Args): SuccessorObject => {
    const successor = planned(hsm, args);
    if (successor !== null && typeof successor !== 'string') return successor;
    throw hsm.fail('capability-missing', `the key gets no successor: ${successor}.`);
  };
  const creation = yubihsmCreation<Input>({
    spec,
    async previewAll(hsm, calls) {
      const all = calls.map((args) => planned(hsm, planArguments(spec.input, args)));
      const findings: (readonly Finding[])[] = [];
      for (const [at, each] of all.entries()) {
        if (each === null || typeof each === 'string') findings.push(blocks(each));
        else if (each.id === undefined && all.some((other) => sharesLabel(each, other)))
          findings.push([nameTaken(SHARED_LABEL)]);
        else findings.push(await previewOf(hsm, replaced(calls[at]), each));
      }
      return findings;
    },
    async differences(hsm, args) {
      const successor = planned(hsm, planArguments(spec.input, args));
      if (successor === null || typeof successor === 'string') return [];
      return differencesOf(hsm, replaced(args), successor, 'successor');
    },
    /** The plan may be old, and the device would accept a second key with the label under another id. */
    async check(hsm, args) {
      const obstacle = (await previewOf(hsm, replaced(args), required(hsm, args))).find(
        ({ level }) => level !== 'note',
      );
      if (obstacle !== undefined) throw hsm.fail('key-stale', `no successor was generated: ${obstacle.reason}.`);
    },
    target(hsm, args) {
      const successor = required(hsm, args);
      return { ...kindOf(successor), objectTypes: [successor.type], label: successor.label, id: successor.id };
    },
    async create(hsm, { args }, { id }) {
      const successor = required(hsm, args);
      const ref = { type: successor.type, id };
      const request = { ...headerOf(successor, id), delegatedCapabilities: successor.delegated ?? 0n };
      await hsm.call<typeof request, number>(generatorOf(successor)[1], request, inWords('generate', ref));
      return ref;
    },
    async compare(hsm, call, created) {
      await inheritName(hsm, { ...call, args: replaced(call.args) }, created.info);
      return done(await outputsOf(hsm, created), differences(hsm.name, required(hsm, call.args), created.info));
    },
  });
  return {
    ...creation,
    async expect(hsm, call) {
      const { expectation } = await creation.expect(hsm, call, null);
      const successor = required(hsm, call.args);
      const [object] = (await occupantsOf(hsm, successor)).filter(({ info }) => labelHexOf(info) === successor.label);
      if (object === undefined) return { expectation, already: null };
      return { expectation, already: refOf(hsm, object), outputs: await outputsOf(hsm, object) };
    },
  };
}

export const generateSuccessor = generating(GENERATE_SUCCESSOR, secretSuccessor);
export const generateSuccessorPair = generating(GENERATE_SUCCESSOR_PAIR, pairSuccessor);
