/** Recognises the runs that may write a CSR again, for a successor that an earlier run has generated. */
import type { PlanHead } from './model.ts';

/** An operator's own playbook may lack the input that its stage has set. */
export const rewritesRequests = ({
  inputs,
  typedInputs = [],
}: Partial<Pick<PlanHead, 'inputs' | 'typedInputs'>>): boolean =>
  inputs?.rewrite_csr === true || typedInputs.includes('rewrite_csr');

/** True for a stage of a migration that generates no key. */
export const onlyWritesRequests = ({
  input,
}: {
  readonly input?: Readonly<Record<string, string>> | undefined;
}): boolean => input?.rewrite_csr === 'true';

/** Follows "will" in the description of such a stage. */
export const GET_NEW_CSR = 'get a new CSR';
