/**
 * Keeps the customer managed keys of the account and region with their tags. Origin, spec and keyferry's own tags never
 * change, so they are read once. Key states are read again where they matter. KMS may list a new key that it cannot
 * describe yet, or describe a new key that it does not list yet. Keys that the caller may not describe are counted and
 * left out. The policy of a prepared key need not allow reading its tags, so such a key counts as one without tags.
 */
import type { AliasListEntry, KeyMetadata } from '@aws-sdk/client-kms';
import { inParallel } from '../../device/in-parallel.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isDenied, isNamed, nullIfDenied } from './errors.ts';
import { ATTEMPT_TAG, fromTagList, SOURCE_TAG, type Tags } from './key-tags.ts';
import type { Input, OperationName, Output } from './operations.ts';

/** The part of a `KmsConnection` through which the catalogue reads. */
interface ReadsKms {
  readonly parallel: number;
  call<N extends OperationName>(operation: N, input: Input<N>, what: string, mayBeDenied?: boolean): Promise<Output<N>>;
  callSeen<N extends OperationName>(
    operation: N,
    input: Input<N>,
    what: string,
    early?: readonly string[],
    mayBeDenied?: boolean,
  ): Promise<Output<N>>;
  describe(keyId: string): Promise<KeyMetadata | null>;
  nextMarker(marker: string | undefined, next: string | undefined): string;
  lookRepeatedly<T>(look: () => Promise<T | undefined>): Promise<T | undefined>;
  waitFor<T>(look: () => Promise<T | undefined>): Promise<T | undefined>;
  pause(): Promise<void>;
}

export interface CatalogEntry {
  readonly metadata: KeyMetadata;
  readonly tags: Tags;
}

/** True if an alias points to the key. Some services ignore KeyId in ListAliases and return the aliases of all keys. */
const isAbout = (target: string | undefined, keyId: string | undefined): boolean =>
  keyId === undefined || target === undefined || target === keyId || target.endsWith(`/${keyId}`);

const PAGE = 1000;
/** How often a key is read again while KMS is throttling. The SDK also repeats each request. */
const MAX_ATTEMPTS = 20;
/** The tags of a key older than this are visible, even if the clocks of KMS and this computer differ. */
const SURELY_SETTLED_MS = 86_400_000;

export class KeyCatalog {
  readonly #kms: ReadsKms;
  readonly #entries = new Map<string, CatalogEntry>();
  /** Keys that AWS manages, and keys of an origin that this process does not look for. Their tags are not read. */
  readonly #foreign = new Set<string>();
  /** Keys whose policies do not let the caller read them, or their tags. */
  readonly #closed = new Set<string>();
  readonly #bySource = new Map<string, Set<string>>();
  /**
   * Maps the ids of keys that other processes of the run have created to their tags. Such a key is read only when
   * somebody looks for it.
   */
  readonly #recorded = new Map<string, Tags>();
  /**
   * Keys that are being read now. Several items may look for their keys at the same time, and each would read all keys
   * that are new.
   */
  readonly #reading = new Map<string, Promise<CatalogEntry | null>>();
  #loading: Promise<void> | null = null;
  #listing: Promise<void> = Promise.resolve();
  #nextListing: Promise<void> | null = null;
  #marks: Promise<boolean> | null = null;
  #isMarking = false;
  #hasGenerated = false;

  constructor(kms: ReadsKms) {
    this.#kms = kms;
  }

  /**
   * From now on, the catalog also has the keys that KMS has generated, because successors are among them. An account
   * may have very many of them, and a migration that only imports need not read their tags.
   */
  withGenerated(): this {
    if (this.#hasGenerated) return this;
    this.#hasGenerated = true;
    this.#foreign.clear();
    this.#loading = null;
    return this;
  }

  /** Adds a key that this process has just created. KMS may not list it yet. */
  add(metadata: KeyMetadata, tags: Tags): void {
    if (metadata.KeyId !== undefined) this.#keep(metadata.KeyId, { metadata, tags });
  }

  /** Adds a key that the journal knows, without a request to KMS. `tags` are those that CreateKey gave it. */
  addRecorded(id: string, tags: Tags): void {
    if (this.#entries.has(id)) return;
    this.#recorded.set(id, { ...this.#recorded.get(id), ...tags });
    this.#index(id, tags);
  }

  /** Adds tags that this process has just put on a key. */
  retag(id: string, tags: Tags): void {
    const entry = this.#entries.get(id);
    if (entry !== undefined) this.#keep(id, { ...entry, tags: { ...entry.tags, ...tags } });
    else if (this.#recorded.has(id)) this.addRecorded(id, tags);
  }

  #keep(id: string, entry: CatalogEntry): void {
    this.#recorded.delete(id);
    this.#entries.set(id, entry);
    this.#index(id, entry.tags);
  }

  #index(id: string, { [SOURCE_TAG]: source }: Tags): void {
    if (source === undefined) return;
    const ids = this.#bySource.get(source);
    if (ids === undefined) this.#bySource.set(source, new Set([id]));
    else ids.add(id);
  }

  /** The ids of the keys that the caller may not even describe. */
  get hidden(): readonly string[] {
    return [...this.#closed].filter((id) => !this.#entries.has(id));
  }

  /** The ids of the keys whose tags the caller may not read. Nobody can say whether keyferry created them. */
  get closed(): ReadonlySet<string> {
    return this.#closed;
  }

  /**
   * Reads all keys that this process does not know yet, once. Their states may have changed when somebody looks for one
   * of them.
   */
  async load(): Promise<void> {
    this.#loading ??= this.#readNew().catch((error: unknown) => {
      this.#loading = null;
      throw error;
    });
    await this.#loading;
  }

