/**
 * PKCS#11 has one user, so a token cannot share a key. The action is declared here so that one playbook can import keys
 * into any token, and share them where the tool of the vendor can do that.
 */

import { ABSENT, block } from '../../../../device/kit/action.ts';
import { key } from '../../../../device/kit/arguments.ts';
import { object, required } from '../../../../primitives/schema/shape.ts';
import { pkcs11Action } from '../../token.ts';

const NO_USERS = 'keyferry can share keys only on a CloudHSM cluster';

export const shareKey = pkcs11Action({
  spec: {
    name: 'share-key',
    summary: 'Allow other users to use a key. The plan blocks this on all devices except CloudHSM',
    effect: 'change',
    input: object({
      key: key('The key'),
      username: required({ kind: 'string', description: 'The users, with commas between them' }),
    }),
    outputs: {},
  },
  preview: (token) => [block(`${NO_USERS}, and ${token.name} is none`)],
  perform: (token) => Promise.reject(token.fail('capability-missing', `${NO_USERS}.`)),
  reconcile: async () => ABSENT,
});
