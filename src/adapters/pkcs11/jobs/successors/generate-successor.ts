/**
 * generate-successor generates a new key that takes the place of the key in `like`, which is non-exportable.
 * The new key has the same label, id and usage, and other material. It cannot be exported, unless the playbook says
 * otherwise. A key has one successor at most, so none is generated if the device has a key with that label and id.
 * src/plan/target/namesakes.ts decides whether that key is the successor.
 */

import type { Finding } from '../../../../device/adapter.ts';
import { block, done } from '../../../../device/kit/action.ts';
import { GENERATE_SUCCESSOR } from '../../../../device/kit/successor-contract.ts';
import {
  kindOf,
  namesakeFinding,
  nameTaken,
  RENAME,
  secretSuccessor,
  successorNote,
} from '../../../../device/kit/successors/kinds.ts';
import { impossibleUses } from '../../../../primitives/keys/idle-uses.ts';
import type { KeyRef } from '../../../../primitives/keys/key-record.ts';
import { inWords, type Usage, usesIn } from '../../../../primitives/keys/key-record.ts';
import { addTo } from '../../../../primitives/lists-by-key.ts';
import { type LastingArgsOf, object } from '../../../../primitives/schema/shape.ts';
import {
  lostRestrictions,
  RESTRICTION_ARGUMENTS,
  restrictionFindings,
  restrictionTemplate,
} from '../../actions/arriving-restrictions.ts';
import {
  generateSecretKey,
  generationProblem,
  type NewSecretKey,
  NO_USAGE,
  secretKeyTemplate,
  trySecretKey,
} from '../../actions/generate-key.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { pkcs11Creation } from '../../objects/creation.ts';
import { nameOf, type ObjectIndex, type ObjectName, parseName } from '../../objects/object-index.ts';
import { differences } from '../../objects/template.ts';
import { OTHER_GENERATOR } from '../../probes/generation-trial.ts';
import type { Token } from '../../token.ts';
import { droppedUses, type IdleChoice, trialFindings, withUses } from './accepted-uses.ts';
import { successorDifferences } from './successor-differences.ts';

const input = object({ ...GENERATE_SUCCESSOR.input.fields, ...RESTRICTION_ARGUMENTS });
type Args = LastingArgsOf<typeof input>;

/** Returns the key to generate, or the reason why the key in `like` gets no successor. */
function successorOf(token: Token, args: Args): NewSecretKey | string {
  const described = secretSuccessor(token, args);
  if (typeof described === 'string') return described;
  const { type, bits } = described;
  const attributes = { private: true, sensitive: true, ...NO_USAGE, ...described.attributes };
  const successor = { type: type as NewSecretKey['type'], bits, label: args.like.locator.label, attributes };
  const problem = generationProblem(token, successor);
  if (problem === null) return successor;
  const canUseAes = type === 'des3' && generationProblem(token, { type: 'aes', bits: 256 }) === null;
  return canUseAes ? `${problem}; ${AES_SUCCESSOR}` : problem;
}

function requireSuccessor(token: Token, args: Args): NewSecretKey {
  const successor = successorOf(token, args);
  if (typeof successor === 'string')
    throw token.fail('capability-missing', `${inWords(args.like.locator)}: ${successor}.`);
  return successor;
}

type Existing = ReadonlyMap<string, readonly (readonly [ObjectName, Handle])[]>;

/** Secret keys on the token by their id, or by their label if they have no id. */
function existingKeys(index: ObjectIndex): Existing {
  const keys = new Map<string, (readonly [ObjectName, Handle])[]>();
  for (const [text, handle] of index.entries()) {
    const name = parseName(text);
    if (name.class !== 'secret') continue;
    addTo(keys, placeOf(name), [name, handle]);
  }
  return keys;
}

const placeOf = ({ id, label }: Pick<ObjectName, 'id' | 'label'>): string => (id === '' ? `/${label}` : id);

const AES_SUCCESSOR = 'for an AES successor, use -i type=aes-256';

