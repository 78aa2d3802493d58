/**
 * Computes the digest of a plan: SHA-256 over the canonical JSON (RFC 8785) of everything that decides what a run does
 * or that a reviewer sees. The items are included as one hash. The estimated duration, the version and the time are not
 * included, because they differ between equal plans.
 */
import { createHash } from 'node:crypto';
import type { BoundDevice } from '../device/adapter.ts';
import { canonicalJson } from '../encoding/canonical-json.ts';
import { ATTRIBUTE_NAMES, type KeyAttributes, type KeyRecord, type Locator } from '../keys/key-record.ts';
import type { Traits } from '../keys/traits.ts';
import type { Json } from '../playbook/model.ts';
import type { PlanDevice, PlanHead, PlanItem } from './model.ts';

/** Thousands of keys in a plan have the same few texts and attributes, so each value is kept in memory only once. */
const SHARED_TEXTS = new Map<string, string>();
const SHARED_ATTRIBUTES = new Map<number, KeyAttributes>();

function shared<T extends string>(text: T): T {
  const known = SHARED_TEXTS.get(text);
  if (known === undefined) SHARED_TEXTS.set(text, text);
  return (known ?? text) as T;
}

const SHARED_TRAITS = new Map<string, Traits>();

/** Only traits without a name or a key in them are the same for many keys. */
function sharedTraits(traits: Traits): Traits {
  if (traits.subject !== undefined || traits['public-key-info'] !== undefined) return traits;
  const text = JSON.stringify(traits);
  const known = SHARED_TRAITS.get(text);
  if (known === undefined) SHARED_TRAITS.set(text, traits);
  return known ?? traits;
}

/** Returns the attributes in a fixed order. */
function plannedAttributes(attributes: KeyAttributes): KeyAttributes {
  // Each attribute is absent, false or true: one digit of a number with base 3.
  let pattern = 0;
  for (const name of ATTRIBUTE_NAMES) {
    const value = attributes[name];
    pattern = pattern * 3 + (value === undefined ? 0 : value ? 2 : 1);
  }
  const known = SHARED_ATTRIBUTES.get(pattern);
  if (known !== undefined) return known;
  const ordered: KeyAttributes = Object.fromEntries(
    ATTRIBUTE_NAMES.flatMap((name) => (attributes[name] === undefined ? [] : [[name, attributes[name]]])),
  );
  SHARED_ATTRIBUTES.set(pattern, ordered);
  return ordered;
}

/** Returns the locator with its fields in a fixed order. Fields that are the same in `like` share their memory. */
export function plannedLocator(locator: Locator, like: Locator = locator): Locator {
  const { serial, class: keyClass, type, id, label, fingerprint, uniqueId } = locator;
  const value = fingerprint?.value === like.fingerprint?.value ? like.fingerprint?.value : undefined;
  return {
    serial: shared(serial),
    class: shared(keyClass),
    type: shared(type),
    id: id === like.id ? like.id : id,
    label: label === like.label ? like.label : label,
    fingerprint:
      fingerprint === null ? null : { method: shared(fingerprint.method), value: value ?? fingerprint.value },
    ...(uniqueId === undefined ? {} : { uniqueId }),
  };
}

/**
 * Returns the record with its fields in a fixed order. Plans have no handle, because it differs between processes. The
 * result needs less than half of the memory of a record from another process.
 */
export function plannedRecord(record: KeyRecord, handle = ''): KeyRecord {
  const { id } = record.locator;
  return {
    locator: plannedLocator(record.locator),
    handle,
    label: record.label,
    labelIsHex: record.labelIsHex,
    // In a record from another process, `record.id` is a second copy of the same text. Only one copy is kept.
    id: record.id === id ? id : record.id,
    class: shared(record.class),
    type: shared(record.type),
    bits: record.bits,
    algorithm: record.algorithm,
    curve: record.curve,
    kcv: record.kcv,
    attributes: plannedAttributes(record.attributes),
    exportable: record.exportable,
    reason: record.reason,
    ...(record.isLogin === undefined ? {} : { isLogin: record.isLogin }),
    ...(record.restrictions === undefined ? {} : { restrictions: record.restrictions }),
    ...(record.traits === undefined ? {} : { traits: sharedTraits(record.traits) }),
  };
}

