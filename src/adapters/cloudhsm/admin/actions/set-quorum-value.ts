/**
 * set-quorum-value sets how many officers must approve the operations of a service. The first value of a service needs
 * no approval. Once the service `quorum` has a value, every change needs approval.
 */

import type { Reconciliation } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, done } from '../../../../device/kit/action.ts';
import { changes } from '../../../../device/kit/predictions.ts';
import { object, required } from '../../../../primitives/schema/shape.ts';
import { isFields } from '../admin-tool.ts';
import { type Administration, adminAction } from '../administration.ts';
import { changeInSession, reconcileInSession, type SessionChange } from '../officer-session.ts';
import { approval, service } from './arguments.ts';

/** Returns null if the HSMs do not agree or the tool does not say. */
export async function quorumValue(admin: Administration, name: string): Promise<number | null> {
  const command = { args: ['quorum', 'token-sign', 'list-quorum-values'], as: 'nobody' } as const;
  const data = await admin.read('list the quorum values', command);
  const value = isFields(data) ? data[name] : undefined;
  return typeof value === 'number' ? value : null;
}

interface NewValue {
  readonly service: string;
  readonly value: number;
  readonly approval?: string;
}

const changeOf = ({ service: name, value, approval }: NewValue): SessionChange => ({
  what: `set the quorum of ${name} to ${value}`,
  service: 'quorum',
  as: 'admin',
  command: ['quorum', 'token-sign', 'set-quorum-value', '--service', name, '--value', String(value)],
  approval,
});

async function reconcileChange(admin: Administration, { service: name, value }: NewValue): Promise<Reconciliation> {
  const actual = await quorumValue(admin, name);
  if (actual === null) return ambiguous(`the HSMs of ${admin.device} do not agree on the quorum of ${name}`);
  return actual === value ? applied(done({})) : ABSENT;
}

export const setQuorumValue = adminAction({
  spec: {
    name: 'set-quorum-value',
    summary: 'Set the number of officers who must approve',
    predict: ({ service: name }) => [changes('quorum value', name, 'Set the number of approvals')],
    effect: 'change',
    input: object({
      service: service(['user', 'quorum']),
      value: required({ kind: 'integer', minimum: 2, maximum: 8, description: 'The number of approvals' }),
      approval,
    }),
    outputs: {},
  },
  async perform(admin, { args }) {
    const change = changeOf(args);
    if (args.approval !== undefined) return await changeInSession(admin, change, () => reconcileChange(admin, args));
    const before = await quorumValue(admin, args.service);
    await admin.change(
      change.what,
      { args: change.command, as: 'admin' },
      async () => (await quorumValue(admin, args.service)) !== before,
    );
    return done({});
  },
  reconcile: (admin, { args }) => reconcileInSession(admin, changeOf(args), () => reconcileChange(admin, args)),
});
