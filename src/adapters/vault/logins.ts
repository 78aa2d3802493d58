/** Chooses how keyferry logs in: with AppRole, with a token, with the token file of `vault login`, or not at all. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { KeyferryError, type Secret, type StoreContext } from '../../adapter.ts';
import type { Login } from './messages.ts';
import type { Server } from './variables.ts';

interface LoginSettings {
  readonly agent?: boolean | undefined;
  readonly 'role-id'?: string | undefined;
  readonly 'approle-mount': string;
}

export async function loginOf(settings: LoginSettings, server: Server, context: StoreContext): Promise<Login> {
  const { agent, 'role-id': roleId, 'approle-mount': mount } = settings;
  /** A secret that is named but cannot be read is an error, and never a reason to try another login. */
  const secretIfNamed = (setting: string, variable?: string): Promise<Secret | null> =>
    context.secret(setting, variable).catch((error: unknown) => {
      const isAbsent = error instanceof KeyferryError && error.code === 'secret-unavailable';
      if (!isAbsent || setting in settings || variable !== undefined) throw error;
      return null;
    });
  if (agent === true) {
    if (roleId === undefined && !('token' in settings)) return { token: null };
    throw new KeyferryError('devices-invalid', `${context.name}: with agent: true, keyferry does not log in itself.`, {
      hint: 'Remove either agent, or token and role-id.',
    });
  }
  if (roleId !== undefined) return { mount, roleId, secretId: await secretIfNamed('secret-id') };
  const token = await secretIfNamed('token', server.nameOf('TOKEN'));
  if (token !== null) return { token };
  const file = server.isDefault ? tokenFile(context) : null;
  if (file !== null) return { readToken: () => tokenIn(file, context.name) };
  // A Vault Agent or Vault Proxy may listen there, and add its own token.
  if (server.isDefault || server.url.protocol !== 'https:') return { token: null };
  throw noToken(context.name);
}

export const noToken = (device: string): KeyferryError =>
  new KeyferryError('secret-unavailable', `The device ${device} has no token.`, {
    device,
    outcome: 'not-applied',
    hint: 'Give it token: { env: NAME }, or role-id, or agent: true. For a token helper, write token: { command: [vault, print, token] }. VAULT_TOKEN and ~/.vault-token serve only the device at VAULT_ADDR, and BAO_TOKEN the one at BAO_ADDR.',
  });

/** With a token helper, `vault login` does not write the file, which may then hold the token of another server. */
function tokenFile(context: StoreContext): string | null {
  const home = context.variable('HOME') ?? context.variable('USERPROFILE');
  if (home === undefined) return null;
  const hasHelper = [
    context.variable('VAULT_CONFIG_PATH') ?? join(home, '.vault'),
    context.variable('BAO_CONFIG_PATH') ?? join(home, '.bao'),
  ].some((config) => /^\s*token_helper\s*=\s*"[^"]/m.test(textOf(config)));
  const file = join(home, '.vault-token');
  return existsSync(file) && !hasHelper ? file : null;
}

/** Returns an empty text for anything but a readable file. */
function textOf(file: string): string {
  try {
    return statSync(file).isFile() ? readFileSync(file, 'utf8') : '';
  } catch {
    return '';
  }
}

function tokenIn(file: string, device: string): string {
  const token = textOf(file).trim();
  const details = { device, outcome: 'not-applied', hint: `Delete ${file}, and run: vault login` } as const;
  if (!/^[!-~]+$/.test(token))
    throw new KeyferryError('secret-unavailable', `${device}: ${file} cannot be read, or holds no token.`, details);
  const { mode, uid } = statSync(file);
  const user = process.getuid?.();
  if (user !== undefined && ((mode & 0o066) !== 0 || (user !== 0 && uid !== user)))
    throw new KeyferryError('file-unsafe', `${device}: other users can read or change ${file}.`, details);
  return token;
}
