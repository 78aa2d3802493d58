/**
 * Runs a playbook with the foreign key management service as the target, and checks which keys it contains afterwards.
 */
import { expect } from 'vitest';
import type { Said } from '../cli/cli-in-process.ts';
import type { ForeignCli } from './kms-foreign-fixture.ts';

/**
 * One enabled KMS key for each key of the source, with its first material, and an alias each; nothing else that is
 * ours.
 */
export function expectMoved({ kms }: ForeignCli, labels: readonly string[]): void {
  const ours = [...kms.keys.values()].filter(({ description }) => description.startsWith('payments-'));
  expect(ours.map(({ description, state }) => `${description} ${state}`).sort()).toEqual(
    labels.map((label) => `${label} Enabled`).sort(),
  );
  for (const { id, description, first, material } of ours) {
    expect(material?.equals(first ?? Buffer.alloc(0))).toBe(true);
    expect(kms.aliases.get(`alias/keyferry/${description}`)).toBe(id);
  }
}

export async function runPlaybook(fixture: ForeignCli, edit?: (text: string) => string): Promise<Said> {
  return await fixture.keyferry('run', fixture.playbook(edit), '--yes', '--json');
}
