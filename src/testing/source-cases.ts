/**
 * The cases for devices that generate and export keys. Generating has no role in an ActionSpec, so these cases use the
 * action names that playbooks expect on every device.
 */
import type { ActionCall, Outputs } from '../device/adapter.ts';
import { fingerprintOf } from '../primitives/keys/fingerprint.ts';
import { CURVES, type KeyRef, usesIn } from '../primitives/keys/key-record.ts';
import { isPublicKey, spkiFromPem } from '../primitives/keys/public-key.ts';
import { WRAP_MECHANISMS } from '../primitives/keys/wrap-mechanism.ts';
import { isWrappedKey } from '../primitives/keys/wrapped-key.ts';
import { checkFingerprints, skipUncompared } from './arrival-cases.ts';
import { type Case, type Fixture, keyIn, namesOf } from './fixture.ts';
import { wrappingArguments, wrappingPair } from './routes.ts';
import {
  AES,
  DES3,
  HMAC,
  type Kind,
  MODULUS_BYTES,
  outsidePair,
  rsaMechanisms,
  spkiOf,
  unwrapOutside,
} from './samples.ts';
import { holds, refusal, same, skip } from './verdicts.ts';

export async function generateKey(fixture: Fixture, { facts, name }: Kind = AES, more: Outputs = {}): Promise<KeyRef> {
  if (!fixture.description.capabilities.generate.includes(facts.type)) skip(`The device generates no ${name} keys.`);
  const args = { type: facts.type, bits: facts.bits, extractable: true, ...more };
  return keyIn(await fixture.create('generate-key', args), 'key');
}

const PAIRS = ['RSA', ...CURVES] as const;

const generatePair = (fixture: Fixture, kind: (typeof PAIRS)[number], extractable: boolean): Promise<Outputs> =>
  fixture.create(kind === 'RSA' ? 'generate-rsa-key-pair' : 'generate-ec-key-pair', {
    purpose: 'signing',
    'modulus-bits': 2048,
    curve: kind,
    extractable,
  });

interface Wrapper {
  readonly wrappingKey: KeyRef;
  callFor(key: KeyRef, mechanism: string, wrappingKey?: KeyRef): ActionCall;
  bytesOf(call: ActionCall): Promise<Uint8Array>;
}

/** Gives the device a wrapping key whose private key the suite has. */
async function outsideWrapper(fixture: Fixture): Promise<Wrapper> {
  const spec = Object.values(fixture.adapter.actions).find(({ role }) => role?.kind === 'wrap');
  if (spec?.role?.kind !== 'wrap') return skip('The adapter has no action with the role wrap.');
  const { role } = spec;
  const pem = outsidePair().publicKey.export({ type: 'spki', format: 'pem' });
  const args = { 'public-key': { kind: 'public-key', pem }, purpose: 'wrapping' };
  const wrappingKey = keyIn(await fixture.shared('import-public-key', args), 'key');
  return {
    wrappingKey,
    callFor: (key, mechanism, under = wrappingKey) =>
      fixture.call(spec, { [role.payload]: key, [role.wrappingKey]: under, mechanism }),
    async bytesOf(call) {
      const wrapped = (await fixture.perform(call))[role.wrapped];
      holds(isWrappedKey(wrapped), `The output ${role.wrapped} must be a wrapped key.`);
      return wrapped.bytes;
    },
  };
}

function wrapMechanisms({ description }: Fixture, keyClass: 'secret' | 'private'): ReturnType<typeof rsaMechanisms> {
  const mechanisms = rsaMechanisms(description.capabilities.wrap, keyClass);
  return mechanisms.length > 0 ? mechanisms : skip('The device lists no RSA mechanism that wraps such a key.');
}

