/** The cases that keep a target from losing, doubling or changing a key. They run once for each route. */
import { createCipheriv, randomBytes } from 'node:crypto';
import { fingerprintsFor } from '../device/adapter.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { type KeyRef, usesIn } from '../primitives/keys/key-record.ts';
import { pemFromSpki } from '../primitives/keys/public-key.ts';
import { type Case, type Fixture, keyIn, namesOf } from './fixture.ts';
import {
  type ArrivalRoute,
  acceptedTransfer,
  complete,
  newSample,
  receive,
  type Sample,
  type SampleOptions,
} from './routes.ts';
import { AES, HMAC, KINDS, type Kind, knownFingerprint, rsaMechanisms, spkiOf } from './samples.ts';
import { holds, refusal, same, skip } from './verdicts.ts';

async function checkSample(device: Fixture['device'], key: KeyRef, material: Uint8Array): Promise<void> {
  const offered = randomBytes(32);
  const result = await device.challenge({ key, kind: 'encrypt', data: offered });
  holds(result !== null, 'An AES key without a fingerprint must make a challenge.');
  const { data, encrypted } = 'encrypted' in result ? result : { data: offered, encrypted: result };
  const expected = createCipheriv(`aes-${material.length * 8}-ecb`, material, null).update(data);
  holds(data.length === 32 && expected.equals(encrypted), 'The challenge must be the encryption of its 32 bytes.');
}

/** Without a declaration by type, `mac` alone is no claim about AES keys: many devices have it only for HMAC keys. */
function claimsFingerprint({ description: { capabilities } }: Fixture, { facts: { type } }: Kind): boolean {
  const methods = fingerprintsFor(capabilities, type);
  if (capabilities.fingerprintsByType !== undefined) return methods.length > 0;
  if (type !== 'aes') return methods.includes('mac') || methods.includes('digest');
  return capabilities.needsChallenges !== true && methods.some((each) => each !== 'mac' && each !== 'public-key');
}

/**
 * Returns a key that the device can recognise by itself. That needs a fingerprint, except in a key service, which knows
 * the sources of its copies.
 */
export function knownSample(fixture: Fixture, route: ArrivalRoute, options?: SampleOptions): Sample {
  const kind = route.isService ? AES : [AES, HMAC].find((each) => claimsFingerprint(fixture, each));
  return newSample(fixture, kind ?? skip('The device has no fingerprint of secret keys.'), options);
}

export const skipUncompared = ({ name }: Kind): never =>
  skip(`The device has no fingerprint of ${name} keys, so their material was not compared.`);

/**
 * Compares every fingerprint that the device gives for the key with the one computed from its material. Returns false
 * if nothing was compared.
 */
export async function checkFingerprints(
  { device, description, salt }: Fixture,
  key: KeyRef,
  { kind, material }: Pick<Sample, 'kind' | 'material'>,
): Promise<boolean> {
  const { fingerprintsByType, needsChallenges, onlyDecryptsTripleDes } = description.capabilities;
  const fingerprints = fingerprintsFor(description.capabilities, kind.facts.type);
  let isCompared = kind.facts.type === 'aes' && needsChallenges === true;
  if (isCompared) await checkSample(device, key, material);
  const usual = kind.facts.type === 'des3' && onlyDecryptsTripleDes === true ? 'decrypt-ecb' : kind.method;
  for (const method of fingerprints) {
    // A second salt shows an adapter that ignores the salt or remembers a result too long.
    for (const each of method === usual ? [salt, new Uint8Array(16)] : [salt]) {
      const expected = knownFingerprint(kind.facts, material, each, method);
      const actual = expected && (await device.fingerprint({ key, salt: each, methods: [method] }));
      if (actual !== null || method === usual)
        same(actual, expected, `The ${method} fingerprint must equal the one computed from the key material.`);
      if (actual !== null) isCompared = true;
    }
  }
  const isDeclared = fingerprintsByType !== undefined && fingerprints.length > 0;
  holds(isCompared || !isDeclared, `The device must have a fingerprint of ${kind.name} keys, as it declares.`);
  return isCompared;
}

