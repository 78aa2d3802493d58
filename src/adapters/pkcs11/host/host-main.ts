/**
 * The program of a device host: a separate process for one vendor module, which may hang or crash without harm to the
 * engine. The process ignores signals from terminals and service managers, because the engine decides when it ends. If
 * the engine ends first, the process only finishes the module function that is running.
 */

import type { OpenDevice } from '../../../device/hosting/device-server.ts';
import { methodsOf } from '../../../device/kit/device-methods.ts';
import type { CryptsPieces } from '../../../device/kit/file-pieces.ts';
import { loadKoffi } from '../../../primitives/storage/koffi-settings.ts';
import { startTrace, trace } from '../../../primitives/storage/trace.ts';
import { delayOptimisation } from '../../../primitives/v8-settings.ts';
import { loadJobs } from '../load-jobs.ts';
import { createLoginGuard } from '../login/login.ts';
import { tracedModule } from '../module/traced-module.ts';
import { RunningCalls } from '../native/module-functions.ts';
import { loadNativeModule } from '../native/native-module.ts';
import { openPkcs11Device } from '../open-device.ts';
import { type HostSetup, TRACE_DESCRIPTOR } from './host-setup.ts';
import { hasParent, serveParent } from './serve-parent.ts';

const calls = new RunningCalls(hasParent);

const open: OpenDevice<HostSetup> = async (setup, secret) => {
  const { name, modulePath, libraryParameters, home, retryPin, isPinAsked } = setup;
  if (setup.isTraced === true) startTrace(TRACE_DESCRIPTOR);
  trace({ device: name, module: modulePath });
  const nativeModule = await loadNativeModule({
    path: modulePath,
    device: name,
    calls,
    libraryParameters,
    hasOwnLibraries: setup.hasOwnLibraries,
  });
  const module = tracedModule(name, nativeModule);
  const device = await openPkcs11Device({
    ...setup,
    driver: 'pkcs11',
    module,
    pin: () => secret('pin'),
    trust: 'probe',
    login: createLoginGuard({ home, device: name, adapter: setup.profile.adapter, retryPin, isPinAsked }),
    onClose: () => module.C_Finalize(),
  });
  // This comes late, because Node.js must compile its own modules anew once a flag has changed.
  delayOptimisation(process.versions.node);
  const pieces: CryptsPieces = { cryptPiece: async (request) => (await loadJobs()).cryptPiece(device, request) };
  return { ...methodsOf(device), ...pieces };
};

serveParent(open, () => calls.end());

// A host that was started ahead has time for this. If it fails, loadNativeModule fails too, and reports why.
loadKoffi().catch(() => undefined);
