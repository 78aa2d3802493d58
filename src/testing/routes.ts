/** Finds out from the declarations of an adapter how a key gets into its device. */

import type { ActionSpec } from '../device/action-spec.ts';
import {
  type ActionCall,
  type AdapterSpec,
  fingerprintsFor,
  type Outputs,
  type SourceFingerprint,
} from '../device/adapter.ts';
import { GAIN_CONSENT } from '../device/properties/compare-keys.ts';
import { ClearKey, checkValueOfClearKey } from '../primitives/keys/clear-key.ts';
import { type KeyRecord, type KeyRef, labelHex } from '../primitives/keys/key-record.ts';
import { isPublicKey, pemFromSpki } from '../primitives/keys/public-key.ts';
import type { WrapMechanism } from '../primitives/keys/wrap-mechanism.ts';
import type { WrappedKey } from '../primitives/keys/wrapped-key.ts';
import { type Fixture, keyIn } from './fixture.ts';
import { AES, type Kind, knownFingerprint, rsaMechanisms, wrapUnder } from './samples.ts';
import { skip } from './verdicts.ts';

/** A key of an imaginary source device. */
export interface Sample {
  readonly kind: Kind;
  readonly material: Uint8Array;
  readonly like: KeyRef & { readonly record: KeyRecord };
}

export interface SampleOptions {
  readonly material?: Uint8Array;
  readonly label?: string;
}

const clearKeyOf = ({ facts: { type, attributes } }: Kind, material: Uint8Array): ClearKey | null =>
  type === 'aes' || type === 'des3' ? new ClearKey(type, Uint8Array.from(material), attributes) : null;

export function newSample(fixture: Fixture, kind: Kind = AES, options: SampleOptions = {}): Sample {
  const { material = kind.generate(), label = fixture.label() } = options;
  const { facts } = kind;
  const methods = fingerprintsFor(fixture.description.capabilities, facts.type);
  const [fingerprint = null] = (methods.includes(kind.method) ? [kind.method] : methods).flatMap(
    (method) => knownFingerprint(facts, material, fixture.salt, method) ?? [],
  );
  const id = fixture.id();
  const locator = { serial: 'sample', class: facts.class, type: facts.type, id, label: labelHex(label), fingerprint };
  const clear = clearKeyOf(kind, material);
  const kcv = clear === null ? null : checkValueOfClearKey(clear);
  const record = { ...facts, locator, handle: id, id, label, labelIsHex: false, kcv, exportable: true, reason: null };
  return { kind, material, like: { kind: 'key', device: 'source', locator, record } };
}

export interface Transfer {
  /** The call that creates the key, and the name of its output with that key. */
  readonly creation: ActionCall;
  readonly output: string;
  /** The fingerprint that a run passes to `expect` and `reconcile`. */
  readonly source: SourceFingerprint | null;
  /** Only for key services, which create an empty key first: returns the call that imports the material. */
  filling?(key: KeyRef): Promise<ActionCall>;
}

export interface TransferOptions {
  /** Default: the first one that the device lists. */
  readonly mechanism?: WrapMechanism;
  /** The position of a byte of the wrapped key to alter. A negative position counts from the end. */
  readonly damage?: number;
}

export interface ArrivalRoute {
  /** The name of the action that takes the material. */
  readonly name: string;
  readonly isWrapped: boolean;
  readonly isService?: true;
  prepare(fixture: Fixture, sample: Sample, options?: TransferOptions): Promise<Transfer>;
}

/** Asks for the shortest pair that the device declares, because it is generated fastest. */
export const wrappingArguments = ({ description }: Fixture): Outputs => ({
  purpose: 'wrapping',
  'modulus-bits': Math.min(...(description.capabilities.wrappingBits ?? [2048])),
});

export const wrappingPair = (fixture: Fixture): Promise<Outputs> =>
  'get-wrapping-key' in fixture.adapter.actions
    ? fixture.perform(fixture.call(fixture.action('get-wrapping-key'), {}))
    : fixture.shared('generate-rsa-key-pair', wrappingArguments(fixture));

const firstMechanism = ({ description }: Fixture, { facts }: Kind): WrapMechanism =>
  rsaMechanisms(description.capabilities.unwrap, facts.class)[0] ??
  skip('The device lists no RSA mechanism that unwraps such a key.');

function wrapped({ kind, material }: Sample, pem: string, mechanism: WrapMechanism, damage?: number): WrappedKey {
  const { attributes: usage, algorithm: _, ...payload } = kind.facts;
  const bytes = Uint8Array.from(wrapUnder(pem, mechanism, material));
  if (damage !== undefined) bytes.set([(bytes.at(damage) ?? 0) ^ 1], (bytes.length + damage) % bytes.length);
  return { kind: 'wrapped-key', mechanism: mechanism.name, bytes, payload: { ...payload, usage } };
}

type Role<Name> = Extract<ActionSpec['role'], { kind: Name }>;