/** Returns false if the material was not compared. */
async function checkCopy(fixture: Fixture, key: KeyRef, sample: Sample): Promise<boolean> {
  const { record: source } = sample.like;
  const copy = await fixture.device.read(key);
  for (const fact of ['label', 'class', 'type', 'curve'] as const)
    same(copy[fact], source[fact], `The new key must have the ${fact} of its source.`);
  if (copy.bits !== 0) same(copy.bits, source.bits, 'The new key must have the length of its source.');
  if (copy.kcv !== null && source.kcv !== null) same(copy.kcv, source.kcv, 'The KCV must be that of the source.');
  same(copy.exportable, false, 'The new key must not be exportable.');
  const gained = usesIn(copy.attributes).filter((use) => source.attributes[use] !== true);
  // Key services allow signing and verifying only together.
  same(
    gained.filter((use) => use !== 'verify' && !fixture.description.capabilities.hasNoUsageFlags),
    [],
    'The new key must have no key usages that its source lacks.',
  );
  const isCompared = await checkFingerprints(fixture, key, sample);
  if (source.class !== 'private') return isCompared;
  const spki = Buffer.from(await fixture.device.publicKey(key));
  same(spki, spkiOf(sample.material), 'The public key must belong to the private key that was sent.');
  return isCompared;
}

/**
 * Devices do not list the types of keys that they take, so a clear refusal of another type than AES is an answer. Some
 * sign with rare types and fail to unwrap them without saying why.
 */
function skipIfUnsupported(error: unknown, kind: Kind): never {
  if (kind === AES || !(error instanceof KeyferryError)) throw error;
  const isRefused = error.code === 'capability-missing' && error.outcome === 'not-applied';
  if (!isRefused && kind.facts.type !== 'other') throw error;
  return skip(`The device takes no ${kind.name} keys.`, error.message);
}

/** Key services list RSA-AES key wrap for the sake of private keys, and take secret keys with RSA-OAEP. */
const secretMechanisms = ({ description }: Fixture, route: ArrivalRoute): ReturnType<typeof rsaMechanisms> =>
  rsaMechanisms(route.isWrapped ? description.capabilities.unwrap : [], 'secret').filter(
    ({ kind }) => route.isService !== true || kind === 'rsa-oaep',
  );

const kindCase = (route: ArrivalRoute, kind: Kind): Case => ({
  name: `${kind.name} keys arrive with their name and the fingerprints of their material`,
  async check(fixture) {
    const listed = secretMechanisms(fixture, route);
    let isCompared = true;
    // With AES, every mechanism is tried. Each further key would cost money in a key service.
    for (const mechanism of kind === AES && listed.length > 0 ? listed : [undefined]) {
      const sample = newSample(fixture, kind);
      const transfer = await acceptedTransfer(fixture, route, sample, { mechanism });
      // Some devices know the public key of a private key only from an object of its own, which playbooks send first.
      if (kind.facts.class === 'private' && 'import-public-half' in fixture.adapter.actions) {
        const half = { kind: 'public-key', pem: pemFromSpki(spkiOf(sample.material)) };
        await fixture.create('import-public-half', { 'public-key': half, like: sample.like });
      }
      const key = await complete(fixture, transfer).catch((error: unknown) => skipIfUnsupported(error, kind));
      if (!(await checkCopy(fixture, key, sample))) isCompared = false;
    }
    if (!isCompared) skipUncompared(kind);
  },
});

