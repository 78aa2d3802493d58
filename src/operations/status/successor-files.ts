/** Collects from the journals the files that belong to new key pairs: their public keys and their certificates. */
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { workOf } from '../../records/plans/work.ts';
import { arrivalOf } from './key-arrival.ts';
import type { RunRecord } from './run-record.ts';

/** A path is empty if no run has recorded such a file. */
export interface PairFiles {
  readonly publicKey: string;
  readonly certificate: string;
}

const idOnDevice = ({ serial, id }: Pick<Locator, 'serial' | 'id'>): string => `${serial}/${id}`;

export class SuccessorFiles {
  /** By the `locatorName` of the new private key. */
  readonly #publicKeys = new Map<string, string>();
  /** By `idOnDevice`, because a journal names the key of a certificate only by its id. */
  readonly #certificates = new Map<string, string>();
  /** The `locatorName` of the new private key with each id, or null if several have that id. */
  readonly #pairs = new Map<string, string | null>();

  /** Runs must be added from the oldest to the newest, while their journals are open. */
  async add(record: RunRecord): Promise<void> {
    const { kind } = workOf(record.plan);
    if (kind === 'replace') await this.#addPairs(record);
    if (kind === 'certify') await this.#addCertificates(record);
  }

  of(successor: Locator): PairFiles {
    const [name, id] = [locatorName(successor), idOnDevice(successor)];
    const certificate = this.#pairs.get(id) === name ? this.#certificates.get(id) : undefined;
    return { publicKey: this.#publicKeys.get(name) ?? '', certificate: certificate ?? '' };
  }

  async #addPairs(record: RunRecord): Promise<void> {
    for await (const stored of record.items()) {
      const locator = arrivalOf(stored, record.plan)?.locator;
      if (locator?.class !== 'private') continue;
      const [name, id] = [locatorName(locator), idOnDevice(locator)];
      const isIdShared = this.#pairs.has(id) && this.#pairs.get(id) !== name;
      this.#pairs.set(id, isIdShared ? null : name);
      const { publicKey } = record.textsOf(stored.item.index);
      if (publicKey !== undefined) this.#publicKeys.set(name, publicKey);
    }
  }

  async #addCertificates({ plan, items, entries }: RunRecord): Promise<void> {
    const holder = plan.each.find(({ establishes }) => establishes === 'certificate')?.device;
    const serial = plan.devices.find(({ name }) => name === holder)?.serial;
    if (serial === undefined) return;
    for await (const { item } of items(['migrated'])) {
      if (item.source.kind === 'key') continue;
      for (const { entry } of entries({ kinds: ['outcome'], scopes: ['each'], item: item.index })) {
        if (entry.kind !== 'outcome' || entry.result !== 'applied') continue;
        const { id } = (entry.outputs?.imported ?? {}) as { readonly id?: string };
        if (id !== undefined) this.#certificates.set(idOnDevice({ serial, id }), item.source.path);
      }
    }
  }
}
