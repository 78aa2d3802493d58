/** The program that loads one module, tells its parent which tokens the module has, and ends. It opens no session. */
import { toFailure } from '../../../device/hosting/messages.ts';
import { listTokens } from '../login/select-token.ts';
import { loadNativeModule } from '../native/native-module.ts';
import type { ModuleToList } from './list-tokens.ts';

/** A module may have started threads that would keep the process alive. */
const end = (): void => void process.kill(process.pid, 'SIGKILL');

async function answer({ path, libraryParameters }: ModuleToList): Promise<object> {
  try {
    const module = await loadNativeModule({ path, libraryParameters });
    const tokens = await listTokens(path, module);
    await module.C_Finalize().catch(() => undefined);
    return { tokens };
  } catch (error) {
    return { failure: toFailure(error) };
  }
}

process.on('disconnect', end);
process.once('message', async (module: ModuleToList) => process.send?.(await answer(module), end));
