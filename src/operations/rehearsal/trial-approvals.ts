/**
 * Signs in a trial for the approvers of a playbook. Nobody is asked: the trial has given them keys of its own
 * (trial-folder.ts).
 */

import { createPublicKey, type KeyObject, sign } from 'node:crypto';
import { approverKey } from '../../primitives/keys/signing-key.ts';
import { currentApprovals, isUnsigned, readApprovals, recordApproval } from '../../records/approvals/state.ts';
import { statementText } from '../../records/approvals/statement.ts';
import { annotateRun } from '../project/read-run.ts';

/** Returns false if the run waits for no signature that an approver could give. */
export async function signRequests(
  home: string,
  run: string,
  approvers: ReadonlyMap<string, KeyObject>,
): Promise<boolean> {
  return await annotateRun(home, run, async (journal) => {
    const approvals = readApprovals(journal, Date.now());
    const open = currentApprovals(approvals).filter(isUnsigned);
    for (const { request } of open) {
      for (const [approver, privateKey] of [...approvers].slice(0, request.quorum)) {
        const text = statementText({ ...approvals.ground, approver, request });
        const signature = new Uint8Array(sign('sha256', Buffer.from(text), privateKey));
        const submission = { approver, key: approverKey(createPublicKey(privateKey)), signature };
        await recordApproval(submission, { journal, now: Date.now() });
      }
    }
    return open.length > 0;
  });
}
