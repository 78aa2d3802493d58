/**
 * Loaded with NODE_OPTIONS, so that the device hosts get it too. When a host has answered a certain call of a trial, it
 * kills the command and itself. Neither can clean up then.
 */

import { TRIAL_LABEL } from '../../../dist/device/trial.js';
import { NativeCryptoki } from '../../../dist/joined/native-cryptoki.js';

const lastCall = new URL(import.meta.url).searchParams.get('after');
const hasTrialLabel = (template) =>
  Array.isArray(template) && template.some(({ value }) => Buffer.from(value).toString() === TRIAL_LABEL);
let isInTrial = false;

for (const name of new Set(['C_CreateObject', 'C_GenerateKeyPair', lastCall])) {
  const call = NativeCryptoki.prototype[name];
  NativeCryptoki.prototype[name] = async function callAndKill(...args) {
    isInTrial ||= args.some(hasTrialLabel);
    const answer = await call.apply(this, args);
    if (isInTrial && name === lastCall) for (const pid of [process.ppid, process.pid]) process.kill(pid, 'SIGKILL');
    return answer;
  };
}
