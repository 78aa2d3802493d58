/**
 * Pkcs11Device implements the interface Device for one token, and turns module errors into errors for operators. The
 * actions are in the folders actions and jobs.
 */

import type {
  DataKeyRequest,
  EncryptsData,
  FindsRemains,
  KekFacts,
  SampleRequest,
  SampleResult,
  StaysOpen,
  StoredCertificate,
  TriesRoutes,
} from '../../device/abilities.ts';
import type {
  ActionCall,
  ActionResult,
  ChallengeRequest,
  CryptRequest,
  CryptResult,
  DeviceDescription,
  FillRequest,
  Finding,
  FingerprintRequest,
  Forecast,
  InventoryQuery,
  KeyDevice,
  Mark,
  OtherObject,
  Reconciliation,
} from '../../device/adapter.ts';
import { allOf, inParallel } from '../../device/in-parallel.ts';
import { ActingDevice, saltOf } from '../../device/kit/acting-device.ts';
import { type Arguments, ambiguous, type Source } from '../../device/kit/action.ts';
import { asObject } from '../../device/kit/arguments.ts';
import type { ArrivedKey, SentKey, TrialKind, TrialRequest, Tried } from '../../device/trial.ts';
import type { Surroundings } from '../../device/twin.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import {
  carriesMark,
  inWords,
  isKeyRef,
  isObjectClass,
  KEY_CLASSES,
  type KeyClass,
  type KeyRecord,
  type KeyRef,
  type Locator,
} from '../../primitives/keys/key-record.ts';
import { objectInWords } from '../../primitives/keys/other-object.ts';
import type { KeyKind } from '../../primitives/keys/service-wraps.ts';
import { MOVE_ACTIONS } from './actions/actions.ts';
import { loadJobs } from './load-jobs.ts';
import { asKeyferryError, type CallContext } from './module/ckr-errors.ts';
import { CryptokiError, type Handle } from './module/cryptoki.ts';
import { attempt } from './module/optional-calls.ts';
import { allCertificates, repeatedCertificates } from './objects/certificates.ts';
import { findObjectsOf } from './objects/class-search.ts';
import { damageInTheWay, forgetDamagedObjects, listDamagedObjects } from './objects/damaged-objects.ts';
import { repeatedKeys } from './objects/duplicates.ts';
import type { KeyFacts } from './objects/key-facts.ts';
import { recordOf } from './objects/key-record.ts';
import { findByName, locate } from './objects/locate.ts';
import { nameOf, type ObjectName, parseName, put } from './objects/object-index.ts';
import { locateObject, loneObjects, recordOfObject } from './objects/object-store.ts';
import { allOtherObjects, searchOtherObjects } from './objects/other-objects.ts';
import { publicObjectsOf, spkiOf } from './objects/public-half.ts';
import { countObjectFiles } from './objects/softhsm-files.ts';
import { keepsFailing } from './objects/template.ts';
import { hasUnnamed, isUnfinished } from './objects/unfinished.ts';
import { answerChallenge, makeChallenge } from './operations/challenge.ts';
import { checkAndFingerprint, checkValue, fingerprintKey, withAnyHash } from './operations/fingerprints.ts';
import { pairingOf, twinsOf } from './operations/pair-proof.ts';
import { onlyDecryptsTripleDes } from './probes/key-limits.ts';
import { withLabelLimit } from './probes/label-limit.ts';
import { dropRefusedAttributes } from './probes/optional-attributes.ts';
import { blockingRefused } from './probes/refused-previews.ts';
import { endAllTrials, type RouteTrials, trialsOf } from './probes/route-trial.ts';
import { whyNoServiceSource } from './probes/service-source.ts';
import { withWriteProtection } from './probes/write-protection.ts';
import type { Token } from './token.ts';

/** The inventory yields this many keys at a time. */
const BATCH = 256;

export interface Pkcs11DeviceOptions {
  readonly token: Token;
  /** Everything except the free capacity, which changes. */
  readonly description: DeviceDescription;
  /** The number of keys that fit on the token, or null if it is not known. */
  readonly keyLimit: number | null;
  readonly close: () => Promise<void>;
}

