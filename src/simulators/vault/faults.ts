/** Carries out planned faults in the connection to the simulated Vault. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Reply, Request } from '../../adapters/vault/messages.ts';
import type { TwinOriginal } from '../../device/twin.ts';
import { required } from '../../primitives/schema/shape.ts';
import { FaultChooser, faultsSetting, type PlannedFault, seededRandom } from '../planned-faults.ts';

/** lose-reply: does the work and never answers. drop-before: does nothing and never answers. delay: answers later. */
const KINDS = ['lose-reply', 'drop-before', 'delay'] as const;
const CALLS = ['import', 'import_version', 'export', 'delete'] as const;
const DEFAULT_DELAY_MS = 10;

export interface VaultFault extends PlannedFault {
  readonly call: (typeof CALLS)[number] | '*';
  readonly kind: (typeof KINDS)[number];
  readonly ms?: number;
}

export const VAULT_FAULTS_SHAPE = faultsSetting({
  call: required({ kind: 'enum', values: ['*', ...CALLS] }),
  kind: required({ kind: 'enum', values: KINDS }),
});

function nameOf({ method, path }: Request): string {
  if (method === 'DELETE') return 'delete';
  const [, operation, , action] = path.split('/');
  if (operation === 'byok-export') return 'export';
  return (operation === 'keys' ? action : operation) ?? 'read';
}

/** The returned function resolves with null if the reply is lost. */
export function withFaults(
  faults: readonly VaultFault[],
  respond: (request: Request) => Reply,
): (request: Request) => Promise<Reply | null> {
  const chooser = new FaultChooser({ faults }, ({ call }) => call);
  return async (request) => {
    const fault = chooser.first(nameOf(request));
    if (fault?.kind === 'drop-before') return null;
    if (fault?.kind === 'delay') await sleep(fault.ms ?? DEFAULT_DELAY_MS);
    const reply = respond(request);
    return fault?.kind === 'lose-reply' ? null : reply;
  };
}

/** The faults of a rehearsal, and the delay of the real server. */
export function rehearsedFaults({ faults, callMs }: Pick<TwinOriginal, 'faults' | 'callMs'>): readonly VaultFault[] {
  const delays: readonly VaultFault[] = callMs === 0 ? [] : [{ call: '*', kind: 'delay', ms: callMs }];
  if (faults === null) return delays;
  const random = seededRandom(faults.seed);
  const fault = (call: VaultFault['call'], kind: VaultFault['kind']): VaultFault => ({
    call,
    kind,
    nth: 2 + Math.floor((random() * faults.keys) / 2),
  });
  return [fault('import', 'lose-reply'), fault('import', 'drop-before'), fault('export', 'lose-reply'), ...delays];
}
