/** Describes a copy at another site, by what that site has examined and signed. examine-copy.ts is the other end. */
import { relative } from 'node:path';
import type { BoundDevice } from '../../device/adapter.ts';
import type { DeviceConventions } from '../../device/conventions.ts';
import { ASK_AGAIN, conventionsIn, type ExaminedCopy } from '../../device/receipts.ts';
import type { Usage } from '../../primitives/keys/key-record.ts';
import type { Restrictions } from '../../primitives/keys/restrictions.ts';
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

const UPGRADE = `upgrade keyferry at the other site, then ${ASK_AGAIN}`;
const UNEXAMINED: Unknown = { state: 'unknown', excuse: 'unexamined', wayOn: UPGRADE };
const NOT_IN_RECEIPTS: Unknown = { state: 'unknown', wayOn: 'check with the device of the other site itself' };

const PACK_AGAIN = 'run handover-2-pack and handover-3-unpack again, with a new handover if this one is closed';

export class InReceipt implements CopyDescription {
  readonly holder: BoundDevice;
  readonly witness = 'receipt';
  readonly deviceName = 'the other site';
  readonly place = 'at the other site';
  readonly wayToComplete = PACK_AGAIN;
  readonly wayToName = `copy that key under this name with the tool of its device, and then ${ASK_AGAIN}`;
  readonly afterChange = `, and then ${ASK_AGAIN}`;
  readonly #examined: ExaminedCopy | undefined;
  readonly #certificateFolder: string;

  /** `examined` is undefined for a receipt of release 0.5.0 or earlier. */
  constructor(folder: BoundDevice, examined: ExaminedCopy | undefined, certificateFolder = 'certificates') {
    this.#certificateFolder = certificateFolder;
    this.holder = folder;
    this.#examined = examined;
  }

  async #read<Answer>(read: (copy: ExaminedCopy, conventions: DeviceConventions) => Answer): Promise<Answer | Unknown> {
    return this.#examined === undefined ? UNEXAMINED : read(this.#examined, conventionsIn(this.#examined));
  }

  uses(): Promise<SureFact<Uses>> {
    return this.#read(({ uses, unusableState }) =>
      known({ attributes: Object.fromEntries(uses.map((use) => [use, true])), unusableState }),
    );
  }

  restrictions(): Promise<SureFact<Restrictions>> {
    return this.#read(({ restrictions }) => known(restrictions ?? {}));
  }

  users(): Promise<Fact<Users>> {
    return this.#read(({ users }, { hasUsers }) => (hasUsers ? known({ list: async () => users }) : CANNOT_HAVE));
  }

  hasChosenUses(): Promise<SureFact<boolean>> {
    return this.#read((_, { isToken }) => known(isToken === true));
  }

  isExportable(): Promise<SureFact<boolean>> {
    return this.#read(({ isExportable }) => known(isExportable));
  }

  expiry(): Promise<Fact<string>> {
    return this.#read((_, { mayLoseImports }) => (mayLoseImports ? NOT_IN_RECEIPTS : CANNOT_HAVE));
  }

  publicKey(): Promise<Fact<string>> {
    return this.#read(() => NOT_IN_RECEIPTS);
  }

  publicObject(): Promise<Fact<readonly Usage[] | null>> {
    return this.#read(({ publicUses }, { isToken }) => {
      if (!isToken) return CANNOT_HAVE;
      return publicUses === undefined ? UNEXAMINED : known(publicUses);
    });
  }

  /** The folder of a handover is erased in the end, so a certificate in the file of its key does not count. */
  certificates(): Promise<SureFact<Certificates>> {
    return this.#read(({ certificates, isCertified, refusesCertificates }, { isToken }) =>
      known<Certificates>({
        folders: [{ path: this.#certificateFolder, isLeftOut: false }],
        areSought: isToken === true,
        hasOwn: async () => isCertified,
        has: async ({ digest }) => digest !== null && certificates.includes(digest),
        refusal: async (folder) =>
          refusesCertificates ? { wayToFile: `save it as a PEM file in the folder ${relative('.', folder)}` } : null,
        wayToAdd: () =>
          `; ${PACK_AGAIN}; or store the certificate there with the tool of the device, and run handover-7-answer`,
      }),
    );
  }

  async newCertificates(): Promise<Fact<NewCertificates>> {
    return CANNOT_HAVE;
  }

  padding(name: string): Promise<SureFact<Padding>> {
    return this.#read(({ paddings }) => known<Padding>({ state: paddings.includes(name) ? 'opened' : 'unknown' }));
  }

  format(): Promise<Fact<string>> {
    return this.#read((_, { ciphertextFormat }) =>
      ciphertextFormat === undefined ? CANNOT_HAVE : known(ciphertextFormat),
    );
  }

  name(): Promise<SureFact<Name>> {
    return this.#read(({ name }) => (name === undefined ? UNEXAMINED : known(name)));
  }

  rival(): Promise<Fact<Rival | null>> {
    return this.#read(({ hasForeignNamesake, foreignId, foreignPublicId }): Fact<Rival | null> => {
      if (hasForeignNamesake) return known({ by: 'label-and-id' });
      if (foreignId === undefined) return UNEXAMINED;
      if (foreignId !== null) return known({ by: 'label', id: foreignId });
      return known(foreignPublicId === undefined ? null : { by: 'public-label', id: foreignPublicId });
    });
  }

  hash(): Promise<Fact<Purpose>> {
    return this.#purpose(({ hash }) => hash);
  }

  /** The other site chooses its keys with a list of its own. */
  async idInService(): Promise<Fact<string>> {
    return CANNOT_HAVE;
  }

  usage(): Promise<Fact<Purpose>> {
    return this.#purpose(({ usage }) => usage);
  }

  #purpose(read: (copy: ExaminedCopy) => string | undefined): Promise<Fact<Purpose>> {
    return this.#read((copy, { hasFixedPurpose }) => {
      if (!hasFixedPurpose) return CANNOT_HAVE;
      const value = read(copy);
      const wayToAnother = (): string => `the other site must import the key again${this.afterChange}`;
      return value === undefined ? UNEXAMINED : known({ value, wayToAnother });
    });
  }
}
