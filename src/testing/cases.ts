/** Lists all cases for an adapter, and has those that concern the device as a whole. */
import { randomBytes } from 'node:crypto';
import { type AdapterSpec, type CryptResult, remainsIn } from '../device/adapter.ts';
import { DATA_CIPHERS, type DataCipherName } from '../primitives/formats/encrypted-data/data-cipher.ts';
import type { KeyRef } from '../primitives/keys/key-record.ts';
import { arrivalCases, knownSample } from './arrival-cases.ts';
import { type Case, type Fixture, namesOf, newMark } from './fixture.ts';
import { type ArrivalRoute, newSample, receive, routesOf } from './routes.ts';
import { AES, DES3 } from './samples.ts';
import { generateKey, SOURCE_CASES } from './source-cases.ts';
import { holds, refusal, same, skip } from './verdicts.ts';

const GENERAL_CASES: readonly Case[] = [
  {
    name: 'describes itself, and answers a ping',
    async check({ device, description, adapter }) {
      holds(description.serial !== '', 'The device must have a serial number.');
      same(description.adapter, adapter.name, 'The description must name the adapter.');
      same((await device.describe()).serial, description.serial, 'The serial number must not change.');
      await device.ping();
    },
  },
  {
    name: 'refuses an unknown action with a KeyferryError',
    async check({ device }) {
      // An adapter that looks actions up among its methods would find the second name.
      for (const action of ['no-such-action', 'read'])
        await refusal(device.perform({ action, args: {} }), 'an unknown action', 'argument-invalid');
    },
  },
];

/** Returns a new AES key, from whichever action the adapter has for that. */
const anyKey = (fixture: Fixture, route: ArrivalRoute): Promise<KeyRef> =>
  'generate-key' in fixture.adapter.actions ? generateKey(fixture) : receive(fixture, route);

const keyCases = (route: ArrivalRoute): readonly Case[] => [
  {
    name: 'lists a new key, and finds it again by its locator',
    async check(fixture) {
      const key = await anyKey(fixture, route);
      const listed = (await fixture.newKeys()).filter(({ locator }) => locator.label === key.locator.label);
      same(namesOf(listed), namesOf([key]), 'The inventory must list the new key once.');
      for (const { locator, class: keyClass, type } of listed) {
        same([locator.serial, keyClass, type], [fixture.description.serial, 'secret', 'aes'], 'The record is wrong.');
        const record = await fixture.device.read({ kind: 'key', device: 'another name', locator });
        same(namesOf([record]), namesOf([key]), 'read must find the key by the locator from the inventory.');
      }
    },
  },
  {
    name: 'refuses a key of another device, and a key that does not exist',
    async check(fixture) {
      const key = await anyKey(fixture, route);
      const foreign = { ...key, locator: { ...key.locator, serial: 'another' } };
      await refusal(fixture.device.read(foreign), 'a key of another device', 'key-not-found');
      await refusal(fixture.attempt(fixture.deletion(foreign)), 'a key of another device', 'key-not-found');
      await fixture.device.read(key);
      const missing = { ...key, locator: { ...newSample(fixture).like.locator, serial: key.locator.serial } };
      await refusal(fixture.device.read(missing), 'a key that does not exist', 'key-not-found');
    },
  },
  {
    name: 'deletes one key, and reconcile says whether it was deleted',
    async check(fixture) {
      const { device } = fixture;
      const [key, bystander] = [await anyKey(fixture, route), await anyKey(fixture, route)];
      const call = fixture.deletion(key);
      same((await device.reconcile(call, null)).state, 'absent', 'Before the deletion, reconcile must say absent.');
      const isScheduled = remainsIn(await fixture.perform(call)) !== undefined;
      const isDeclared = fixture.description.capabilities.schedulesDeletion === true;
      // A deletion without the output `remains` is scheduled if the device still shows the key.
      const isKept = isScheduled || (isDeclared && (await device.read(key).catch(() => null)) !== null);
      same(isKept, isDeclared, 'The device must declare schedulesDeletion exactly if it keeps a deleted key.');
      same((await device.reconcile(call, null)).state, 'done', 'After the deletion, reconcile must say done.');
      same((await device.read(bystander)).unusableState, undefined, 'The deletion must leave other keys alone.');
      // A key service keeps a deleted key for some days, in a state in which nobody can use it.
      if ((await device.read(key).catch(() => null))?.unusableState !== undefined) return;
      await refusal(device.read(key), 'a deleted key', 'key-not-found');
      await refusal(fixture.attempt(call), 'a second deletion', 'key-not-found');
    },
  },
  {
    name: 'finds a key by its mark until the key is deleted',
    async check(fixture) {
      const { device, mark } = fixture;
      const key = await anyKey(fixture, route);
      const found = async (...marks: readonly string[]): Promise<readonly string[]> =>
        namesOf((await device.marked(...marks)).filter(({ locator }) => locator.label === key.locator.label));
      same(await found(mark), namesOf([key]), 'marked must find the key with this mark.');
      same(await found(newMark(), mark), namesOf([key]), 'marked must find the key with any of several marks.');
      same((await device.marked(newMark())).length, 0, 'marked must find no key for an unused mark.');
      await fixture.perform(fixture.deletion(key));
      same(await found(mark), [], 'marked must not find a deleted key.');
    },
  },
  {
    name: 'reports a key that has arrived twice, but not different keys with the same label',
    async check(fixture) {
      fixture.skipIfOtherKeys();
      if (fixture.description.capabilities.hasUniqueLabels) skip('The device has only one key with each label.');
      const sample = knownSample(fixture, route);
      const { label } = sample.like.record;
      const repeated = async (): Promise<readonly (readonly string[])[]> =>
        (await fixture.device.repeatedKeys(fixture.salt)).map((copies) =>
          namesOf(copies.map((locator) => ({ locator }))),
        );
      const first = await receive(fixture, route, sample);
      await receive(fixture, route, newSample(fixture, sample.kind, { label }));
      same(await repeated(), [], 'repeatedKeys must not report different keys.');
      // A key service knows its copies by their source. Other devices may refuse a second key with the same id.
      const twin = route.isService ? sample : newSample(fixture, sample.kind, { label, material: sample.material });
      const second = await receive(fixture, route, twin);
      if (second.locator.id === first.locator.id) skip('The device stores the same key only once.');
      same(await repeated(), [namesOf([first, second])], 'repeatedKeys must report both copies.');
    },
  },
  {
    name: 'answers a challenge with the same key, but not with another key',
    async check(fixture) {
      const { device } = fixture;
      const offered = { key: await anyKey(fixture, route), kind: 'encrypt', data: randomBytes(32) } as const;
      const result = (await device.challenge?.(offered)) ?? skip('The device makes no challenges.');
      const { data, encrypted: challenge } = 'encrypted' in result ? result : { ...offered, encrypted: result };
      const request = { ...offered, data };
      same(await device.answer?.({ ...request, challenge }), true, 'The same key must answer the challenge.');
      const key = await anyKey(fixture, route);
      same(await device.answer?.({ ...request, challenge, key }), false, 'Another key must fail the challenge.');
    },
  },
  {
    name: 'encrypts data in one piece or several, decrypts it again, and notices forged data',
    async check(fixture) {
      const ciphers = Object.entries(fixture.description.capabilities.ciphers ?? {});
      // An adapter can have crypt for all its devices, although some of them have no cipher.
      if (ciphers.length === 0) skip('The device encrypts no data.');
      holds(fixture.device.crypt !== undefined, 'A device that lists ciphers must have crypt.');
      for (const [name, limit] of ciphers) await checkCipher(fixture, route, name as DataCipherName, limit);
    },
  },
];

