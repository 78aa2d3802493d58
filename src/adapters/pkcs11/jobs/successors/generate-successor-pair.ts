/**
 * generate-successor-pair generates a new key pair that takes the place of the private key in `like`, which is
 * non-exportable. Both halves get its id, and each half keeps its label. The new private key can do what the old one
 * could. The pair keeps its family (RSA, EC or Ed25519), so that applications can use the new key as they used the old
 * one. As in generate-successor, a key has one successor at most.
 */

import type { Finding } from '../../../../device/adapter.ts';
import { block, done } from '../../../../device/kit/action.ts';
import { GENERATE_SUCCESSOR_PAIR } from '../../../../device/kit/successor-contract.ts';
import {
  kindOf,
  namesakeFinding,
  nameTaken,
  pairSuccessor,
  RENAME,
  successorNote,
} from '../../../../device/kit/successors/kinds.ts';
import type { OtherHalf } from '../../../../primitives/keys/halves.ts';
import { impossibleUses } from '../../../../primitives/keys/idle-uses.ts';
import {
  CURVES,
  inWords,
  keyAttributes,
  labelHex,
  type Usage,
  usageOf,
  usesIn,
} from '../../../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../../primitives/keys/public-key.ts';
import { type LastingArgsOf, object } from '../../../../primitives/schema/shape.ts';
import {
  lostRestrictions,
  RESTRICTION_ARGUMENTS,
  restrictionFindings,
  restrictionTemplate,
} from '../../actions/arriving-restrictions.ts';
import {
  ED25519_KIND,
  ecKind,
  familyOf,
  generatePair,
  type NewPair,
  pairAttributesFor,
  pairGenerator,
  pairTemplates,
  rsaKind,
} from '../../actions/key-pair.ts';
import { bytesOf } from '../../module/attribute-codec.ts';
import { CKA } from '../../module/constants.ts';
import { certificatesWithId } from '../../objects/certificates.ts';
import { pkcs11Creation } from '../../objects/creation.ts';
import { likelySpki, publicHalfOf, requireNumbers, spkiAt } from '../../objects/public-half.ts';
import { differences } from '../../objects/template.ts';
import { ecdhFindings } from '../../operations/key-agreement.ts';
import { canSign, signRandomData } from '../../operations/signature.ts';
import { generationFindings, OTHER_GENERATOR } from '../../probes/generation-trial.ts';
import type { Token } from '../../token.ts';
import { droppedUses, type IdleChoice, trialFindings, withUses } from './accepted-uses.ts';
import { successorDifferences } from './successor-differences.ts';

const input = object({ ...GENERATE_SUCCESSOR_PAIR.input.fields, ...RESTRICTION_ARGUMENTS });
type Args = LastingArgsOf<typeof input>;

const OTHER_WAY = 'choose another device, or list the key under "leave"';

/** Returns the pair to generate, or the reason why the key in `like` gets no successor. */
function successorOf(token: Token, args: Args): NewPair | string {
  const described = pairSuccessor(token, args);
  if (typeof described === 'string') return described;
  const { id, label } = args.like.locator;
  if (id === '')
    return 'has no id, but applications find the certificate of a key by its id; choose an id with the column new-id in a list of keys';
  const { type, bits, curve, attributes } = described;
  const known = CURVES.find((name) => name === curve);
  const kind = type === 'rsa' ? rsaKind(bits) : curve === 'Ed25519' ? ED25519_KIND : known && ecKind(known);
  if (kind === undefined) return `is on ${curve}, on which keyferry generates no keys on PKCS#11 devices`;
  // A new label is for both halves, unless the new name has one for the public key.
  const { newName = {}, otherHalf } = args.like;
  const kept = newName.label === undefined ? otherHalf?.label : undefined;
  const publicLabel = newName.publicLabel === undefined ? kept : labelHex(newName.publicLabel);
  const requested = keyAttributes(args.attributes);
  const halves = pairAttributesFor(usageOf(attributes), requested);
  const oldPublicKey: OtherHalf | undefined = otherHalf;
  const withheld = (oldPublicKey?.withheld ?? []).filter((use) => requested[use] === undefined);
  return { kind, label, publicLabel, attributes: { ...halves, public: withUses(halves.public, withheld, false) } };
}

