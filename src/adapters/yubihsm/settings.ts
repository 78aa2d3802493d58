/** The settings of a YubiHSM 2 in the devices file: how keyferry reaches the device, and how it logs in. */

import type { DeviceSettings, OpenContext } from '../../device/adapter.ts';
import { readText } from '../../device/kit/setting-values.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { Secret } from '../../primitives/keys/secret.ts';
import { type Field, type ObjectShape, optional, path, withDefault } from '../../primitives/schema/shape.ts';
import { type AsymmetricLogin, type Login, passwordLogin } from './session/login.ts';
import { objectIdOf } from './wire/object-names.ts';

const DEFAULT_URL = 'http://127.0.0.1:12345';
const DEFAULT_KEY = '0001';

export const LOGIN_SETTINGS: Readonly<Record<string, Field>> = {
  'authentication-key': withDefault(
    { kind: 'string', pattern: '^(0x)?[0-9a-fA-F]{1,4}$', description: 'the id of the authentication key in hex' },
    DEFAULT_KEY,
  ),
};

export const CONNECTOR_SETTINGS: ObjectShape = {
  kind: 'object',
  fields: {
    url: withDefault(
      {
        kind: 'string',
        pattern: '^https?://',
        description: "the URL of Yubico's connector; http is allowed only on this computer",
      },
      DEFAULT_URL,
    ),
    ca: optional(path("for https: the certificate (PEM) of the authority that signed the connector's certificate")),
    serial: optional({
      kind: 'string',
      pattern: '^[0-9]{1,10}$',
      description: 'the serial number that the device must have',
    }),
    ...LOGIN_SETTINGS,
    password: optional({ kind: 'opaque', type: 'secret', description: 'the password of the authentication key' }),
    'private-key': optional({
      kind: 'opaque',
      type: 'secret',
      description:
        'a P-256 private key as 64 hex digits, for a login without a password. This needs firmware 2.3 or later',
    }),
    'device-key': optional({
      kind: 'string',
      pattern: '^[0-9a-fA-F]{128}$',
      description:
        "with private-key: the device's own public key, X and Y in hex; by default, keyferry accepts the key that the connector reports",
    }),
    timeout: optional({ kind: 'duration', description: 'the longest time for a reply' }),
  },
};

/** The password of every YubiHSM that has not been set up yet. */
const FACTORY_PASSWORD = 'password';

function keyIdOf({ name, values }: DeviceSettings): number {
  const text = readText(values, 'authentication-key') ?? DEFAULT_KEY;
  const id = objectIdOf(text);
  if (id !== undefined) return id;
  throw new KeyferryError('devices-invalid', `Device ${name}: ${text} is not a valid id of an authentication key.`, {
    device: name,
  });
}

export interface Credentials {
  readonly login: Login;
  /** If the device refuses the login, this secret is remembered as refused. */
  readonly secret: Secret;
}

/** The caller must wipe `login` after use. Rejects with `devices-invalid` or `secret-unavailable`. */
export async function readCredentials(settings: DeviceSettings, context: OpenContext): Promise<Credentials> {
  const { name, values, driver } = settings;
  const keyId = keyIdOf(settings);
  if (values['private-key'] !== undefined) {
    if (values.password !== undefined) throw invalid(name, 'it has both a password and a private-key');
    const secret = await context.secret('private-key');
    return { login: privateKeyLogin(name, keyId, secret, readText(values, 'device-key')), secret };
  }
  if (values.password === undefined && driver !== 'simulated')
    throw invalid(name, 'it needs a password or a private-key');
  const secret = values.password === undefined ? new Secret(FACTORY_PASSWORD) : await context.secret('password');
  return { login: await passwordLogin(keyId, secret), secret };
}

const invalid = (name: string, what: string): KeyferryError =>
  new KeyferryError('devices-invalid', `Device ${name}: ${what}.`, { device: name });

/** Error messages never contain the secret. */
function privateKeyLogin(
  name: string,
  keyId: number,
  secret: Secret,
  devicePoint: string | undefined,
): AsymmetricLogin {
  const text = secret.reveal().trim();
  if (!/^[0-9a-f]{64}$/i.test(text)) throw invalid(name, 'its private-key must be 64 hex digits');
  return {
    kind: 'asymmetric',
    keyId,
    privateKey: new Uint8Array(Buffer.from(text, 'hex')),
    devicePoint: devicePoint === undefined ? null : new Uint8Array(Buffer.from(devicePoint, 'hex')),
  };
}
