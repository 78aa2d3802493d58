/** Tells people what follows if signing keys are replaced. Surveys and plans say it before the successors exist. */

import type { BoundDevice } from '../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import { requestOf } from '../../gate/assessment/recorded.ts';
import { isSigner, type Roles, type SignerKind, signerKind } from '../../gate/certificates/trust-rule.ts';
import { DeviceIndex } from '../../gate/substitutes/device-index.ts';
import type { Playbook } from '../../playbook/model.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, shownName, usesIn } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { deletesSource } from '../steps/routes.ts';

const NAMED = 5;

const CONSEQUENCES: Readonly<Record<SignerKind, readonly [has: string, follows: string]>> = {
  authority: [
    'with a CA certificate',
    'A CA must sign CRLs with its old key until its last certificate has expired. The old key stays until it has a trust-statement.',
  ],
  'self-signed': [
    'with a self-signed certificate',
    'Whoever has stored that certificate needs the new one. The old key stays until it has a trust-statement.',
  ],
  bare: [
    'without a readable certificate',
    'Whoever has stored the public key needs the new one. The old key stays until it has a trust-statement.',
  ],
  'end-entity': ['with a certificate from a CA', 'Verifiers accept the new certificate, unless they pin the key.'],
};

/** A signing key that will get a successor. */
export interface ReplacedSigner {
  readonly key: KeyRecord;
  readonly kind: SignerKind;
  /** Its name, with the end of its CRLs if it belongs to a CA. */
  readonly name: string;
}

/** `replaced` are the keys of `source` that will get successors. Returns those that sign. */
export async function signersAmong(
  source: BoundDevice,
  replaced: readonly KeyRecord[],
  mayUseKeys = true,
): Promise<readonly ReplacedSigner[]> {
  const keys = replaced.filter((key) => isSigner(key.class, usesIn(key.attributes)));
  const index = new DeviceIndex(source);
  return await inParallel(keys, keysAtOnce([source]), async (key) => {
    const roles = await index.rolesOf(key.locator, mayUseKeys).catch(unreadable);
    return { key, kind: signerKind(roles), name: nameWithEnd(key, roles) };
  });
}

/** Returns full sentences. */
export function signerSentences(source: BoundDevice, signers: readonly ReplacedSigner[]): readonly string[] {
  if (signers.length === 0) return [];
  const keys = signers.map(({ key }) => key);
  const byKind = groupBy(signers, ({ kind }): string => kind);
  const sentences = ['Update the verifiers first: an application that finds its key by name signs with the successor.'];
  for (const [kind, [has, follows]] of Object.entries(CONSEQUENCES)) {
    const names = byKind.get(kind)?.map(({ name }) => name) ?? [];
    if (names.length === 0) continue;
    sentences.push(`${quantity(names.length, 'signing key')} ${has}: ${firstNames(names, NAMED)}. ${follows}`);
  }
  const wallets = keys.filter(({ curve }) => curve === 'secp256k1').map(shownName);
  if (wallets.length > 0)
    sentences.push(
      `${quantity(wallets.length, 'secp256k1 key')}: ${firstNames(wallets, NAMED)}. Such a key is often a wallet, whose funds must be moved with the old key.`,
    );
  // A verifier that trusts a CA does not depend on the key itself.
  if (signers.some(({ kind }) => kind !== 'end-entity'))
    sentences.push(
      `A key that firmware trusts can never change. Clone it with the vendor's tools, or keep ${source.settings.name}.`,
    );
  return sentences;
}

/** These sentences decide nothing. The gate reads the certificates again, and reports such an error. */
function unreadable(error: unknown): Roles {
  if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
  return [undefined];
}

function nameWithEnd(key: KeyRecord, roles: Roles): string {
  const days = roles.flatMap((role) => (role?.isAuthority ? role.lastDay : [])).sort();
  return days.length === 0 ? shownName(key) : `${shownName(key)} (CRLs until ${days.at(-1)} at the latest)`;
}

interface Planning {
  readonly playbook: Playbook;
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** False if no key may be used. */
  readonly fingerprint: boolean;
}

/** Returns the warnings of a plan that replaces signing keys, or that disables them without a statement. */
export async function trustWarnings(items: readonly PlanItem[], planning: Planning): Promise<readonly string[]> {
  const { over, each } = planning.playbook;
  const source = over?.kind === 'keys' ? planning.devices.get(over.from) : undefined;
  const warnings: string[] = [];
  if (source !== undefined && each.some(({ spec }) => spec.establishes === 'successor')) {
    const replaced = recordsOf(items.filter(({ action }) => action === 'move'));
    warnings.push(...signerSentences(source, await signersAmong(source, replaced, planning.fingerprint)));
  }
  const open = recordsOf(items.filter(({ isTrustOpen }) => isTrustOpen)).map(shownName);
  if (open.length > 0)
    warnings.push(
      `Verifiers may still need signatures of ${quantity(open.length, 'replaced key')} (${firstNames(open, NAMED)}). A rollback undoes this step. The destruction waits for a statement, with -i trust=… or with a trust-statement in the migration.`,
    );
  return warnings;
}

const recordsOf = (items: readonly PlanItem[]): readonly KeyRecord[] =>
  items.flatMap(({ source }) => (source.kind === 'key' ? source.record : []));

/** For a plan that destroys keys: names those whose successors have a CSR, but no certificate. */
export async function unansweredIn(
  items: readonly PlanItem[],
  { playbook, devices }: Planning,
  ledger: Ledger,
): Promise<readonly string[]> {
  if (!playbook.each.some(deletesSource)) return [];
  const stated = recordsOf(items.filter(({ action, trust }) => action === 'move' && trust !== undefined));
  const keys = stated
    .flatMap((key) => requestOf(ledger, key) ?? [])
    .filter((key) => key.hasRequest && key.isCertified !== true);
  if (keys.length === 0) return [];
  return await (await import('../../gate/certificates/unanswered-requests.ts')).unansweredRequests(
    keys,
    [...devices.values()],
    ledger,
  );
}

/** Returns each statement on which the plan retires signing keys, with the names of these keys. */
export function trustStatementsIn(items: readonly PlanItem[]): readonly string[] {
  const stated = items.filter(({ trust, action }) => trust !== undefined && action === 'move');
  return [...groupBy(stated, ({ trust }) => trust)].map(([text, group]) => {
    const names = recordsOf(group).map(shownName);
    return `About trust in ${quantity(names.length, 'signing key')} (${firstNames(names, NAMED)}), the operator says: "${text}"`;
  });
}
