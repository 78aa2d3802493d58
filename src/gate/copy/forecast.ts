/**
 * Describes a copy or successor that a plan cannot read: either its run has yet to create the key, or the plan may use
 * no key. The run asks again about every fact, before it changes the old key.
 */
import type { BoundDevice } from '../../device/adapter.ts';
import { changesFormat, conventionsOf, type DeviceConventions, RSA_PADDINGS } from '../../device/conventions.ts';
import { type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import type { Restrictions } from '../../primitives/keys/restrictions.ts';
import type { GateContext } from '../context.ts';
import type { OldKey } from '../old-key.ts';
import {
  CANNOT_HAVE,
  type Certificates,
  type CopyDescription,
  type Fact,
  known,
  type Name,
  type NewCertificates,
  type Padding,
  type Purpose,
  type Rival,
  type SureFact,
  type Unknown,
  type Users,
  type Uses,
} from './description.ts';
import { showsPaddings, triedPadding } from './on-device.ts';

const LEFT_TO_RUN: Unknown = { state: 'unknown', excuse: 'left-to-run', wayOn: 'run the plan' };

/** Returns the fact of a key that does not exist yet, on a device that can or cannot have it. */
const later = (canHave: boolean | undefined): Fact<never> => (canHave ? LEFT_TO_RUN : CANNOT_HAVE);

export class Forecast implements CopyDescription {
  readonly holder: BoundDevice;
  readonly witness = 'device';
  readonly wayToComplete = 'move the key again';
  readonly wayToName = 'run keyferry migrate';
  readonly afterChange = '';
  readonly #context: GateContext;
  readonly #old: OldKey;
  readonly #conventions: DeviceConventions;

  constructor(context: GateContext, old: OldKey, holder: BoundDevice) {
    this.holder = holder;
    this.#context = context;
    this.#old = old;
    this.#conventions = conventionsOf(holder.settings);
  }

  get deviceName(): string {
    return this.holder.settings.name;
  }

  get place(): string {
    return `on ${this.deviceName}`;
  }

  async uses(): Promise<SureFact<Uses>> {
    return LEFT_TO_RUN;
  }

  async restrictions(): Promise<SureFact<Restrictions>> {
    return LEFT_TO_RUN;
  }

  async users(): Promise<Fact<Users>> {
    return later(this.#conventions.hasUsers);
  }

  async hasChosenUses(): Promise<SureFact<boolean>> {
    return known(this.#conventions.isToken === true);
  }

  async isExportable(): Promise<SureFact<boolean>> {
    return LEFT_TO_RUN;
  }

  async expiry(): Promise<Fact<string>> {
    return later(this.#conventions.mayLoseImports);
  }

  async publicKey(): Promise<Fact<string>> {
    return later(this.#old.record.class !== 'secret');
  }

  async publicObject(): Promise<Fact<readonly Usage[] | null>> {
    return later(this.#conventions.isToken);
  }

  async certificates(): Promise<SureFact<Certificates>> {
    return LEFT_TO_RUN;
  }

  async newCertificates(): Promise<Fact<NewCertificates>> {
    return LEFT_TO_RUN;
  }

  /** A throw-away key stands in for the copy. A device that takes none can speak only for a key that exists. */
  async padding(name: string, uses = usesIn(this.#old.record.attributes)): Promise<SureFact<Padding>> {
    const [context, old, { holder }] = [this.#context, this.#old, this];
    if (!context.mayUseKeys || showsPaddings(old, holder)) return LEFT_TO_RUN;
    return known(await triedPadding(context, old, { holder, record: old.record, uses }, name));
  }

  async format(): Promise<Fact<string>> {
    const { ciphertextFormat } = this.#conventions;
    return ciphertextFormat === undefined ? CANNOT_HAVE : known(ciphertextFormat);
  }

  async name(): Promise<SureFact<Name>> {
    return LEFT_TO_RUN;
  }

  async rival(): Promise<Fact<Rival | null>> {
    return LEFT_TO_RUN;
  }

  async hash(): Promise<Fact<Purpose>> {
    return later(this.#conventions.hasFixedPurpose);
  }

  async idInService(): Promise<Fact<string>> {
    return later(this.#conventions.hasFixedPurpose);
  }

  async usage(): Promise<Fact<Purpose>> {
    return later(this.#conventions.hasFixedPurpose);
  }
}

/** Says without a trial whether copies on `to` will lack an RSA padding that keys on `from` have. */
export function willLackPadding(from: BoundDevice, to: BoundDevice): boolean {
  if (changesFormat(conventionsOf(from.settings), conventionsOf(to.settings))) return true;
  const kept = listedPaddings(to);
  if (kept === undefined) return from.description.adapter !== to.description.adapter;
  return (listedPaddings(from) ?? RSA_PADDINGS).some((padding) => !kept.includes(padding));
}

function listedPaddings({ settings, description: { capabilities } }: BoundDevice): readonly string[] | undefined {
  const { isToken, rsaPaddings, refusesPkcs1InFipsMode } = conventionsOf(settings);
  if (!isToken) return rsaPaddings;
  const hasPkcs1 = !(refusesPkcs1InFipsMode && capabilities.onlyDecryptsTripleDes);
  return RSA_PADDINGS.filter((name) => (name === 'rsa-pkcs1' ? hasPkcs1 : capabilities.unwrap.includes(name)));
}
