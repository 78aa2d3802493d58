/**
 * Lets single HSMs of a simulated cluster fail when keys are created. AWS CloudHSM copies a new key from one HSM to the
 * others, and Client SDK 5 uses a key only when it is on two HSMs
 * (https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-key-sync.html). The service replaces an HSM that fails.
 */
import { required } from '../../primitives/schema/shape.ts';
import type { SimulatedObject } from '../pkcs11/simulated-object.ts';
import { FaultChooser, faultsSetting } from '../planned-faults.ts';
import { handleOf } from './cluster-keys.ts';
import { type ClusterRecord, type NodeRecord, stopNode } from './cluster-record.ts';
import { HSM_FAULT_KINDS, type HsmFault, type HsmFaultPlan } from './hsm-fault-plan.ts';

export const HSM_FAULTS_SHAPE = {
  ...faultsSetting({ kind: required({ kind: 'enum', values: HSM_FAULT_KINDS }) }),
  description: 'failures of single HSMs of a simulated cluster, when keys are created',
};

const DEFAULT_MS = 1_000;

/** Changes the cluster after `node` has created keys. */
export type HsmFailer = (record: ClusterRecord, node: NodeRecord, created: readonly SimulatedObject[]) => void;

/** A cluster never loses its last HSM. */
export function hsmFailer(plan: HsmFaultPlan | undefined): HsmFailer {
  const chooser = new FaultChooser<HsmFault>(plan, () => '*');
  return (record, node, created) => {
    const fault = chooser.first('new keys');
    if (fault === undefined || record.nodes.filter(({ isUp }) => isUp).length < 2) return;
    const { kind, ms = DEFAULT_MS } = fault;
    const { atMs = 0, nodes = [], keys = [] } = record.recovery ?? {};
    const late = kind === 'lost' ? [] : created.filter(({ session }) => session === 0).map(handleOf);
    if (kind === 'lost') stopNode(node);
    for (const handle of late) record.presence[handle] = [node.id];
    record.recovery = {
      atMs: Math.max(atMs, Date.now() + ms),
      nodes: kind === 'lost' ? [...nodes, node.id] : nodes,
      keys: [...keys, ...late],
    };
  };
}
