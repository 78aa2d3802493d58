/**
 * The open devices without those from which a run takes the key away. Needs look for copies only here, and only this
 * file can construct a proof. src/AUDIT.md gives the reason for each kind of proof that rests on a record or a person.
 */
import { relative } from 'node:path';
import type { BoundDevice } from '../device/adapter.ts';
import { isOneDevice } from '../device/serial-numbers.ts';
import { quantity } from '../primitives/encoding/quantities.ts';
import { type Locator, labelText } from '../primitives/keys/key-record.ts';
import type { Justification } from '../records/ledger/entry.ts';
import type { Folder } from '../records/ledger/folders.ts';
import type { GateContext } from './context.ts';
import type { CopyDescription } from './copy/description.ts';
import type { DeviceIndex } from './substitutes/device-index.ts';
import type { Basis, FoundSubstitute } from './substitutes/substitute.ts';

export type ProofKind = Basis | 'certificate-file' | 'tried-backup' | 'statement' | 'consent' | 'decision';

class Proof {
  /** The compiler accepts no object literal in the place of a class with a private field. */
  readonly #kind: ProofKind;
  /** A sentence about the object. For a statement, this is the text of the person. */
  readonly text: string;
  /** Only for listed files: maps each path to whether a digest or tag has confirmed its content. */
  readonly files: ReadonlyMap<string, boolean> | undefined;

  constructor(kind: ProofKind, text: string, files?: Proof['files']) {
    this.files = files;
    this.#kind = kind;
    this.text = text;
  }

  get kind(): ProofKind {
    return this.#kind;
  }
}

export type { Proof };

interface FileReaders {
  readonly files: ReadonlyMap<string, boolean>;
  readonly keys: readonly Locator[];
}

export class WhatStays {
  /** The devices whose keys can serve applications. */
  readonly devices: readonly DeviceIndex[];
  readonly escrows: readonly DeviceIndex[];
  readonly #context: GateContext;
  readonly #losing: readonly string[];

  /** `losing` are the roles of the devices that lose keys. No key there counts as a copy or successor. */
  constructor(context: GateContext, losing: readonly string[]) {
    this.#context = context;
    this.#losing = losing.map((role) => context.indexOf(role).bound.description.serial);
    this.devices = [...context.indexes.values()].filter(({ bound }) => this.#has(bound));
    this.escrows = context.escrows.filter(({ bound }) => this.#has(bound));
  }

  /** The gate has just read `what` on this device. */
  seen(holder: BoundDevice, what: string): Proof {
    this.#require(holder);
    return new Proof('seen', `${holder.settings.name} has ${what}`);
  }

  /** The search of find-substitute.ts has found a copy, a successor or a receipt. */
  substitute(substitute: FoundSubstitute): Proof {
    const { basis, on } = substitute;
    if (basis === 'left-to-run') return this.leftToRun();
    this.#require(on.bound);
    const { name } = on.bound.settings;
    if (substitute.kind === 'receipt' || basis === 'receipt')
      return new Proof(basis, `${name} has a signed receipt for it`);
    const key = substitute.locator === undefined ? substitute.kind : `${substitute.kind} ${nameOf(substitute.locator)}`;
    return new Proof(basis, `${name} has its ${key}, ${EVIDENCE[basis]}`);
  }

  /** The device of the copy has `what`. Either the gate has just read that, or the other site has signed it. */
  shownBy({ witness, holder }: Pick<CopyDescription, 'witness' | 'holder'>, what: string): Proof {
    if (witness === 'device') return this.seen(holder, what);
    this.#require(holder);
    return new Proof('receipt', `the receipt in ${holder.settings.name} shows ${what}`);
  }

  /** A reader can be on the old device, because the same files keep that key in turn. */
  filesReadBy(read: FileReaders, sampled: FileReaders): Proof {
    const its = read.files.size > 0 && sampled.files.size > 0 ? '' : 'its ';
    const files = (readers: FileReaders): string => `${its}${quantity(readers.files.size, 'listed file')}`;
    const parts: string[] = [];
    if (read.files.size > 0) parts.push(`${this.#namesOf(read.keys)} reads ${files(read)}`);
    if (sampled.files.size > 0)
      parts.push(`the device of ${this.#namesOf(sampled.keys)} opens a sample in the algorithm of ${files(sampled)}`);
    return new Proof('seen', parts.join(', and '), new Map([...read.files, ...sampled.files]));
  }

  #namesOf(readers: readonly Locator[]): string {
    const { devices, readers: further = new Map<string, BoundDevice>() } = this.#context.options;
    const names = readers.map((key) => {
      const holder = [...devices.values(), ...further.values()].find((each) => each.description.serial === key.serial);
      if (holder === undefined) throw new Error(`no open device has the key ${nameOf(key)}`);
      return `${nameOf(key)} on ${holder.settings.name}`;
    });
    return names.join(' or ');
  }

  certificateFile(path: string): Proof {
    return new Proof('certificate-file', `${relative('.', path)} has its certificate`);
  }

  triedBackup({ path }: Folder): Proof {
    return new Proof('tried-backup', `the backup ${path} has its file, which another HSM has tried`);
  }

  readableRecords(): Proof {
    return new Proof('seen', 'keyferry can read every migration of its device, and knows every record of the ledger');
  }

  statement(text: string): Proof {
    return new Proof('statement', text);
  }

  consent(losses: readonly string[]): Proof {
    return new Proof('consent', `it loses ${losses.join(', ')}, which allow_lost accepts`);
  }

  withoutSuccessor(): Proof {
    return new Proof('consent', 'it has no copy or successor, which without_successor accepts');
  }

  decision({ by, reason }: Justification): Proof {
    return new Proof('decision', `it is left behind by ${by}: ${reason}`);
  }

  discard({ by, reason }: Justification): Proof {
    return new Proof('decision', `${by} has decided to destroy it: ${reason}`);
  }

  /** Only a plan may rely on this, because it changes nothing. */
  leftToRun(): Proof {
    return new Proof('left-to-run', 'the run asks again before it changes the key');
  }

  #has({ description }: BoundDevice): boolean {
    return !this.#losing.some((serial) => isOneDevice(description.serial, serial));
  }

  #require(holder: BoundDevice): void {
    if (!this.#has(holder)) throw new Error(`${holder.settings.name} does not stay, so it proves nothing`);
  }
}

const EVIDENCE: Readonly<Record<Exclude<Basis, 'left-to-run' | 'receipt'>, string>> = {
  seen: 'which was compared with it just now',
  'recorded-comparison': 'which matches what the ledger has recorded of the old key',
  'check-value': 'which has the same key check value',
  'import-comparison': 'which was compared at its import',
  'weak-verification': 'which its run has accepted with verify: weak',
  'recorded-successor': 'which a run has generated or adopted for it',
};

function nameOf({ label, id }: Locator): string {
  const text = labelText(label);
  return text ? `"${text}"` : `with the id ${id}`;
}