function choiceFor(token: Token, args: Args): IdleChoice {
  const successor = requireSuccessor(token, args);
  const wayOn = successor.type === 'des3' ? AES_SUCCESSOR : OTHER_GENERATOR;
  return {
    idle: usesIn(successor.attributes, impossibleUses({ class: 'secret', type: successor.type })),
    allowLost: args['allow-lost'],
    trial: (dropped) => trySecretKey(token, keyWith(successor, dropped, false), kindOf(successor), wayOn),
  };
}

function keyWith(key: NewSecretKey, uses: readonly Usage[], value: false | undefined): NewSecretKey {
  return { ...key, attributes: withUses(key.attributes, uses, value) };
}

async function findingsFor(token: Token, existing: Existing, args: Args): Promise<readonly Finding[]> {
  const successor = successorOf(token, args);
  if (typeof successor === 'string') return [block(successor)];
  const { locator } = args.like;
  const inPlace = existing.get(placeOf(locator)) ?? [];
  const [namesake] = inPlace.filter(([{ label }]) => label === locator.label);
  if (namesake !== undefined) {
    const [name, handle] = namesake;
    const facts = await token.facts(handle, 'secret');
    return [namesakeFinding(token.name, facts, successor, { key: token.ref(name) })];
  }
  const [other] = inPlace;
  // On other tokens, src/plan/target/name-findings.ts decides whether two keys may share an id.
  if (other !== undefined && token.uniqueIds)
    return [nameTaken(`id ${locator.id} on ${token.name} belongs to another key: ${inWords(other[0])}; ${RENAME}`)];
  if (args.like.isUnselected) return [successorNote(successor)];
  const kind = { class: 'secret', type: successor.type, isGenerated: true } as const;
  return [
    ...(await restrictionFindings(token, kind, args)),
    ...(await trialFindings(token, choiceFor(token, args))),
    successorNote(successor),
  ];
}

const targetOf = ({ locator }: KeyRef, { type }: Pick<NewSecretKey, 'type'>) =>
  ({ classes: ['secret'], type, id: locator.id, label: locator.label, isOnlyOne: true }) as const;

export const generateSuccessor = pkcs11Creation({
  spec: { ...GENERATE_SUCCESSOR, input },
  previewAll: (token, calls) =>
    token.guard('reading', 'look for existing successors', async () => {
      await token.ensureIndexed();
      const existing = token.index.derived(existingKeys);
      return await Promise.all(
        calls.map(({ like, type = 'same', ...more }) =>
          like === undefined ? [] : findingsFor(token, existing, { ...more, like, type }),
        ),
      );
    }),
  async differences(token, { like, type = 'same', ...more }) {
    const successor = like && successorOf(token, { ...more, like, type });
    return like === undefined || typeof successor !== 'object'
      ? []
      : successorDifferences(token, { ...more, like }, successor);
  },
  target: (token, args) => targetOf(args.like, requireSuccessor(token, args)),
  /**
   * Refuses a second successor. `expect` finds only one of the requested type, and another run may have generated one
   * of another type after the plan.
   */
  async check(token, { like: { locator } }) {
    await token.ensureIndexed();
    const { id, label } = locator;
    for (const type of ['aes', 'des3', 'generic-secret'] as const) {
      if (token.index.handles(nameOf({ class: 'secret', type, id, label })).length === 0) continue;
      throw token.fail('key-stale', `the ${inWords(locator)} got a successor after the plan was made.`);
    }
  },
  async create(token, { args, mark }, { id }) {
    const dropped = await token.guard('reading', 'check key generation', () => droppedUses(choiceFor(token, args)));
    const successor = keyWith(requireSuccessor(token, args), dropped, false);
    const kind = { class: 'secret', type: successor.type, isGenerated: true } as const;
    const restrictions = await token.guard('reading', 'check the restrictions of the key', () =>
      restrictionTemplate(token, kind, args, mark),
    );
    return [await generateSecretKey(token, { ...successor, restrictions }, id)];
  },
  async compare(token, { args, mark }, { name, handles: [handle] }) {
    const successor = keyWith(requireSuccessor(token, args), choiceFor(token, args).idle, undefined);
    const template = secretKeyTemplate(token, successor, name.id);
    return done({ key: token.ref(name) }, [
      ...(await differences(token, handle, template)),
      ...(await lostRestrictions(token, handle, name, args, mark)),
    ]);
  },
});
