/** The shapes of arguments that only a YubiHSM has: object ids, domains and capabilities. */
import { optional } from '../../../primitives/schema/shape.ts';
import { CAPABILITY_NAMES, type CapabilityName, capabilityMask } from '../wire/capabilities.ts';
import { domainsMask } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';

const OBJECT_ID = {
  kind: 'string',
  // Objects with the ids 0000 and ffff do not exist.
  pattern: '^(0x)?(?!0+$|[fF]{4}$)[0-9a-fA-F]{2,4}$',
} as const;
export const objectId = optional({
  ...OBJECT_ID,
  description: 'Object id, up to four hex digits. By default, keyferry chooses a free one',
});

const DOMAINS = { kind: 'string', pattern: '^(all|(0?[1-9]|1[0-6])(,(0?[1-9]|1[0-6]))*)$' } as const;
export const domains = optional({
  ...DOMAINS,
  description: 'Domains of the new object, for example "1,3", or all. Default: the domains of the authentication key',
});

/** For copies, successors and imports. An input that nobody has set is empty. */
export const keyDomains = optional({
  kind: 'string',
  pattern: `^$|${DOMAINS.pattern}`,
  description:
    'Domains of a new key that inherits none which the login has, for example "1,3", or all. Default: the only one of the login',
});

const CAPABILITIES = { kind: 'list', of: { kind: 'enum', values: CAPABILITY_NAMES } } as const;
export const capabilities = optional({
  ...CAPABILITIES,
  description: 'Capabilities of the new object. By default, they follow from its attributes',
});

/** For actions that look for objects. */
export const WANTED = {
  id: optional({ ...OBJECT_ID, description: 'Object id, up to four hex digits' }),
  domains: optional({ ...DOMAINS, description: 'Domains that the object has, for example "1,3", or all' }),
  capabilities: optional({ ...CAPABILITIES, description: 'Capabilities that the object has' }),
} as const;

/** `all` stands for everything that the session may delegate. */
export const delegated = optional({
  kind: 'list',
  of: { kind: 'enum', values: [...CAPABILITY_NAMES, 'all'] },
  description:
    'Capabilities that keys under this wrap key may have. [all]: all that the authentication key may delegate. Default: those of the key in ' +
    'like, else all uses of keys and the capabilities of the planned keys',
});

export const domainsOf = (hsm: YubiHsm, { domains: text = '' }: { readonly domains?: string }): number =>
  domainsMask(text) ?? hsm.authority.domains;

export const maskOf = (names: readonly CapabilityName[] | undefined): bigint | undefined =>
  names === undefined ? undefined : capabilityMask(names);