const onceCases = (route: ArrivalRoute): readonly Case[] => [
  {
    name: 'reconcile finds the key of a lost reply, and finds none before the call',
    async check(fixture) {
      const { device } = fixture;
      const { creation, output, source, filling } = await acceptedTransfer(fixture, route, newSample(fixture));
      const intent = await fixture.intent(creation, source);
      same((await device.reconcile(intent, source)).state, 'absent', 'Before the call, reconcile must say absent.');
      const outputs = await fixture.perform(intent);
      const answer = await device.reconcile(intent, source);
      holds(answer.state === 'done', 'After the call, reconcile must say done.');
      const key = keyIn(outputs, output);
      same(namesOf([keyIn(answer.outputs, output)]), namesOf([key]), 'reconcile must return the key of the call.');
      same(answer.violations, [], 'reconcile must report no violations.');
      // A run repeats the call only after `absent`, so an error is a safe answer here.
      const { state } = await device.reconcile(fixture.withoutArtifacts(intent), source).catch((error: unknown) => {
        if (error instanceof KeyferryError) return { state: 'ambiguous' };
        throw error;
      });
      holds(state !== 'absent', 'Without the key material, as after a crash, reconcile must not say absent.');
      if (filling === undefined) return;
      const call = await filling(key);
      same((await device.reconcile(call, source)).state, 'absent', 'Before the import, reconcile must say absent.');
    },
  },
  {
    name: 'expect says that an arrived key is already there',
    async check(fixture) {
      const transfer = await acceptedTransfer(fixture, route, knownSample(fixture, route));
      const already = async (): Promise<KeyRef | null> =>
        (await fixture.device.expect(transfer.creation, transfer.source)).already;
      same(await already(), null, 'Before the key arrives, expect must give null as already.');
      const key = await complete(fixture, transfer);
      const existing = await already();
      same(existing && namesOf([existing]), namesOf([key]), 'expect must give the arrived key as already.');
    },
  },
  {
    name: 'preview calls an arrived key a duplicate, and no other key',
    async check(fixture) {
      fixture.skipIfOtherKeys();
      const arrived = await acceptedTransfer(fixture, route, knownSample(fixture, route));
      const other = await route.prepare(fixture, knownSample(fixture, route));
      const calls = [arrived, other].map(({ creation }) => fixture.withoutArtifacts(creation).args);
      const duplicates = async (): Promise<readonly boolean[]> =>
        (await fixture.device.preview(arrived.creation.action, calls, fixture.salt)).map((findings) =>
          findings.some(({ level }) => level === 'duplicate'),
        );
      same(await duplicates(), [false, false], 'Before a key arrives, preview must not say duplicate.');
      await complete(fixture, arrived);
      same(await duplicates(), [true, false], 'preview must say duplicate for the arrived key, and only for that key.');
    },
  },
  {
    name: 'another key with the same label does not count as arrived',
    async check(fixture) {
      const first = knownSample(fixture, route);
      await receive(fixture, route, first);
      const namesake = knownSample(fixture, route, { label: first.like.record.label });
      const { creation, source } = await (fixture.description.capabilities.hasUniqueLabels
        ? route.prepare(fixture, namesake)
        : acceptedTransfer(fixture, route, namesake));
      const { already, expectation } = await fixture.device.expect(creation, source);
      same(already, null, 'expect must not give a key with other material as already.');
      const { state } = await fixture.device.reconcile({ ...creation, expectation }, source);
      holds(state !== 'done', 'reconcile must not take a key with other material for the result of the call.');
    },
  },
];

const alteredCase = (route: ArrivalRoute): Case => ({
  name: 'an altered wrapped key is refused with a KeyferryError, and no key arrives',
  async check(fixture) {
    // The two parts of RSA-AES key wrap have a check each.
    const hybrid = secretMechanisms(fixture, route).find(({ kind }) => kind === 'rsa-aes-kwp');
    for (const options of [{ damage: 5 }, { damage: -1, mechanism: hybrid }]) {
      const sample = newSample(fixture);
      const { creation, output, source, filling } = await acceptedTransfer(fixture, route, sample, options);
      const intent = await fixture.intent(creation, source);
      const call = filling === undefined ? intent : await filling(keyIn(await fixture.perform(intent), output));
      await refusal(fixture.attempt(call), 'an altered wrapped key');
      const usable = (await fixture.newKeys()).filter(
        ({ label, unusableState }) => label === sample.like.record.label && unusableState === undefined,
      );
      same(namesOf(usable), [], 'An altered wrapped key must leave no usable key.');
    }
  },
});

export const arrivalCases = (route: ArrivalRoute): readonly Case[] =>
  [
    ...KINDS.filter(({ method }) => route.isWrapped || method === 'encrypt-ecb').map((kind) => kindCase(route, kind)),
    ...onceCases(route),
    ...(route.isWrapped ? [alteredCase(route)] : []),
  ].map(({ name, check }) => ({ name: `${route.name}: ${name}`, check }));
