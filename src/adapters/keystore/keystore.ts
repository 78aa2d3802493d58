/** An opened keystore: the keys of its file, which never change, and the temporary keys of a run in memory. */
import { createCipheriv, createHash } from 'node:crypto';
import { basename } from 'node:path';
import type { KeyStore, ProbeMethod, StoredObject, StoreFacts } from '../../device/store/key-store.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { EcbSample } from '../../primitives/keys/fingerprint.ts';
import { type Locator, labelHex, readable } from '../../primitives/keys/key-record.ts';
import { Chains, inWords } from './chains.ts';
import type { Extra } from './contents.ts';
import { type HeldKey, keyIdentifier, keysOf } from './file-keys.ts';
import { MECHANISMS, probe, withBytes } from './key-operations.ts';
import { currentSerial, type KeystoreFile } from './read-keystore.ts';

const spkiIn = (key: Extra['content']): Buffer => key.export({ type: 'spki', format: 'der' });

export class Keystore implements KeyStore<HeldKey> {
  readonly chains: Chains;
  readonly #file: KeystoreFile;
  readonly #fileKeys: readonly HeldKey[];
  readonly #extras: readonly Extra[];
  /** The copies of data that `otherObjects` has handed out. `close` wipes them. */
  readonly #copies: Buffer[] = [];
  /** Canaries and wrapping keys. A resumed run sees that they no longer exist, and creates new ones. */
  readonly #temporary = new Set<HeldKey>();

  constructor(file: KeystoreFile) {
    this.#file = file;
    this.#fileKeys = keysOf(file);
    this.chains = new Chains(file.certificates, this.#fileKeys);
    // A private key brings its public key along.
    const pairs = new Set(this.#fileKeys.map(({ id }) => id));
    this.#extras = file.others.filter(
      ({ kind, content }) => kind === 'data' || !pairs.has(keyIdentifier(spkiIn(content))),
    );
  }

  async describe(): Promise<StoreFacts> {
    const { path, format, serial } = this.#file;
    if (currentSerial(path) !== serial)
      throw new KeyferryError('device-lost', `The keystore ${path} has changed since keyferry read it.`, {
        hint: 'Restore the file to go on with this run, or make a new plan.',
      });
    return {
      serial,
      trust: 'software',
      manufacturer: 'keystore',
      model: `${format} file`,
      label: basename(path),
      capabilities: {
        wrap: MECHANISMS,
        generate: ['aes', 'des3', 'generic-secret', 'rsa', 'ec'],
        fingerprints: ['encrypt-ecb', 'decrypt-ecb', 'digest', 'mac', 'wrap-kw', 'public-key'],
      },
    };
  }

  async keys(): Promise<readonly HeldKey[]> {
    return [...this.#fileKeys, ...this.#temporary];
  }

  async otherObjects(): Promise<readonly StoredObject[]> {
    const extras = this.#extras.map(({ kind, label, content }): StoredObject => {
      const bytes = kind === 'data' ? content.export() : spkiIn(content);
      if (kind === 'data') this.#copies.push(bytes);
      return { kind, label: readable(label), id: kind === 'data' ? '' : keyIdentifier(bytes), content: bytes };
    });
    return [...this.chains.objects(this.#fileKeys), ...extras];
  }

  async identity({ material }: HeldKey): Promise<Uint8Array> {
    return withBytes(material, (bytes) => createHash('sha256').update(bytes).digest());
  }

  async probe(key: HeldKey, method: ProbeMethod): Promise<Uint8Array | null> {
    return probe(key, method);
  }

  async challenge({ bits, material, attributes }: HeldKey, data: Uint8Array): Promise<EcbSample | null> {
    if (attributes.encrypt !== true && attributes.decrypt !== true) return null;
    return { data, encrypted: createCipheriv(`aes-${bits}-ecb`, material, null).update(data) };
  }

  async answer(key: HeldKey, { data, encrypted }: EcbSample): Promise<boolean | null> {
    const own = await this.challenge(key, data);
    return own && Buffer.compare(own.encrypted, encrypted) === 0;
  }

  async publicKey({ spki }: HeldKey): Promise<Uint8Array> {
    if (spki === undefined) throw new KeyferryError('argument-invalid', 'A secret key has no public key.');
    return spki;
  }

  add(key: HeldKey): void {
    // Unlike a key of the file, this key can leave only wrapped.
    this.#temporary.add(key.class === 'public' ? key : { ...key, attributes: { ...key.attributes, sensitive: true } });
  }

  /** Says why the key with this name cannot be deleted. Null if it is not in the file. */
  deletionRefusal({ label, id }: Pick<Locator, 'label' | 'id'>): string | null {
    return this.#fileKeys.some((key) => key.id === id && labelHex(key.label) === label)
      ? `keyferry never changes the keystore ${this.#file.path}; delete the file yourself when you no longer need any of its keys`
      : null;
  }

  async delete(key: HeldKey): Promise<void> {
    this.#temporary.delete(key);
  }

  async close(): Promise<void> {
    for (const bytes of this.#copies.splice(0)) bytes.fill(0);
  }

  leftBehind(): readonly string[] {
    const groups = {
      'certificates that belong to no key': this.chains.unused(this.#fileKeys),
      'other objects': this.#extras.map(({ kind, label }) =>
        kind === 'data' ? readable(label) : `the public key "${readable(label)}"`,
      ),
    };
    return Object.entries(groups).flatMap(([kind, names]) =>
      names.length === 0 ? [] : `${kind} stay in ${basename(this.#file.path)}: ${inWords(names)}`,
    );
  }
}
