/** The operations on key policies. */
import { findKey } from '../find-key.ts';
import { POLICY_NAME, requirePolicy } from '../key-policy.ts';
import {
  flag,
  keyUpdate,
  paging,
  policyName,
  policyText,
  readOperation,
  required,
  requiredKeyId,
} from '../operation.ts';
import { refuse } from '../service-error.ts';

/** No simulated key is shared through AWS RAM, so each has only the policy `default`. */
function requireDefault(name: string | undefined): void {
  if (name !== undefined && name !== POLICY_NAME) refuse('NotFoundException', 'No such policy exists');
}

export const getKeyPolicy = readOperation(
  { KeyId: requiredKeyId, PolicyName: policyName },
  ({ view, place }, { KeyId, PolicyName }) => {
    const key = findKey(view, place, KeyId);
    requireDefault(PolicyName);
    return { Policy: key.policy, PolicyName: POLICY_NAME };
  },
);

export const putKeyPolicy = keyUpdate(
  { PolicyName: policyName, Policy: required(policyText), BypassPolicyLockoutSafetyCheck: flag },
  (key, { PolicyName, Policy, BypassPolicyLockoutSafetyCheck }, context) => {
    requireDefault(PolicyName);
    requirePolicy(Policy, context, BypassPolicyLockoutSafetyCheck === true);
    return { ...key, policy: Policy };
  },
);

export const listKeyPolicies = readOperation({ KeyId: requiredKeyId, ...paging }, ({ view, place }, { KeyId }) => {
  findKey(view, place, KeyId);
  return { PolicyNames: [POLICY_NAME], Truncated: false };
});
