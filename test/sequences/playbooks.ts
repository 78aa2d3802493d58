/** The shipped playbooks of the life cycle, each with the arguments that an operator gives it at a fixture. */
import { createPublicKey } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { addressFingerprint } from '../../src/primitives/keys/address-fingerprint.ts';
import { CERTIFICATES } from './certificates.ts';
import type { Fixture } from './fixture.ts';
import type { Home } from './history.ts';
import { MANIFEST } from './listed-files.ts';
import { STATEMENT, TRUST } from './papers.ts';

const inputs = (...pairs: readonly string[]): readonly string[] => pairs.flatMap((pair) => ['-i', pair]);

function address(fixture: Fixture): readonly string[] {
  const path = fixture.path('folder', 'to.pem');
  if (!existsSync(path)) return inputs(`fingerprint=${'0'.repeat(32)}`);
  const spki = createPublicKey(readFileSync(path)).export({ type: 'spki', format: 'der' });
  return inputs(`fingerprint=${addressFingerprint(spki, 'hsm')}`);
}

const retirement = ({ theme }: Fixture): readonly string[] => [
  ...inputs(`elsewhere=${STATEMENT}`, `trust=${TRUST}`),
  ...(theme.hasTwoSites ? ['--device', 'target=parcel'] : []),
];

interface Playbook {
  readonly args?: (fixture: Fixture) => readonly string[];
  /** True if it runs at the site of the target. */
  readonly isReceiving?: true;
}

const withPair: Playbook = { args: () => inputs('name=pair'), isReceiving: true };

export const PLAYBOOKS: Readonly<Record<string, Playbook>> = {
  'hsm-to-hsm': {},
  'replace-keys': {},
  'replace-signing-keys': { args: () => inputs('folder=requests', 'subject=CN={label}') },
  'store-certificates': { args: () => inputs(`files=${CERTIFICATES}`) },
  'reencrypt-data': { args: () => [...inputs(`manifest=${MANIFEST}`), '--allow-plaintext'] },
  'commit-data': { args: () => inputs(`manifest=${MANIFEST}`) },
  'retire-keys-1-stop-encrypting': { args: retirement },
  'retire-keys-2-stop-decrypting': { args: retirement },
  'retire-keys-3-destroy': { args: retirement },
  'handover-1-open': { args: () => inputs('name=pair', 'folder=folder'), isReceiving: true },
  'handover-2-pack': { args: address },
  'handover-3-unpack': withPair,
  'handover-4-close': withPair,
  'handover-5-accept': {},
  'handover-6-ask': {},
  'handover-7-answer': { isReceiving: true },
  'hsm-backup': { args: address },
  'hsm-backup-trial': withPair,
  'hsm-restore': withPair,
};

export const receivingHome = ({ theme }: Fixture): Home => (theme.hasTwoSites ? 'other-home' : 'home');

export function commandFor(fixture: Fixture, name: string): { readonly home: Home; readonly args: readonly string[] } {
  const playbook = PLAYBOOKS[name];
  if (playbook === undefined) throw new Error(`The search does not know the playbook ${name}.`);
  return {
    home: playbook.isReceiving ? receivingHome(fixture) : 'home',
    args: ['run', name, ...(playbook.args?.(fixture) ?? [])],
  };
}
