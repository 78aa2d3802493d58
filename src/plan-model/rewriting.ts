/** Recognises the runs that may write a CSR again, for a successor that an earlier run has generated. */
import type { PlanHead } from './model.ts';

/** An operator's own playbook may lack the input that its stage has set. */
export const rewritesRequests = ({ inputs, typedInputs = [] }: PlanHead): boolean =>
  inputs.rewrite_csr === true || typedInputs.includes('rewrite_csr');
