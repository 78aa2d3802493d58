/** Lists the tokens of a module without a login. The module runs in a process of its own, because it may crash. */
import { fork } from 'node:child_process';
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fromFailure } from '../../../device/hosting/messages.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { programEnvironment } from '../../../primitives/storage/program-environment.ts';
import { CKF } from '../module/constants.ts';
import type { TokenInfo } from '../module/cryptoki.ts';
import { loaderOptions } from './fork-host.ts';

export interface ListedToken extends Pick<TokenInfo, 'slot' | 'label' | 'serial' | 'model'> {
  readonly hasPinPad: boolean;
}

export interface ModuleToList {
  readonly path: string;
  readonly libraryParameters?: string;
}

type HostReply = { readonly tokens: readonly TokenInfo[] } | { readonly failure: Parameters<typeof fromFailure>[0] };

const PROGRAM = fileURLToPath(new URL(`./list-tokens-main${extname(import.meta.url)}`, import.meta.url));

/** The client of a network HSM that cannot reach its device may wait for minutes. */
const TIMEOUT_MS = 60_000;

export async function tokensOfModule({ path, libraryParameters }: ModuleToList): Promise<readonly ListedToken[]> {
  const child = fork(PROGRAM, [], {
    execArgv: loaderOptions(PROGRAM),
    env: programEnvironment(),
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  const answer = await new Promise<HostReply | null>((resolve) => {
    child.once('message', resolve);
    child.once('error', () => resolve(null));
    child.once('close', () => resolve(null));
    child.send({ path, libraryParameters }, () => undefined);
  });
  if (answer === null) {
    const fate = child.killed ? `gave no answer for ${TIMEOUT_MS / 1000} s` : 'crashed';
    throw new KeyferryError('module-not-loaded', `The PKCS#11 module ${path} ${fate} while it listed its tokens.`);
  }
  if ('failure' in answer) throw fromFailure(answer.failure);
  return answer.tokens.map((token) => ({
    ...token,
    hasPinPad: (token.flags & CKF.PROTECTED_AUTHENTICATION_PATH) !== 0,
  }));
}