const unwrapRoute = (spec: ActionSpec, role: Role<'unwrap'>): ArrivalRoute => ({
  name: spec.name,
  isWrapped: true,
  async prepare(fixture, sample, { mechanism = firstMechanism(fixture, sample.kind), damage } = {}) {
    const pair = await wrappingPair(fixture);
    const pem = pemFromSpki(await fixture.device.publicKey(keyIn(pair, 'public_key')));
    const { fingerprint } = sample.like.locator;
    const creation = fixture.call(spec, {
      [role.wrapped]: wrapped(sample, pem, mechanism, damage),
      [role.unwrappingKey]: keyIn(pair, 'private_key'),
      // On some devices, the type of a key decides its uses.
      ...('allow-lost' in spec.input.fields && { 'allow-lost': GAIN_CONSENT }),
      [role.like]: sample.like,
      mechanism: mechanism.name,
    });
    return { creation, output: role.key, source: fingerprint && { fingerprint, salt: fixture.salt } };
  },
});

/** A key service creates an empty key, issues a public key for it, and then takes the material. */
const serviceRoute = (spec: ActionSpec, role: Role<'unwrap'>, actions: readonly ActionSpec[]): ArrivalRoute => ({
  name: spec.name,
  isWrapped: true,
  isService: true,
  async prepare(fixture, sample, { mechanism = firstMechanism(fixture, sample.kind), damage } = {}) {
    const creator =
      actions.find(({ effect, input, outputs }) => {
        return effect === 'create' && role.like in input.fields && role.key in outputs;
      }) ?? skip(`No action creates the key that ${spec.name} fills.`);
    const issuer =
      actions.find(({ effect, outputs }) => effect === 'read' && role.unwrappingKey in outputs) ??
      skip(`No action returns the argument ${role.unwrappingKey} of ${spec.name}.`);
    const offered = { [role.like]: sample.like, mechanism: mechanism.name };
    const filling = async (key: KeyRef): Promise<ActionCall> => {
      const issued = await fixture.perform(fixture.call(issuer, { ...offered, [role.key]: key }));
      const { pem } = Object.values(issued).find(isPublicKey) ?? skip(`${issuer.name} returns no public key.`);
      const data = wrapped(sample, pem, mechanism, damage);
      return fixture.call(spec, { ...issued, ...offered, [role.key]: key, [role.wrapped]: data });
    };
    return { creation: fixture.call(creator, offered), output: role.key, source: null, filling };
  },
});

const importRoute = (spec: ActionSpec, role: Role<'import'>): ArrivalRoute => ({
  name: spec.name,
  isWrapped: false,
  async prepare(fixture, { kind, material, like }) {
    // An adapter may compare a plaintext key with every key of the device, and the suite must not use foreign keys.
    fixture.skipIfOtherKeys();
    const clear = clearKeyOf(kind, material) ?? skip('Only AES and triple-DES keys travel in plaintext.');
    const [argument] =
      Object.entries(spec.input.fields).find(
        ([, { shape }]) => shape.kind === 'opaque' && shape.type === 'artifact' && shape.accepts?.(clear) !== false,
      ) ?? skip(`${spec.name} has no argument for a key in plaintext.`);
    const creation = fixture.call(spec, { [argument]: clear, [role.like]: like, type: clear.type });
    return { creation, output: role.key, source: null };
  },
});

const NO_ROUTE: ArrivalRoute = {
  name: 'arrival',
  isWrapped: true,
  prepare: () => skip('The adapter has no action with the role unwrap or import.'),
};

/**
 * Returns the routes of the first action with the role `unwrap` and the first with the role `import`. Further actions
 * with these roles are the vendor's names for them, or take formats that only the vendor's devices can write.
 */
export function routesOf(adapter: AdapterSpec): readonly [ArrivalRoute, ...ArrivalRoute[]] {
  const actions = Object.values(adapter.actions);
  const routes = actions.flatMap((spec): ArrivalRoute[] => {
    const { role } = spec;
    if (role?.kind === 'import' && spec.takesObjects !== true) return [importRoute(spec, role)];
    if (role?.kind !== 'unwrap' || spec.exposes === 'plaintext') return [];
    return [spec.effect === 'create' ? unwrapRoute(spec, role) : serviceRoute(spec, role, actions)];
  });
  const [first = NO_ROUTE, ...others] = [true, false].flatMap(
    (isWrapped) => routes.find((route) => route.isWrapped === isWrapped) ?? [],
  );
  return [first, ...others];
}

/** Prepares a transfer, and ends the case if the device says that it cannot take the key. */
export async function acceptedTransfer(
  fixture: Fixture,
  route: ArrivalRoute,
  sample: Sample,
  options?: TransferOptions,
): Promise<Transfer> {
  const transfer = await route.prepare(fixture, sample, options);
  await fixture.skipIfBlocked(transfer.creation);
  return transfer;
}

export async function complete(fixture: Fixture, { creation, output, source, filling }: Transfer): Promise<KeyRef> {
  const key = keyIn(await fixture.perform(await fixture.intent(creation, source)), output);
  if (filling !== undefined) await fixture.perform(await filling(key));
  return key;
}

export const receive = async (fixture: Fixture, route: ArrivalRoute, sample = newSample(fixture)): Promise<KeyRef> =>
  await complete(fixture, await acceptedTransfer(fixture, route, sample));