/** Wraps the key with each RSA mechanism and returns the material. The preview must foresee every refusal. */
async function exportedMaterials(fixture: Fixture, wrapper: Wrapper, key: KeyRef): Promise<readonly Uint8Array[]> {
  const materials: Uint8Array[] = [];
  let block: string | undefined;
  for (const mechanism of wrapMechanisms(fixture, key.locator.class === 'private' ? 'private' : 'secret')) {
    const call = wrapper.callFor(key, mechanism.name);
    block = await fixture.blockOf(call);
    if (block !== undefined) {
      const { outcome } = await refusal(fixture.attempt(call), 'a call that its preview blocks');
      same(outcome, 'not-applied', 'A refusal to wrap must have the outcome not-applied.');
      continue;
    }
    const bytes = await wrapper.bytesOf(call);
    const material = unwrapOutside(mechanism, bytes);
    holds(material !== null, `OpenSSL must be able to unwrap the result of ${mechanism.name}.`);
    materials.push(material);
    if (mechanism.kind !== 'rsa-aes-kwp') continue;
    const again = Buffer.from(await wrapper.bytesOf(call)).subarray(MODULUS_BYTES);
    holds(!again.equals(bytes.subarray(MODULUS_BYTES)), `${mechanism.name} must use a new ephemeral key each time.`);
  }
  return materials.length > 0 ? materials : skip('The device does not export such a key.', block);
}

const secretCase = (kind: Kind): Case => ({
  name: `wraps ${kind.name} keys so that OpenSSL unwraps the same key`,
  async check(fixture) {
    const wrapper = await outsideWrapper(fixture);
    const key = await generateKey(fixture, kind);
    let isCompared = true;
    for (const material of await exportedMaterials(fixture, wrapper, key)) {
      same(material.length * 8, kind.facts.bits, 'The unwrapped key must have the length of the key on the device.');
      if (!(await checkFingerprints(fixture, key, { kind, material }))) isCompared = false;
    }
    if (!isCompared) skipUncompared(kind);
  },
});

const pairCases = (kind: (typeof PAIRS)[number]): readonly Case[] => [
  {
    name: `generates ${kind} pairs that only sign, with one public key for both halves`,
    async check(fixture) {
      const { device, salt, description } = fixture;
      if (!description.capabilities.generate.includes('ec')) skip('The device generates no signing keys.');
      const pair = await generatePair(fixture, kind, false);
      const spki = Buffer.from(await device.publicKey(keyIn(pair, 'public_key')));
      const expected = kind === 'RSA' ? ['rsa', 2048, undefined] : ['ec', Number(/\d{3}/.exec(kind)?.[0]), kind];
      for (const half of ['private', 'public'] as const) {
        const key = keyIn(pair, `${half}_key`);
        const { type, bits, curve, attributes, exportable, class: keyClass } = await device.read(key);
        same([keyClass, type, bits, curve], [half, ...expected], `The ${half} key must be of the requested kind.`);
        if (!fixture.description.capabilities.hasNoUsageFlags)
          same(usesIn(attributes), [half === 'private' ? 'sign' : 'verify'], `The ${half} key must have one use.`);
        if (half === 'private') same([exportable, attributes.sensitive], [false, true], 'The key must be protected.');
        same(Buffer.from(await device.publicKey(key)), spki, 'Both halves must show the same public key.');
        const fingerprint = await device.fingerprint({ key, salt, methods: ['encrypt-ecb', 'public-key'] });
        same(fingerprint, fingerprintOf('public-key', salt, spki), 'The fingerprint must be that of the public key.');
      }
    },
  },
  {
    name: `wraps ${kind} private keys so that OpenSSL unwraps the same key`,
    async check(fixture) {
      const wrapper = await outsideWrapper(fixture);
      const key = keyIn(await generatePair(fixture, kind, true), 'private_key');
      const spki = Buffer.from(await fixture.device.publicKey(key));
      const { exportable, reason } = await fixture.device.read(key);
      if (!exportable) {
        await checkKeptInside(fixture, wrapper, key);
        skip('The device does not export such a key.', reason ?? '');
      }
      for (const material of await exportedMaterials(fixture, wrapper, key))
        same(spkiOf(material), spki, 'The unwrapped private key must belong to the public key on the device.');
    },
  },
];

async function checkKeptInside(fixture: Fixture, wrapper: Wrapper, key: KeyRef): Promise<void> {
  const { exportable, reason } = await fixture.device.read(key);
  holds(!exportable && reason !== null, 'The record must say that the key is not exportable, and why.');
  for (const { name } of wrapMechanisms(fixture, key.locator.class === 'private' ? 'private' : 'secret')) {
    const call = wrapper.callFor(key, name);
    same(await fixture.blockOf(call), reason, 'The preview must block the key with the reason in its record.');
    await refusal(fixture.attempt(call), 'a non-exportable key', 'key-not-extractable');
  }
}

