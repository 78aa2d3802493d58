/** Implements the methods of Device for one YubiHSM. The actions are in the folder actions/. */

import type { LogMark, UsageLog } from '../../device/abilities.ts';
import type { ActionSpec } from '../../device/action-spec.ts';
import type {
  Capabilities,
  ChallengeRequest,
  DeviceDescription,
  DeviceSettings,
  FillRequest,
  Finding,
  FingerprintRequest,
  InventoryQuery,
  KeyDevice,
  OtherObject,
  Trust,
} from '../../device/adapter.ts';
import { ActingDevice, withSalt } from '../../device/kit/acting-device.ts';
import { type Arguments, block } from '../../device/kit/action.ts';
import { listedObject } from '../../device/kit/listed-object.ts';
import type { Surroundings } from '../../device/twin.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import {
  carriesMark,
  KEY_CLASSES,
  type KeyRecord,
  type KeyRef,
  type KeyType,
  type Locator,
  labelHex,
} from '../../primitives/keys/key-record.ts';
import type { KeyKind } from '../../primitives/keys/service-wraps.ts';
import { YUBIHSM_ACTIONS } from './actions/actions.ts';
import { getStorageInfo } from './commands/device.ts';
import { getOpaque } from './commands/objects.ts';
import { fillYubiHsm } from './fill.ts';
import { certificateMarker, forgetCertificates, listedCertificates } from './objects/certificates.ts';
import { forgetKeks, holdsKeks } from './objects/data-keys.ts';
import { repeatedKeys } from './objects/duplicates.ts';
import {
  answerChallenge,
  checkValue,
  fingerprintKey,
  fingerprintMethods,
  makeChallenge,
  spkiOf,
} from './objects/fingerprints.ts';
import { type HsmObject, isKeyObject, kindOf, labelHexOf, locatorOf, recordOf } from './objects/key-model.ts';
import { locate, refOf } from './objects/locate.ts';
import { forgetMetaObjects, metaObjectMarker, nameReader } from './objects/meta-objects.ts';
import { logProblem } from './objects/request-checks.ts';
import { LogWatch } from './objects/usage-log.ts';
import { routeProblem, routesOn } from './objects/wrap-routes.ts';
import { ALGORITHM } from './wire/algorithms.ts';
import { ALL_DOMAINS, domainsText, OBJECT_TYPE } from './wire/objects.ts';
import type { YubiHsm } from './yubihsm.ts';

export interface YubiHsmDeviceOptions {
  readonly hsm: YubiHsm;
  readonly settings: DeviceSettings;
  readonly close: () => Promise<void>;
}

/** The number of objects in one batch of the inventory. The device holds at most 256. */
const BATCH = 32;

export class YubiHsmDevice extends ActingDevice<YubiHsm> implements KeyDevice {
  readonly #hsm: YubiHsm;
  readonly #options: YubiHsmDeviceOptions;
  readonly #logWatch: LogWatch;
  readonly fill?: (request: FillRequest) => Promise<number>;