async function findingsFor(token: Token, args: Args): Promise<readonly Finding[]> {
  const finding = await findingFor(token, args);
  if (finding.level !== 'note' || args.like.isUnselected) return [finding];
  const { locator, record } = args.like;
  return [
    ...(await restrictionFindings(token, { ...locator, isGenerated: true }, args)),
    ...(record === undefined ? [] : await ecdhFindings(token, record)),
    ...(await trialFindings(token, choiceFor(token, args))),
    finding,
  ];
}

function choiceFor(token: Token, args: Args): IdleChoice {
  const successor = requireSuccessor(token, args);
  return {
    idle: usesIn(successor.attributes.private, impossibleUses({ class: 'private', ...successor.kind })),
    allowLost: args['allow-lost'],
    trial: (dropped) => tryPair(token, pairWith(successor, dropped, false)),
  };
}

const OF_PUBLIC_KEY: Partial<Record<Usage, Usage>> = { decrypt: 'encrypt', unwrap: 'wrap' };

/** `uses` are those of the private key. */
function pairWith(pair: NewPair, uses: readonly Usage[], value: false | undefined): NewPair {
  const { public: ofPublic, private: ofPrivate } = pair.attributes;
  const publicUses = uses.map((use) => OF_PUBLIC_KEY[use] ?? use);
  return {
    ...pair,
    attributes: { public: withUses(ofPublic, publicUses, value), private: withUses(ofPrivate, uses, value) },
  };
}

async function tryPair(token: Token, successor: NewPair): Promise<readonly Finding[]> {
  const type = await pairGenerator(token, successor.kind);
  if (typeof type === 'string') return [block(type)];
  const templates = pairTemplates(token, successor, '');
  return await generationFindings(token, {
    kind: { class: 'private', type: successor.kind.type },
    words: kindOf(successor.kind),
    wayOn: OTHER_GENERATOR,
    templates: [templates.public, templates.private],
    async generate(session, [publicPart = [], privatePart = []]) {
      const { privateKey, publicKey } = await token.module.C_GenerateKeyPair(
        session,
        { type },
        publicPart,
        privatePart,
      );
      return [publicKey, privateKey];
    },
    async use([publicKey = 0n, handle = 0n]) {
      const { kind, attributes } = successor;
      await requireNumbers(token, { handle: publicKey, type: kind.type });
      if (attributes.private.sign === true) await signRandomData(token, { ...kind, handle });
    },
  });
}

async function findingFor(token: Token, args: Args): Promise<Finding> {
  const successor = successorOf(token, args);
  if (typeof successor === 'string') return block(successor);
  const { id, label } = args.like.locator;
  const withId = [{ type: CKA.ID, value: bytesOf(id) }];
  const [existing, ...others] = await token.find('private', withId);
  if (existing !== undefined) {
    const name = await token.nameAt(existing, 'private');
    const isNamesake = others.length === 0 && name.label === label;
    if (!isNamesake)
      return nameTaken(`id ${id} on ${token.name} belongs to another key: the ${inWords(name)}; ${RENAME}`);
    const facts = await token.facts(existing, 'private');
    const spki = await likelySpki(token, facts);
    const half = spki && (await publicHalfOf(token, facts, spki));
    const publicName = { ...name, class: 'public', id: half?.id ?? id, label: half?.label ?? label } as const;
    const outputs = { private_key: token.ref(name), public_key: token.ref(publicName) };
    return namesakeFinding(token.name, facts, { ...successor.kind, attributes: successor.attributes.private }, outputs);
  }
  // Applications find the public key and the certificate of a private key by its id. They must not find those of the
  // old key.
  const hasPublicKey = (await token.find('public', withId)).length > 0;
  if (hasPublicKey || (await certificatesWithId(token, id)).length > 0) {
    const what = hasPublicKey ? 'a public key' : 'a certificate';
    return nameTaken(
      `${token.name} has ${what} with id ${id}, but no private key for it; the id is taken, so delete that object, or give the successor another id with the column new-id in a list of keys`,
    );
  }
  const generator = await pairGenerator(token, successor.kind);
  if (typeof generator === 'string') return block(`${generator}; ${OTHER_WAY}`);
  const { kind, attributes } = successor;
  if (attributes.private.sign === true && !(await canSign(token, kind.type)))
    return block(`${token.name} cannot sign with ${familyOf(kind)} keys; ${OTHER_WAY}`);
  return successorNote({ ...kind, attributes: attributes.private });
}