async function checkCipher(
  fixture: Fixture,
  route: ArrivalRoute,
  algorithm: DataCipherName,
  limit: number | null,
): Promise<void> {
  const { keyType, block } = DATA_CIPHERS[algorithm];
  const kind = keyType === 'aes' ? AES : DES3;
  const key =
    'generate-key' in fixture.adapter.actions
      ? await generateKey(fixture, kind, { attributes: { encrypt: true, decrypt: true } })
      : await receive(fixture, route, newSample(fixture, kind));
  const aad = randomBytes(block === 0 ? 16 : 0);
  const use = async (direction: 'encrypt' | 'decrypt', input: CryptResult): Promise<CryptResult> =>
    (await fixture.device.crypt?.({ key, direction, algorithm, aad, ...input })) ??
    skip('The device encrypts no data.');
  const data = randomBytes(Math.min(limit ?? 48_000, 48_000));
  const iv = randomBytes(block === 0 ? 12 : block);
  const encrypted = await use('encrypt', { data, iv });
  holds(data.equals((await use('decrypt', encrypted)).data), `${algorithm} must decrypt what it has encrypted.`);
  if (block === 0) {
    const forged = encrypted.data.map((byte, index) => (index === 9 ? byte ^ 1 : byte));
    await refusal(use('decrypt', { iv: encrypted.iv, data: forged }), 'forged data', 'data-invalid');
    return;
  }
  const cut = Math.floor(data.length / 3 / block) * block;
  const first = await use('encrypt', { data: data.subarray(0, cut), iv });
  const second = await use('encrypt', { data: data.subarray(cut), iv: first.data.subarray(-block) });
  holds(Buffer.concat([first.data, second.data]).equals(encrypted.data), `${algorithm} must chain its pieces.`);
}

const lastCase = (route: ArrivalRoute): Case => ({
  name: 'leaves nothing behind',
  async check(fixture) {
    await receive(fixture, route);
    await fixture.clear();
    const left = (await fixture.newKeys()).filter((key) => key.unusableState === undefined && !fixture.isEnding(key));
    same(namesOf(left), [], 'The device must have no new keys, unless another program has created them meanwhile.');
    if (fixture.endingCount > 0) skip('The device keeps keys until they expire, or until their scheduled deletion.');
  },
});

export function casesFor(adapter: AdapterSpec): readonly Case[] {
  const routes = routesOf(adapter);
  const [route] = routes;
  return [...GENERAL_CASES, ...routes.flatMap(arrivalCases), ...keyCases(route), ...SOURCE_CASES, lastCase(route)];
}