  constructor(options: YubiHsmDeviceOptions) {
    super(options.hsm, YUBIHSM_ACTIONS);
    this.#hsm = options.hsm;
    this.#options = options;
    this.#logWatch = new LogWatch(options.hsm);
    Object.assign(this, holdsKeks(options.hsm));
    if (options.settings.driver === 'simulated') this.fill = (request) => fillYubiHsm(this.#hsm, request);
  }

  describe(): Promise<DeviceDescription> {
    return describeYubiHsm(this.#hsm, this.#options.settings);
  }

  async ping(): Promise<void> {
    const hsm = this.#hsm;
    const serial = String((await hsm.deviceInfo()).serial);
    if (serial !== hsm.serial)
      throw hsm.fail('device-lost', `the device ${serial} answers where ${hsm.serial} was when it was opened.`);
    // This call uses the session, which proves that the device itself answers.
    await hsm.call(getStorageInfo, undefined, 'see whether the device answers');
  }

  async *inventory(query: InventoryQuery): AsyncIterable<readonly KeyRecord[]> {
    const hsm = this.#hsm;
    const classes = query.classes ?? KEY_CLASSES;
    this.keepSalt(query.fingerprint?.salt);
    // Objects that are not keys are included as secret keys of type `other`, because a backup has to contain them too.
    const listed = await hsm.list();
    const marksOf = certificateMarker(hsm);
    const namesOf = await metaObjectMarker(hsm, listed);
    for (let start = 0; start < listed.length; start += BATCH) {
      const records: KeyRecord[] = [];
      for (const { type, id } of listed.slice(start, start + BATCH)) {
        const info = await hsm.info({ type, id });
        if (info !== null && classes.includes(kindOf(info).class)) {
          const record = await this.#record({ info, isHalf: false }, query);
          records.push({ ...record, ...(await marksOf(info)), ...(await namesOf(info)) });
        }
      }
      if (records.length > 0) yield records;
    }
  }

  async #record(object: HsmObject, query: InventoryQuery): Promise<KeyRecord> {
    const hsm = this.#hsm;
    const { fingerprint } = query;
    const kcv = query.kcv === false ? null : await checkValue(hsm, object);
    const keyFingerprint =
      fingerprint === undefined ? null : await fingerprintKey(hsm, object, fingerprint.salt, fingerprint.methods);
    return recordOf(hsm.serial, object, { kcv, fingerprint: keyFingerprint });
  }

  /**
   * The inventory has every object that shares a domain with the login, and only public wrap keys are no secrets. The
   * certificates are listed here too.
   */
  async otherObjects(): Promise<readonly OtherObject[]> {
    const hsm = this.#hsm;
    const objects = [...(await listedCertificates(hsm))];
    for (const listed of await hsm.list()) {
      const info = listed.type === OBJECT_TYPE['public-wrap-key'] ? await hsm.info(listed) : null;
      if (info === null) continue;
      const { id, label } = locatorOf(hsm.serial, { info, isHalf: false });
      const spki = await spkiOf(hsm, { info, isHalf: false });
      objects.push(listedObject({ kind: 'public-key', id, label, owners: [] }, spki, null));
    }
    const hidden = ALL_DOMAINS & ~hsm.authority.domains;
    if (hidden === 0) return objects;
    const parts = domainsText(hidden).split(',');
    const name = `${parts.length === 1 ? 'domain' : 'domains'} ${parts.join(', ')}`;
    return [
      ...objects,
      { kind: 'hidden', id: '', label: labelHex('hidden domains'), name, digest: null, owners: [], parts },
    ];
  }

  /** AES keys reach a key service through this computer. The rights of the login can change, so they do not count. */
  async whyNoServiceSource(kind: KeyKind): Promise<string | null> {
    const hsm = this.#hsm;
    if (kind.class === 'secret' && kind.type !== 'aes') return `${hsm.name} exports HMAC keys only to another YubiHSM`;
    const hasRsaWrap = routeProblem(hsm, 'rsa-aes-kwp-sha256', 'wrap') === null;
    return hasRsaWrap ? null : `${hsm.name} exports no keys under RSA, which needs firmware 2.4`;
  }

  async surroundings(): Promise<Surroundings> {
    return { loginDomains: this.#hsm.authority.domains };
  }

  /** The device counts how often an object with this type and id was written. */
  async identity(key: KeyRef): Promise<Uint8Array> {
    const { info } = await this.#locate(key);
    return Buffer.from([info.type, info.sequence, info.algorithm, info.origin, info.capabilities].join());
  }

  async serialOfLog(): Promise<string> {
    return this.#hsm.serial;
  }

  readUsageLog(after: LogMark | null): Promise<UsageLog> {
    this.#hsm.logWatch = this.#logWatch;
    return this.#logWatch.report(after);
  }

  /** Each command adds an entry to the device's audit log. If the log may become full, the whole step is blocked. */
  override async preview(
    action: string,
    calls: readonly Arguments[],
    salt: Uint8Array | null,
  ): Promise<readonly (readonly Finding[])[]> {
    const findings = await super.preview(action, calls, salt);
    const commands = loggedCommands(YUBIHSM_ACTIONS.get(action)?.spec);
    const problem = commands === 0 ? null : await logProblem(this.#hsm, commands * calls.length);
    if (problem === null) return findings;
    return findings.map((own) => [block(problem), ...own.filter(({ level }) => level === 'block')]);
  }

  async fingerprint({ key, salt, methods }: FingerprintRequest): Promise<Fingerprint | null> {
    if (key.salt === undefined) this.keepSalt(salt);
    return await fingerprintKey(this.#hsm, await this.#locate(withSalt(key, salt)), salt, methods);
  }

  async challenge(request: ChallengeRequest): Promise<Uint8Array | null> {
    if (request.kind !== 'encrypt') return null;
    return await makeChallenge(this.#hsm, await this.#locate(request.key), request.data);
  }

  async answer(request: ChallengeRequest & { readonly challenge: Uint8Array }): Promise<boolean | null> {
    if (request.kind !== 'encrypt') return null;
    return await answerChallenge(this.#hsm, await this.#locate(request.key), request);
  }

  async read(key: KeyRef, options: { readonly kcv?: boolean } = {}): Promise<KeyRecord> {
    const object = await this.#locate(key);
    const kcv = options.kcv === false ? null : await checkValue(this.#hsm, object);
    const pkcs11Name =
      object.isHalf || !isKeyObject(object.info.type) ? undefined : (await nameReader(this.#hsm))(object.info);
    return { ...recordOf(this.#hsm.serial, object, { kcv }), ...(pkcs11Name && { pkcs11Name }) };
  }

  async repeatedKeys(salt: Uint8Array): Promise<readonly (readonly Locator[])[]> {
    return await repeatedKeys(this.#hsm, salt);
  }

  async publicKey(key: KeyRef): Promise<Uint8Array> {
    return await spkiOf(this.#hsm, await this.#locate(key));
  }

  async marked(...marks: readonly string[]): Promise<readonly KeyRef[]> {
    const hsm = this.#hsm;
    const keys: KeyRef[] = [];
    for (const { type, id } of await hsm.list()) {
      const info = await hsm.info({ type, id });
      if (info !== null && carriesMark({ id: '', label: labelHexOf(info) }, ...marks)) {
        keys.push(refOf(hsm, { info, isHalf: false }));
      }
    }
    return keys;
  }

  async dropCaches(): Promise<void> {
    forgetKeks(this.#hsm);
    forgetCertificates(this.#hsm);
    forgetMetaObjects(this.#hsm);
    this.#hsm.salt = null;
    this.#hsm.lastLogEntry = null;
  }

  close(): Promise<void> {
    return this.#options.close();
  }

  /** Object ids have only two bytes, so they cannot contain a mark. */
  protected override hasMarkedId(): boolean {
    return false;
  }

  async #locate(key: KeyRef): Promise<HsmObject> {
    if (key?.locator === undefined) throw new KeyferryError('argument-invalid', 'This is not a key on a device.');
    return await locate(this.#hsm, key);
  }
}

/**
 * Returns how many commands of one call the audit log certainly records. Exporting in plaintext puts and deletes a wrap
 * key of its own.
 */
function loggedCommands(spec: ActionSpec | undefined): number {
  if (spec?.name === 'export-key') return 3;
  const isChange = spec !== undefined && (spec.establishes === 'certificate' || spec.effect === 'create');
  return isChange || spec?.effect === 'destroy' || spec?.role?.kind === 'wrap' ? 1 : 0;
}

/** Key types that the device can generate, each with an algorithm that its firmware must have. */
const GENERATES: readonly (readonly [KeyType, number])[] = [
  ['aes', ALGORITHM.aes256],
  ['generic-secret', ALGORITHM['hmac-sha256']],
  ['rsa', ALGORITHM.rsa2048],
  ['ec', ALGORITHM.ecp256],
];

async function capabilitiesOf(hsm: YubiHsm): Promise<Capabilities> {
  const routes = routesOn(hsm);
  const { freeRecords } = await hsm.call(getStorageInfo, undefined, 'read the free space');
  return {
    wrap: routes,
    unwrap: routes,
    generate: GENERATES.flatMap(([type, algorithm]) => (hsm.hasAlgorithm(algorithm) ? [type] : [])),
    fingerprints: fingerprintMethods(hsm),
    uniqueIds: true,
    // The device has one session, which runs one command after the other.
    sessions: 1,
    capacity: freeRecords,
    // There is only one device, and its answers are always up to date.
    settle: { reads: 1, intervalMs: 0 },
    rates: {},
  };
}

/**
 * keyferry's simulator writes this text into the device's own certificate (opaque object 0). It can then be recognised
 * behind a connector too.
 */
const SIMULATOR_MARK = 'keyferry simulator';

async function isServedSimulator(hsm: YubiHsm): Promise<boolean> {
  try {
    const certificate = await hsm.call(getOpaque, { id: 0 }, "read the device's own certificate");
    return Buffer.from(certificate).includes(SIMULATOR_MARK);
  } catch (error) {
    // The session may not be allowed to read the certificate, and old devices have none. Such a device counts as
    // hardware.
    if (error instanceof KeyferryError && error.native !== undefined && error.scope !== 'transient') return false;
    throw error;
  }
}

async function trustOf(hsm: YubiHsm, driver: string): Promise<Trust> {
  if (driver === 'simulated') return 'simulated';
  return (await isServedSimulator(hsm)) ? 'software' : 'hardware';
}

async function describeYubiHsm(hsm: YubiHsm, { name, adapter, driver }: DeviceSettings): Promise<DeviceDescription> {
  return {
    name,
    adapter,
    driver,
    trust: await trustOf(hsm, driver),
    serial: hsm.serial,
    label: '',
    manufacturer: 'Yubico',
    model: 'YubiHSM 2',
    firmware: hsm.firmware,
    capabilities: await capabilitiesOf(hsm),
  };
}