export class Pkcs11Device
  extends ActingDevice<Token>
  implements KeyDevice, EncryptsData, FindsRemains, StaysOpen, TriesRoutes
{
  readonly #token: Token;
  readonly #options: Pkcs11DeviceOptions;
  readonly fill?: (request: FillRequest) => Promise<number>;
  readonly useLimitedKeys?: () => Promise<void>;

  constructor(options: Pkcs11DeviceOptions) {
    super(options.token, MOVE_ACTIONS, async () => (await loadJobs()).PKCS11_ACTIONS);
    this.#token = options.token;
    this.#options = options;
    const { usageLimits } = options.token;
    if (usageLimits !== undefined)
      this.useLimitedKeys = async () => {
        usageLimits.isAccepted = true;
      };
    if (options.description.trust === 'simulated') {
      this.fill = (request) =>
        this.#token.guard('changing', 'make keys', async () => (await loadJobs()).fillToken(this.#token, request));
    }
  }

  async describe(): Promise<DeviceDescription> {
    const { description, keyLimit } = this.#options;
    const { asymmetricLimit } = this.#token.profile;
    if (keyLimit === null) return description;
    return await this.#token.guard('reading', 'count the keys', async () => {
      const handles = await this.#token.findAll();
      const count = [...handles.values()].flat().length;
      const asymmetric = count - (handles.get('secret')?.length ?? 0);
      const room = {
        capacity: Math.max(0, keyLimit - count),
        ...(asymmetricLimit === undefined ? {} : { asymmetricCapacity: Math.max(0, asymmetricLimit - asymmetric) }),
      };
      return { ...description, capabilities: { ...description.capabilities, ...room } };
    });
  }

  override async preview(
    action: string,
    calls: readonly Arguments[],
    salt: Uint8Array | null,
  ): Promise<readonly (readonly Finding[])[]> {
    const { spec } = await this.action(action);
    const own = await blockingRefused(this.#token, calls, (some) => super.preview(action, some, salt)).catch(
      (error: unknown) => this.#rejectForOperator(error, `plan ${action}`, 'reading'),
    );
    const findings = await withWriteProtection(this.#token, spec, calls, own);
    return withLabelLimit(this.#token, spec, calls, findings);
  }

  override perform(call: ActionCall): Promise<ActionResult> {
    if (call.mark !== undefined) this.#token.mark = call.mark.text;
    return super.perform(call).catch(async (error: unknown) => {
      if (!(error instanceof CryptokiError)) throw error;
      // Only the action knows whether it has changed something before the call that failed.
      const { effect } = (await this.action(call.action)).spec;
      return this.#rejectForOperator(error, `carry out ${call.action}`, effect === 'read' ? 'reading' : 'checking');
    });
  }

  override async expect(call: ActionCall, source: Source): Promise<Forecast> {
    const forecast = await super
      .expect(call, source)
      .catch((error: unknown) => this.#rejectForOperator(error, `prepare ${call.action}`, 'reading'));
    const damage = forecast.already === null ? await this.#damageInTheWay(call, forecast) : null;
    if (damage !== null) throw this.#token.fail('key-unfinished', `${damage}.`);
    return forecast;
  }

  override async reconcile(call: ActionCall, source: Source): Promise<Reconciliation> {
    const answer = await super
      .reconcile(call, source)
      .catch((error: unknown) => this.#rejectForOperator(error, `find the outcome of ${call.action}`, 'reading'));
    if (answer.state === 'done') return answer;
    // A run that another process continues has had no trial.
    if (keepsFailing(this.#token)) await attempt(() => dropRefusedAttributes(this.#token));
    forgetDamagedObjects(this.#token);
    const damage = await this.#damageInTheWay(call, call);
    return damage === null ? answer : ambiguous(damage);
  }

  /** An action can call the module outside `Token.guard`. A device that fails there is no bug in keyferry. */
  #rejectForOperator(error: unknown, operation: string, effect: CallContext['effect']): never {
    throw asKeyferryError(error, { device: this.#token.name, operation, effect });
  }

  async #damageInTheWay(call: ActionCall, { expectation }: Pick<ActionCall, 'expectation'>): Promise<string | null> {
    if (expectation === undefined) return null;
    const token = this.#token;
    return await token.guard('reading', 'look for damaged objects', () => damageInTheWay(token, call, expectation));
  }

  async ping(): Promise<void> {
    const token = this.#token;
    await token.guard('reading', 'find the token again', async () => {
      const { serial } = await token.module.C_GetTokenInfo(token.info.slot);
      if (serial !== (token.info.shownSerial ?? token.serial))
        throw token.fail(
          'device-lost',
          `the slot now has the token ${serial}, not ${token.serial} as when the device was opened.`,
        );
    });
  }

  async *inventory(query: InventoryQuery): AsyncIterable<readonly KeyRecord[]> {
    const token = this.#token;
    if (query.fingerprint !== undefined) token.salt = query.fingerprint.salt;
    if (query.objects === true) {
      const salt = query.fingerprint?.salt ?? null;
      yield await token.guard('reading', 'list the objects', () => loneObjects(token, salt));
      return;
    }
    const { only } = query;
    if (only !== undefined) {
      for (let start = 0; start < only.length; start += BATCH) {
        const names = only.slice(start, start + BATCH);
        yield await token.guard('reading', 'list the keys', () => this.#namedKeys(names, query));
      }
      return;
    }
    const build = token.index.begin();
    const classes = query.classes ?? KEY_CLASSES;
    // A later question of a shared reading may need the check value, and would then read each key again.
    const withCheckValue = query.kcv === false || token.cache.shared !== undefined;
    let isWhole = false;
    try {
      for (const [keyClass, handles] of await token.findAll(true)) {
        await token.noticeUniqueIds(handles[0]);
        const invalid: Handle[] = [];
        for (let start = 0; start < handles.length; start += BATCH) {
          const batch = handles.slice(start, start + BATCH);
          const read = (handle: Handle) => token.factsIfThere(handle, keyClass, withCheckValue);
          const readings = await inParallel(batch, token.parallel, read);
          invalid.push(...batch.filter((_, index) => readings[index] === undefined));
          const facts = readings.flatMap((key) => key ?? []);
          for (const key of facts) put(build, key, key.handle);
          if (classes.includes(keyClass))
            yield await inParallel(facts, token.parallel, (key) => this.#record(key, query));
        }
        await token.requireDeleted(keyClass, invalid);
        if (keyClass === 'public') token.index.publishPublicKeys(build);
      }
      isWhole = true;
    } catch (error) {
      throw asKeyferryError(error, { device: token.name, operation: 'list the keys', effect: 'reading' });
    } finally {
      // If the caller stopped early, the new index is incomplete, so the old one stays.
      if (isWhole) token.index.finish(build);
      else token.index.abandon(build);
    }
  }

  async #namedKeys(names: readonly Locator[], query: InventoryQuery): Promise<readonly KeyRecord[]> {
    const token = this.#token;
    await token.ensureIndexed();
    const factsOf = async ({ class: keyClass }: Locator, handles: readonly Handle[]): Promise<KeyFacts[]> =>
      (await allOf(handles.map((handle) => token.factsIfThere(handle, keyClass)))).flatMap((facts) => facts ?? []);
    const records = await inParallel(names, token.parallel, async (name) => {
      const indexed = await factsOf(name, token.index.handles(nameOf(name)));
      const found = indexed.length > 0 ? indexed : await factsOf(name, await findByName(token, name));
      return await allOf(found.map((facts) => this.#record(facts, query)));
    });
    return records.flat();
  }

  async #record(facts: KeyFacts, query: InventoryQuery): Promise<KeyRecord> {
    const token = this.#token;
    const fingerprint =
      query.fingerprint !== undefined && query.decryptsTripleDes === true && facts.type === 'des3'
        ? { ...query.fingerprint, methods: ['decrypt-ecb' as const, ...query.fingerprint.methods] }
        : query.fingerprint;
    if (fingerprint !== undefined && query.kcv !== false) {
      const both = await checkAndFingerprint(token, facts, fingerprint.salt, fingerprint.methods);
      if (both !== null) return recordOf(token, facts, both.kcv, both.fingerprint);
    }
    const kcv =
      query.kcv === false ? await token.shownCheckValue(facts) : await token.tryUse(() => checkValue(token, facts));
    const keyFingerprint =
      fingerprint === undefined
        ? null
        : await token.tryUse(() => fingerprintKey(token, facts, fingerprint.salt, fingerprint.methods));
    return recordOf(token, facts, kcv, keyFingerprint);
  }

  async fingerprint(request: FingerprintRequest): Promise<Fingerprint | null> {
    const token = this.#token;
    const { key, salt, methods } = request;
    if (key.salt === undefined) this.keepSalt(salt);
    if (isObjectClass(key.locator.class))
      return methods.includes('digest') ? (await this.#readObject(key, salt)).locator.fingerprint : null;
    return await token.guard(
      'reading',
      () => `fingerprint the ${inWords(key.locator)}`,
      async () => {
        const handle = await locate(token, key);
        const found = await token.recentFacts(handle, key.locator.class);
        const isProven = found.class !== 'private' || (await this.#isProven(found, request));
        if (!isProven && request.withoutHints === true && !(await isUnfinished(token, found, methods))) return null;
        // The proof may have shown a public key that no object has.
        const facts = token.cache.recentFacts(handle) ?? found;
        const keyFingerprint = await fingerprintKey(token, facts, salt, methods);
        if (keyFingerprint === null && (await isUnfinished(token, facts, methods))) {
          throw token.fail('key-unfinished', `the ${inWords(key.locator)} contains no usable key.`);
        }
        // Only a comparison knows which fingerprint it expects.
        const expected = request.byUse === true ? key.locator.fingerprint : null;
        return await withAnyHash(token, facts, salt, { own: keyFingerprint, expected });
      },
    );
  }

  /** Rejects if a use shows that the private key, or another one with its name, does not belong to its public key. */
  async #isProven(key: KeyFacts, { byUse = false, withoutHints = false }: FingerprintRequest): Promise<boolean> {
    const token = this.#token;
    if (!byUse && !withoutHints) return false;
    const keys = [key, ...(await twinsOf(token, key))];
    let isProven = true;
    for (const each of keys) {
      const pairing = await pairingOf(token, each, { byUse, mayCopy: withoutHints });
      if (pairing === 'foreign')
        throw token.fail('verification-failed', `the ${inWords(key)} does not belong to its public key.`);
      isProven &&= pairing === 'proven';
    }
    if (!isProven && withoutHints && keys.length > 1)
      throw token.fail(
        'key-ambiguous',
        `${keys.length} objects have the name ${inWords(key)}, and not all of them can prove their public key.`,
      );
    return isProven;
  }

  async challenge(request: ChallengeRequest): Promise<Uint8Array | null> {
    if (isObjectClass(request.key.locator.class)) return null;
    return await this.#withKey('challenge', request.key, (facts) =>
      makeChallenge(this.#token, facts, request.kind, request.data),
    );
  }

  async answer(request: ChallengeRequest & { readonly challenge: Uint8Array }): Promise<boolean | null> {
    return await this.#withKey('challenge', request.key, (facts) => answerChallenge(this.#token, facts, request));
  }

  async crypt(request: CryptRequest): Promise<CryptResult> {
    const { cryptData } = await loadJobs();
    const token = this.#token;
    return await token.guard(
      'reading',
      () => `${request.direction} data with the ${inWords(request.key.locator)}`,
      async () => cryptData(token, await locate(token, request.key), request),
    );
  }

  async describeKek(key: KeyRef): Promise<KekFacts> {
    const { describeKek } = await loadJobs();
    return await this.#token.guard('reading', 'test how data keys can be decrypted', () =>
      describeKek(this.#token, key),
    );
  }

  async openDataKey(request: DataKeyRequest): Promise<Uint8Array | null> {
    const { openDataKey } = await loadJobs();
    const what = `decrypt data with the ${inWords(request.key.locator)}`;
    return await this.#token.guard('reading', what, () => openDataKey(this.#token, request));
  }

  async sealDataKey(request: DataKeyRequest): Promise<CryptResult> {
    const { sealDataKey } = await loadJobs();
    const what = `encrypt data with the ${inWords(request.key.locator)}`;
    return await this.#token.guard('reading', what, () => sealDataKey(this.#token, request));
  }

  async readSamples(request: SampleRequest): Promise<readonly SampleResult[]> {
    const { readSamples } = await import('./operations/read-samples.ts');
    return await this.#token.guard('reading', 'decrypt a sample', () => readSamples(this.#token, request));
  }

  async read(key: KeyRef, options: { readonly kcv?: boolean } = {}): Promise<KeyRecord> {
    if (isObjectClass(key?.locator?.class)) return await this.#readObject(key, null);
    const isShown = options.kcv === false;
    const record = async (facts: KeyFacts): Promise<KeyRecord> => {
      const kcv = isShown ? await this.#token.shownCheckValue(facts) : await checkValue(this.#token, facts);
      return await recordOf(this.#token, facts, kcv, null);
    };
    return await this.#withKey('read', key, record, isShown);
  }

  async repeatedKeys(salt: Uint8Array): Promise<readonly (readonly Locator[])[]> {
    return await this.#token.guard('reading', 'look for repeated keys', () => repeatedKeys(this.#token, salt));
  }

  async onlyDecryptsTripleDes(): Promise<boolean> {
    return await this.#token.guard('reading', 'test triple DES', () => onlyDecryptsTripleDes(this.#token));
  }

  async whyNoServiceSource(kind: KeyKind): Promise<string | null> {
    return await this.#token.guard('reading', 'test how it wraps keys', () => whyNoServiceSource(this.#token, kind));
  }

  async repeatedCertificates(): Promise<readonly StoredCertificate[]> {
    return await this.#token.guard('reading', 'look for repeated certificates', () =>
      repeatedCertificates(this.#token),
    );
  }

  async otherObjects(salt: Uint8Array | null): Promise<readonly OtherObject[]> {
    return await this.#token.guard('reading', 'read the objects besides keys', async () => [
      ...(await allOtherObjects(this.#token, salt)),
      ...(await listDamagedObjects(this.#token)),
    ]);
  }

  async notes(): Promise<readonly string[]> {
    return this.#token.unauthorisedKeys?.notes(this.#token.name) ?? [];
  }

  async surroundings(): Promise<Surroundings> {
    const all = await this.#token.guard('reading', 'read the certificates', () => allCertificates(this.#token));
    return { certificates: [...all].flatMap(([id, certificates]) => certificates.map((each) => ({ ...each, id }))) };
  }

  /** True if every search, and one more now, has shown exactly the objects that this process knew of. */
  async isAsExpected(): Promise<boolean> {
    const token = this.#token;
    if (token.index.isLoaded) await token.guard('reading', 'list the keys', () => token.catchUp());
    return !token.index.hasDiffered;
  }

  /** Only for SoftHSM. True if this process sees as many objects as the token has files. */
  async seesAllFiles(): Promise<boolean> {
    const token = this.#token;
    const handles = await token.guard('reading', 'list the objects', () => findObjectsOf(token, 'other'));
    return handles.length === countObjectFiles(token.info.serial);
  }

  async hasUnnamed(): Promise<boolean> {
    return await this.#token.guard('reading', 'look for empty objects', () => hasUnnamed(this.#token));
  }

  async indexedNames(classes: readonly KeyClass[]): Promise<readonly ObjectName[]> {
    const token = this.#token;
    await token.guard('reading', 'list the keys', () => token.ensureIndexed());
    const names: ObjectName[] = [];
    for (const [text] of token.index.entries()) {
      const name = parseName(text);
      if (classes.includes(name.class)) names.push(name);
    }
    return names;
  }

  async publicObjectsOf(key: KeyRef): Promise<readonly KeyRecord[]> {
    const token = this.#token;
    return await this.#withKey('read', key, async (facts) => {
      const handles = await publicObjectsOf(token, await spkiOf(token, facts));
      return await Promise.all(
        handles.map(async (each) => recordOf(token, await token.facts(each, 'public'), null, null)),
      );
    });
  }

  async publicKey(key: KeyRef): Promise<Uint8Array> {
    return await this.#withKey('read', key, (facts) => spkiOf(this.#token, facts));
  }

  async marked(...marks: readonly string[]): Promise<readonly KeyRef[]> {
    const token = this.#token;
    return await token.guard('reading', 'look for temporary objects of a run', async () => {
      await token.catchUp();
      const objects = [...token.index.entries()].map(([name]) => parseName(name));
      return objects.filter((object) => carriesMark(object, ...marks)).map((object) => token.ref(object));
    });
  }

  async trialPair(bits: number): Promise<Tried<Uint8Array>> {
    return await this.#inTrial((trials) => trials.pair(bits));
  }

  async prepareTrialKey(kind: TrialKind): Promise<void> {
    await this.#inTrial((trials) => trials.prepare(kind));
  }

  async sendTrialKey(request: TrialRequest, publicKey: Uint8Array): Promise<Tried<SentKey>> {
    return await this.#inTrial((trials) => trials.send(request, publicKey));
  }

  async receiveTrialKey(request: TrialRequest, sent?: SentKey): Promise<Tried<ArrivedKey>> {
    return await this.#inTrial((trials) => trials.receive(request, sent));
  }

  async endTrials(): Promise<void> {
    await this.#inTrial((trials) => trials.end(this.#token.cache.shared !== undefined));
  }

  #inTrial<Result>(work: (trials: RouteTrials) => Promise<Result>): Promise<Result> {
    return this.#token.guard('reading', 'try the route with a throw-away key', () => work(trialsOf(this.#token)));
  }

  async dropCaches(): Promise<void> {
    await this.#destroyTrialPairs();
    await this.#token.guard('reading', 'close its sessions', () => this.#token.dropCaches());
  }

  #destroyTrialPairs(): Promise<void> {
    return this.#token.guard('reading', 'destroy the throw-away keys', () => endAllTrials(this.#token));
  }

  async shareReading(isShared: boolean): Promise<void> {
    // Each part of a command has a salt of its own.
    if (isShared) this.#token.salt = null;
    this.#token.cache.shareReading(isShared);
    if (!isShared) await this.#destroyTrialPairs();
  }

  async forgetLists(): Promise<void> {
    this.#token.cache.shared?.forgetLists();
  }

  async readAhead(what: 'keys' | 'other-objects'): Promise<void> {
    const token = this.#token;
    if (what === 'keys') await token.guard('reading', 'list the keys', () => token.ensureIndexed());
    // Only a shared reading keeps these lists.
    else if (token.cache.shared !== undefined)
      await token.guard('reading', 'list the objects', () => searchOtherObjects(token));
  }

  async loadJobs(): Promise<void> {
    await loadJobs();
  }

  async close(): Promise<void> {
    // A device that is lost has deleted its session objects itself.
    await Promise.allSettled([this.#destroyTrialPairs()]);
    await this.#options.close();
  }

  /** True if keyferry chooses the id, or if the key in `like` has an id that already begins with the mark. */
  protected override hasMarkedId(args: Arguments, mark: Mark): boolean {
    if (args.id !== undefined) return false;
    return !isKeyRef(args.like) || args['new-id'] === true || args.like.locator.id.startsWith(mark.text);
  }

  async #readObject(key: KeyRef, salt: Uint8Array | null): Promise<KeyRecord> {
    const token = this.#token;
    const { locator } = asObject(key);
    return await token.guard('reading', `read the ${objectInWords(locator)}`, async () =>
      recordOfObject(token, await locateObject(token, locator, salt ?? saltOf(key, token)), salt),
    );
  }

  async #withKey<T>(
    verb: string,
    key: KeyRef,
    work: (facts: KeyFacts) => Promise<T> | T,
    withCheckValue = false,
  ): Promise<T> {
    if (key?.locator === undefined) throw new KeyferryError('argument-invalid', 'This is not a key on a device.');
    return await this.#token.guard(
      'reading',
      () => `${verb} the ${inWords(key.locator)}`,
      async () => work(await this.#token.facts(await locate(this.#token, key), key.locator.class, withCheckValue)),
    );
  }
}
