/** key-info shows who owns a key and who may use it. */

import { done } from '../../../../device/kit/action.ts';
import { key } from '../../../../device/kit/arguments.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { adminAction } from '../administration.ts';

export const keyInfo = adminAction({
  spec: {
    name: 'key-info',
    summary: 'Show who owns a key and with whom it is shared',
    effect: 'read',
    input: object({ key: key('The key to look at') }),
    outputs: {
      reference: { type: 'string', lifetime: 'run', description: 'Key reference, as in cloudhsm-cli' },
      owner: { type: 'string', lifetime: 'run', description: 'Name of the owner' },
      shared_with: { type: 'list', lifetime: 'run', description: 'Names of the users with whom the key is shared' },
      use_quorum: { type: 'int', lifetime: 'run', description: 'Number of approvals that the use of the key requires' },
      manage_quorum: {
        type: 'int',
        lifetime: 'run',
        description: 'Number of approvals that a change of the key requires',
      },
    },
  },
  async perform(admin, { args }) {
    const toolKey = await admin.key(args.key);
    return done({
      reference: toolKey.reference,
      owner: toolKey.owners.join(', '),
      shared_with: toolKey.sharedWith,
      use_quorum: toolKey.useQuorum,
      manage_quorum: toolKey.manageQuorum,
    });
  },
});