  /**
   * Returns the keys that were created from this source. Keys that other programs have created after `load` may be
   * missing.
   */
  async ofSource(digest: string): Promise<readonly CatalogEntry[]> {
    await this.load();
    const ids = [...(this.#bySource.get(digest) ?? [])];
    for (const id of ids)
      if (this.#recorded.has(id)) await this.#kms.lookRepeatedly(async () => (await this.#readOnce(id)) ?? undefined);
    return ids.flatMap((id) => this.#entries.get(id) ?? []);
  }

  /** Returns undefined if the key does not exist, or is closed to the caller. */
  async ofId(id: string): Promise<CatalogEntry | undefined> {
    await this.load();
    if (this.#recorded.has(id)) await this.#readOnce(id);
    return this.#entries.get(id);
  }

  /** Returns the keys with the states that they had when they were read. */
  async all(): Promise<readonly CatalogEntry[]> {
    await this.load();
    return [...this.#entries.values()];
  }

  /** Returns the sources from which several keys were created. */
  async repeatedSources(): Promise<readonly string[]> {
    this.#loading = null;
    await this.load();
    return [...this.#bySource].flatMap(([source, ids]) => (ids.size > 1 ? [source] : []));
  }

  /**
   * Lists all keys and returns those whose ATTEMPT_TAG begins with `attempt`. A new key without this tag is read again
   * each time, because its tags may not be visible yet.
   */
  async ofAttempt(...attempts: readonly string[]): Promise<readonly KeyMetadata[]> {
    await this.#readNew();
    const isMatch = (tags: Tags): boolean => attempts.some((attempt) => tags[ATTEMPT_TAG]?.startsWith(attempt));
    await this.#read([...this.#recorded].flatMap(([id, tags]) => (isMatch(tags) ? [id] : [])));
    // Keys that this process created are included even if KMS does not list them yet.
    return [...this.#entries.values()].flatMap(({ metadata, tags }) => (isMatch(tags) ? [metadata] : []));
  }

  /**
   * Lists all keys, and reads those that may be ours and that nobody has read. After a crash, many items look for their
   * keys at the same time. They share one list, which begins after all of them have asked.
   */
  #readNew(): Promise<void> {
    this.#nextListing ??= this.#listing
      .catch(() => undefined)
      .then(() => {
        this.#nextListing = null;
        this.#listing = this.#list();
        return this.#listing;
      });
    return this.#nextListing;
  }

  async #list(): Promise<void> {
    for await (const page of this.#pages())
      await this.#read(page.filter((id) => this.#mayBeOurs(id) && !this.#recorded.has(id)));
  }

  /** False for keys whose ATTEMPT_TAG is known, and for keys that never get one. */
  #mayBeOurs(id: string): boolean {
    const entry = this.#entries.get(id);
    if (this.#foreign.has(id)) return false;
    if (entry === undefined) return true;
    const { CreationDate: createdAt } = entry.metadata;
    const isOld = createdAt !== undefined && Date.now() - createdAt.getTime() > SURELY_SETTLED_MS;
    return entry.tags[ATTEMPT_TAG] === undefined && !isOld;
  }

  /** Reads every customer managed key again, page by page. */
  async *everyKey(): AsyncIterable<readonly CatalogEntry[]> {
    for await (const page of this.#pages()) yield await this.#read(page, true);
  }

  async *#pages(): AsyncIterable<readonly string[]> {
    for (let marker: string | undefined; ; ) {
      const page = await this.#kms.call('ListKeys', { Limit: PAGE, Marker: marker }, 'list the keys');
      yield (page.Keys ?? []).flatMap(({ KeyId }) => (KeyId === undefined ? [] : [KeyId]));
      if (page.Truncated !== true) return;
      marker = this.#kms.nextMarker(marker, page.NextMarker);
    }
  }

  async #read(ids: readonly string[], isEvery = false): Promise<readonly CatalogEntry[]> {
    const entries = await inParallel(ids, this.#kms.parallel, (id) =>
      isEvery ? this.#readOne(id, true) : this.#readOnce(id),
    );
    return entries.flatMap((entry) => entry ?? []);
  }

  async #readOnce(id: string): Promise<CatalogEntry | null> {
    // Another item may have read the key since the list was made.
    if (!this.#mayBeOurs(id)) return this.#entries.get(id) ?? null;
    const reading = this.#reading.get(id) ?? this.#readOne(id, false).finally(() => this.#reading.delete(id));
    this.#reading.set(id, reading);
    return await reading;
  }

  async #readOne(id: string, isEvery: boolean): Promise<CatalogEntry | null> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#look(id, isEvery);
      } catch (error) {
        if (isDenied(error)) {
          this.#closed.add(id);
          return null;
        }
        // An account may have many more keys than KMS lets all its callers read in a second.
        const isThrottled = error instanceof KeyferryError && error.code === 'device-busy';
        if (!isThrottled || attempt >= MAX_ATTEMPTS) throw error;
        await this.#kms.pause();
      }
    }
  }

  async #look(id: string, isEvery: boolean): Promise<CatalogEntry | null> {
    const metadata = await this.#kms.describe(id);
    this.#closed.delete(id);
    if (metadata === null) return null;
    const isCustomers = metadata.KeyManager !== 'AWS';
    const isWanted = metadata.Origin === 'EXTERNAL' || (metadata.Origin === 'AWS_KMS' && this.#hasGenerated);
    if (!isCustomers || !isWanted) this.#foreign.add(id);
    if (!isCustomers || (!isEvery && !isWanted)) return null;
    const shown = await this.#readTags(id).catch(nullIfDenied);
    if (shown === null) this.#closed.add(id);
    // KMS may not show the tags of a new key yet, but the journal knows them.
    const entry = { metadata, tags: { ...this.#recorded.get(id), ...(shown ?? this.#entries.get(id)?.tags) } };
    this.#keep(id, entry);
    return entry;
  }

  /**
   * True if the service shows the ATTEMPT_TAG of a key that this process created. After the first success, other keys
   * are not checked.
   */
  async keepsMarks(id: string, attempt: string): Promise<boolean> {
    if (this.#isMarking) return true;
    this.#marks ??= this.#kms
      .waitFor(async () => ((await this.#readTags(id))[ATTEMPT_TAG] === attempt ? true : undefined))
      .then((isSeen) => isSeen === true)
      .finally(() => {
        this.#marks = null;
      });
    this.#isMarking ||= await this.#marks;
    return this.#isMarking;
  }

  /** Returns no tags if KMS does not find the key, or if the caller may not read them. */
  async tagsOf(id: string): Promise<Tags> {
    const isClosed = this.#closed.has(id);
    return (isClosed ? null : await this.#readTags(id).catch(nullIfDenied)) ?? {};
  }

  async #readTags(id: string): Promise<Tags> {
    let tags: Tags = {};
    try {
      for (let marker: string | undefined; ; ) {
        const page = await this.#kms.call(
          'ListResourceTags',
          { KeyId: id, Marker: marker },
          `read the tags of the key ${id}`,
        );
        tags = { ...tags, ...fromTagList(page.Tags) };
        if (page.Truncated !== true) return tags;
        marker = this.#kms.nextMarker(marker, page.NextMarker);
      }
    } catch (error) {
      if (isNamed(error, 'NotFoundException')) return tags;
      throw error;
    }
  }

  /**
   * Returns all aliases, or only those of the key `keyId`. KMS has shown that key before, so if ListAliases does not
   * find it yet, the call is repeated.
   */
  async aliases(keyId?: string): Promise<readonly AliasListEntry[]> {
    const aliases: AliasListEntry[] = [];
    for (let marker: string | undefined; ; ) {
      const page = await this.#kms.callSeen(
        'ListAliases',
        { KeyId: keyId, Marker: marker },
        'list the aliases',
        keyId === undefined ? [] : ['NotFoundException'],
      );
      aliases.push(...(page.Aliases ?? []).filter(({ TargetKeyId: id }) => isAbout(id, keyId)));
      if (page.Truncated !== true) return aliases;
      marker = this.#kms.nextMarker(marker, page.NextMarker);
    }
  }
}