/** For commands that list all keys of a device. Keeps what plans leave out. */
export const listedRecord = (record: KeyRecord): KeyRecord =>
  record.isUnclear === true ? record : plannedRecord(record, record.handle);

/** Returns an item as one line of JSON. Plan files contain this line, and the digest covers it. */
export function itemLine(item: PlanItem): string {
  return JSON.stringify({
    index: item.index,
    key: item.key,
    label: item.label,
    action: item.action,
    reason: item.reason,
    notes: item.notes,
    gate: item.gate,
    refutes: item.refutes,
    successor: item.successor,
    source:
      item.source.kind === 'key'
        ? {
            kind: 'key',
            record: plannedRecord(item.source.record),
            mechanism: item.source.mechanism,
            newName: item.source.newName,
            wave: item.source.wave,
            columns: item.source.columns,
          }
        : { kind: 'file', path: item.source.path, size: item.source.size, row: item.source.row },
  });
}

/** A hash chain over the lines of all items: link n = SHA-256(link n−1 ‖ line n). Link 0 is 32 zero bytes. */
export class ItemsHash {
  #link: Buffer = Buffer.alloc(32);

  add(line: string): void {
    this.#link = createHash('sha256').update(this.#link).update(line).digest();
  }

  /** The latest link in hex. After the last item, this is the plan's `itemsHash`. */
  get value(): string {
    return this.#link.toString('hex');
  }
}

export function hashItems(items: readonly PlanItem[]): string {
  const hash = new ItemsHash();
  for (const item of items) hash.add(itemLine(item));
  return hash.value;
}

export const planDevice = (bound: BoundDevice): PlanDevice => ({
  role: bound.role,
  name: bound.settings.name,
  adapter: bound.description.adapter,
  driver: bound.description.driver,
  trust: bound.description.trust,
  serial: bound.description.serial,
  label: bound.description.label,
  ...(bound.settings.plugIn === undefined ? {} : { plugIn: bound.settings.plugIn.release }),
});

export type HeadWithoutDigest = Omit<PlanHead, 'digest' | 'document'>;

/**
 * Returns the data that the digest covers. `playbook` is the parsed document, so formatting and comments do not matter.
 */
export function digestDocument(head: HeadWithoutDigest, playbook: Json): Json {
  const document = {
    format: head.format,
    playbook,
    name: head.playbook,
    title: head.title,
    inputs: head.inputs,
    devices: head.devices.map((device) => ({ ...device })),
    approvers: head.approvers,
    exposesPlaintext: head.exposesPlaintext,
    salt: head.salt,
    fingerprinted: head.fingerprinted,
    summary: { ...head.summary },
    steps: {
      prepare: head.prepare,
      canary: head.canary ?? null,
      each: head.each,
      'after-each': head.afterEach ?? [],
      finally: head.finally,
    },
    blocks: head.blocks,
    warnings: head.warnings,
    differences: head.differences,
    keyList: head.keyList,
    mechanisms: head.mechanisms,
    canaryMechanisms: head.canaryMechanisms,
    override: head.override,
    items: head.itemsHash,
  };
  // Converting to text and back makes a new plan equal to one that was read from a file.
  return JSON.parse(JSON.stringify(document)) as Json;
}

export const documentDigest = (document: Json): string =>
  createHash('sha256').update(canonicalJson(document)).digest('hex');

/** Returns the parsed playbook that is stored in the plan. */
export function pinnedDocument(head: Pick<PlanHead, 'document'>): Json {
  const document = head.document;
  if (typeof document !== 'object' || document === null || Array.isArray(document)) {
    return null;
  }
  return (document as { readonly [key: string]: Json }).playbook ?? null;
}
