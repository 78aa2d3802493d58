/**
 * The PKCS#11 session of a crypto user in which a key command of the tool works. Session keys are not supported,
 * because each command opens its own session and closes it at the end.
 */
import { CKU } from '../../../adapters/pkcs11/module/constants.ts';
import type { Handle } from '../../../adapters/pkcs11/module/cryptoki.ts';
import type { DirectCryptoki } from '../../pkcs11/direct-cryptoki.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import type { ToolCall } from './tool-call.ts';

/** A command with the PKCS#11 session in which it works on keys. */
export interface KeyContext extends ToolCall {
  readonly module: DirectCryptoki;
  readonly session: Handle;
}

/** Runs `work` in a PKCS#11 session of the user. Throws HsmRefusal if the user is not a crypto user. */
export async function withKeyContext<T>(call: ToolCall, work: (context: KeyContext) => Promise<T> | T): Promise<T> {
  const { cluster, login } = call;
  if (login === null) throw new HsmRefusal('not-logged-in', null, 'the command needs a login');
  if (login.role !== 'crypto-user') {
    throw new HsmRefusal('wrong-user-type', null, 'the command is for crypto users; an admin has no keys');
  }
  const module = cluster.module({ client: 'sdk5', isTool: true });
  try {
    module.C_Initialize();
    const [slot] = module.C_GetSlotList(true);
    if (slot === undefined) throw new HsmRefusal('node-down', null, 'no HSM of the cluster is up');
    const session = module.C_OpenSession(slot);
    module.C_Login(session, CKU.USER, login.pin.reveal());
    return await work({ ...call, module, session });
  } finally {
    await module.close();
  }
}