export const SOURCE_CASES: readonly Case[] = [
  {
    name: 'generates wrapping pairs that can only wrap and unwrap, and exports their public key',
    async check(fixture) {
      const { device } = fixture;
      const pair = await wrappingPair(fixture);
      const { attributes, exportable } = await device.read(keyIn(pair, 'private_key'));
      // A pair that also decrypts would reveal every key that is wrapped under it.
      const otherUses = usesIn(attributes).filter((use) => use !== 'unwrap');
      same(otherUses, [], 'The private wrapping key must have no other use than unwrap.');
      holds(!exportable && attributes.extractable !== true, 'The private wrapping key must not be exportable.');
      const key = keyIn(pair, 'public_key');
      const { pem } = await fixture.perform(fixture.call(fixture.action('export-public-key'), { key }));
      holds(isPublicKey(pem), 'The output pem must be a public key.');
      for (const half of [key, keyIn(pair, 'private_key')]) {
        const spki = Buffer.from(await device.publicKey(half));
        same(spki, Buffer.from(spkiFromPem(pem.pem)), 'Both halves must show the exported public key.');
      }
    },
  },
  {
    name: 'reconcile finds the wrapping pair of a lost reply, and finds none before the call',
    async check(fixture) {
      const args = { ...wrappingArguments(fixture), label: fixture.label() };
      await checkLostReply(fixture, fixture.call(fixture.action('generate-rsa-key-pair'), args), 'private_key');
    },
  },
  {
    name: 'reconcile finds the generated key of a lost reply, and finds none before the call',
    async check(fixture) {
      const args = { type: 'aes', bits: 128, label: fixture.label() };
      await checkLostReply(fixture, fixture.call(fixture.action('generate-key'), args), 'key');
    },
  },
  {
    name: 'shows the public key that it has imported for wrapping',
    async check(fixture) {
      const { wrappingKey } = await outsideWrapper(fixture);
      const spki = outsidePair().publicKey.export({ type: 'spki', format: 'der' });
      same(Buffer.from(await fixture.device.publicKey(wrappingKey)), spki, 'The device must show the imported key.');
    },
  },
  ...[AES, DES3, HMAC].map(secretCase),
  ...PAIRS.flatMap(pairCases),
  {
    name: 'refuses to wrap a non-exportable key, in the preview and in the call',
    async check(fixture) {
      const wrapper = await outsideWrapper(fixture);
      await checkKeptInside(fixture, wrapper, await generateKey(fixture, AES, { extractable: false }));
    },
  },
  {
    name: 'refuses to wrap under a key that may not wrap',
    async check(fixture) {
      const wrapper = await outsideWrapper(fixture);
      const key = await generateKey(fixture);
      for (const { name } of wrapMechanisms(fixture, 'secret'))
        await refusal(fixture.attempt(wrapper.callFor(key, name, key)), 'a wrong wrapping key', 'argument-invalid');
    },
  },
  {
    name: 'refuses the RSA mechanisms that it does not list',
    async check(fixture) {
      const wrapper = await outsideWrapper(fixture);
      const key = await generateKey(fixture);
      const unlisted = Object.keys(WRAP_MECHANISMS).filter(
        (name) => !fixture.description.capabilities.wrap.includes(name),
      );
      const mechanisms = rsaMechanisms(unlisted, 'secret');
      if (mechanisms.length === 0) skip('The device lists every RSA mechanism.');
      for (const { name } of mechanisms) {
        const call = wrapper.callFor(key, name);
        holds((await fixture.blockOf(call)) !== undefined, `The preview must block ${name}.`);
        await refusal(fixture.attempt(call), name, 'capability-missing');
      }
    },
  },
];

async function checkLostReply(fixture: Fixture, call: ActionCall, output: string): Promise<void> {
  await fixture.skipIfBlocked(call);
  const intent = await fixture.intent(call);
  same((await fixture.device.reconcile(intent, null)).state, 'absent', 'Before the call, reconcile must say absent.');
  const key = keyIn(await fixture.perform(intent), output);
  const answer = await fixture.device.reconcile(intent, null);
  holds(answer.state === 'done', 'After the call, reconcile must say done.');
  same(namesOf([keyIn(answer.outputs, output)]), namesOf([key]), 'reconcile must return the key of the call.');
  same(answer.violations, [], 'reconcile must report no violations.');
}