export const generateSuccessorPair = pkcs11Creation({
  spec: {
    ...GENERATE_SUCCESSOR_PAIR,
    input,
    undo: [
      { action: 'delete-key', argument: 'key', output: 'private_key' },
      { action: 'delete-key', argument: 'key', output: 'public_key' },
    ],
  },
  async preview(token, { like, 'modulus-bits': bits = 2048, curve = 'P-256', ...more }) {
    if (like === undefined) return [];
    const args = { ...more, like, 'modulus-bits': bits, curve };
    return await token.guard('reading', 'look for its successor', () => findingsFor(token, args));
  },
  async differences(token, { like, 'modulus-bits': bits = 2048, curve = 'P-256', ...more }) {
    const pair = like && successorOf(token, { ...more, like, 'modulus-bits': bits, curve });
    if (like === undefined || typeof pair !== 'object') return [];
    return successorDifferences(token, { ...more, like }, { ...pair.kind, attributes: pair.attributes.private });
  },
  target(token, args) {
    const { kind, label, publicLabel } = requireSuccessor(token, args);
    return {
      classes: ['private', 'public'],
      type: kind.type,
      id: args.like.locator.id,
      label,
      publicLabel,
      isOnlyOne: true,
    };
  },
  async create(token, { args, mark }, { id }) {
    // The plan may be old, or another program may have used the id since.
    const finding = await token.guard('reading', 'look for its successor', () => findingFor(token, args));
    if (finding.level !== 'note') throw token.fail('key-stale', `${inWords(args.like.locator)}: ${finding.reason}.`);
    const dropped = await token.guard('reading', 'check key generation', () => droppedUses(choiceFor(token, args)));
    const successor = pairWith(requireSuccessor(token, args), dropped, false);
    const mechanism = await token.guard('reading', 'check key generation', () => pairGenerator(token, successor.kind));
    if (typeof mechanism !== 'number') throw token.fail('capability-missing', `${mechanism}.`);
    const restrictions = await token.guard('reading', 'check the restrictions of the key', () =>
      restrictionTemplate(token, { ...args.like.locator, isGenerated: true }, args, mark),
    );
    const { publicKey, privateKey } = await generatePair(token, { ...successor, restrictions }, id, mechanism);
    return [privateKey, publicKey];
  },
  async compare(token, { args, mark }, { name, handles: [privateKey, publicKey = 0n] }) {
    const successor = pairWith(requireSuccessor(token, args), choiceFor(token, args).idle, undefined);
    const templates = pairTemplates(token, successor, name.id);
    return done(
      {
        private_key: token.ref(name),
        public_key: token.ref({ ...name, class: 'public', label: successor.publicLabel ?? name.label }),
        spki_sha256: spkiSha256(await spkiAt(token, publicKey, 'public')),
      },
      [
        ...(await differences(token, publicKey, templates.public)),
        ...(await differences(token, privateKey, templates.private)),
        ...(await lostRestrictions(token, privateKey, name, args, mark)),
      ],
    );
  },
});

function requireSuccessor(token: Token, args: Args): NewPair {
  const successor = successorOf(token, args);
  if (typeof successor === 'string')
    throw token.fail('capability-missing', `${inWords(args.like.locator)}: ${successor}.`);
  return successor;
}
