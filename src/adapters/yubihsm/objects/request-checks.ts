/**
 * The reasons why the device would refuse a call, and the differences between a new object and what was asked. The
 * device itself decides. These checks only tell people the reason before the call (Yubico's documentation:
 * "Capability", "Domain", "Delegated capabilities").
 */
import type { Violation } from '../../../device/adapter.ts';
import { algorithmName } from '../wire/algorithms.ts';
import { LABEL_BYTES } from '../wire/bytes.ts';
import {
  type CapabilityName,
  capabilitiesBeyond,
  capabilityMask,
  capabilityNames,
  hasCapability,
} from '../wire/capabilities.ts';
import { COMMAND, type CommandName } from '../wire/frame.ts';
import { idText } from '../wire/object-names.ts';
import { domainsText, type ObjectHeader, type ObjectInfo, objectTypeName } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { labelHexOf, objectInWords } from './key-model.ts';

/** Describes a new object. The command sends these values, and the new object is then compared with them. */
export interface ObjectRequest {
  readonly type: number;
  readonly algorithm: number;
  /** In hex. */
  readonly label: string;
  readonly domains: number;
  readonly capabilities: bigint;
  /** For wrap keys: the capabilities that their payloads may have. undefined: the object is not a wrap key. */
  readonly delegated?: bigint;
}

export const headerOf = (request: ObjectRequest, id: number): ObjectHeader => ({
  id,
  label: new Uint8Array(Buffer.from(request.label, 'hex')),
  domains: request.domains,
  capabilities: request.capabilities,
  algorithm: request.algorithm,
});

/** Returns null if the device can store the label. */
export function labelProblem(label: string): string | null {
  const bytes = label.length / 2;
  if (bytes > LABEL_BYTES) return `its label has ${bytes} bytes, and a YubiHSM keeps ${LABEL_BYTES} at most`;
  return label.endsWith('00') ? 'its label ends with a zero byte, which a YubiHSM does not keep' : null;
}

/**
 * Compares a new object with the request. A wrap key with more rights than requested is `wrapping-key-widened`, because
 * more keys could leave or enter the device under it.
 */
export function differences(device: string, request: ObjectRequest, info: ObjectInfo): readonly Violation[] {
  const what = `the ${objectInWords(info)} on ${device}`;
  const violations: Violation[] = [];
  const differs = (name: string, actual: string, expected: string, isWider = false): void => {
    const code = isWider && request.delegated !== undefined ? 'wrapping-key-widened' : 'attribute-mismatch';
    violations.push({ code, message: `${what} has ${name} ${actual}, not ${expected}.` });
  };
  const masks = (name: string, actual: bigint, expected: bigint): void => {
    if (actual === expected) return;
    const words = (mask: bigint): string => capabilityNames(mask).join(',') || 'none';
    differs(name, words(actual), words(expected), capabilitiesBeyond(actual, expected) !== 0n);
  };
  masks('capabilities', info.capabilities, request.capabilities);
  if (request.delegated !== undefined) masks('delegated capabilities', info.delegatedCapabilities, request.delegated);
  if (info.domains !== request.domains) differs('domains', domainsText(info.domains), domainsText(request.domains));
  if (info.algorithm !== request.algorithm)
    differs('algorithm', algorithmName(info.algorithm), algorithmName(request.algorithm));
  if (labelHexOf(info) !== request.label) differs('label (hex)', labelHexOf(info), request.label);
  return violations;
}

const session = (hsm: YubiHsm): string => `the authentication key ${idText(hsm.authority.keyId)} of ${hsm.name}`;

/**
 * Capabilities that older firmware does not have. They do not count as missing, because another check reports the old
 * firmware.
 */
const SINCE: readonly { readonly minor: number; readonly mask: bigint }[] = [
  {
    minor: 3,
    mask: capabilityMask([
      'put-symmetric-key',
      'generate-symmetric-key',
      'delete-symmetric-key',
      'decrypt-ecb',
      'encrypt-ecb',
      'decrypt-cbc',
      'encrypt-cbc',
    ]),
  },
  { minor: 4, mask: capabilityMask(['put-public-wrap-key', 'delete-public-wrap-key']) },
];

const unknownTo = (hsm: YubiHsm): bigint =>
  SINCE.reduce((all, { minor, mask }) => (hsm.isFirmwareAtLeast(2, minor) ? all : all | mask), 0n);

/**
 * Sources: the table of capabilities in lib/yubihsm.h of Yubico/yubihsm-shell, from 2.6.0 to 2.7.2, and src/main.rs of
 * Yubico/yubihsm-setup, which deletes the factory's authentication key, and delegates these capabilities to no other.
 */
const WAYS_TO_RSA_WRAP =
  ' (yubihsm-shell before 2.7.3 sets wrong bits for public wrap keys, so create the key with a newer one; if no login' +
  ' may grant that, as after yubihsm-setup, restore a backup on another YubiHSM, and move the keys from there)';

/** Returns null if the session has all these capabilities. */
export function sessionLacks(hsm: YubiHsm, ...names: readonly CapabilityName[]): string | null {
  const has = hsm.authority.capabilities | unknownTo(hsm);
  const lacking = names.filter((name) => !hasCapability(has, name));
  if (lacking.length === 0) return null;
  const cause = lacking.some((name) => name.endsWith('-public-wrap-key')) ? WAYS_TO_RSA_WRAP : '';
  return `${session(hsm)} lacks ${lacking.join(', ')}${cause}`;
}

/** Returns null if the firmware is new enough. `instead` describes a route that would work. */
export function firmwareLacks(
  hsm: YubiHsm,
  [major, minor]: readonly [number, number],
  what: string,
  instead = '',
): string | null {
  if (hsm.isFirmwareAtLeast(major, minor)) return null;
  return `firmware ${hsm.firmware} of ${hsm.name} has no ${what} (${major}.${minor} has)${instead === '' ? '' : `: ${instead}`}`;
}

const names = (mask: bigint): string => capabilityNames(mask).join(', ');

/** Returns everything about a new object that the session's rights or the firmware do not allow. */
export function requestProblems(hsm: YubiHsm, request: ObjectRequest): readonly string[] {
  const { authority } = hsm;
  const problems: string[] = [];
  const label = labelProblem(request.label);
  if (label !== null) problems.push(label);
  if (!hsm.hasAlgorithm(request.algorithm)) {
    problems.push(
      `firmware ${hsm.firmware} of ${hsm.name} does not have the algorithm ${algorithmName(request.algorithm)}`,
    );
  }
  if (request.domains === 0) problems.push('an object needs a domain, or nobody can use it');
  const domains = request.domains & ~authority.domains;
  if (domains !== 0) problems.push(`${session(hsm)} is not in domain ${domainsText(domains)}`);
  const may = authority.delegated | unknownTo(hsm);
  const rights = capabilitiesBeyond(request.capabilities, may);
  if (rights !== 0n)
    problems.push(`${session(hsm)} may not give ${names(rights)} (its delegated capabilities lack it)`);
  const delegatedRights = capabilitiesBeyond(request.delegated ?? 0n, may);
  if (delegatedRights !== 0n) problems.push(`${session(hsm)} may not delegate ${names(delegatedRights)}`);
  return problems;
}

/** Returns null if the id is free. */
export async function idConflict(hsm: YubiHsm, type: number, id: number | undefined): Promise<string | null> {
  const existing = id === undefined ? null : await hsm.info({ id, type });
  return existing === null ? null : `${objectTypeName(type)} ${idText(existing.id)} is on ${hsm.name} already`;
}

/** Commands that create, move or delete something. */
export const EVIDENCE_COMMANDS = [
  'generate-asymmetric-key',
  'generate-hmac-key',
  'generate-symmetric-key',
  'generate-wrap-key',
  'put-opaque',
  'put-public-wrap-key',
  'put-symmetric-key',
  'put-wrap-key',
  'export-wrapped',
  'import-wrapped',
  'export-rsa-wrapped',
  'import-rsa-wrapped',
  'get-rsa-wrapped-key',
  'put-rsa-wrapped-key',
  'delete-object',
] as const satisfies readonly CommandName[];

/** A step may need this many log entries for its session and for reads, besides those of its own commands. */
const LOG_MARGIN = 4;

/**
 * With force-audit, a full log stops every command that is recorded. Returns null if there is enough room, if no
 * command can be stopped, or if the session may not read the option.
 */
export async function logProblem(hsm: YubiHsm, calls: number): Promise<string | null> {
  const { logUsed, logTotal } = await hsm.deviceInfo();
  const free = logTotal - logUsed;
  if (free >= calls + LOG_MARGIN || (await hsm.forceAudit()) !== true) return null;
  const audited = await hsm.auditSwitches();
  if (audited !== null && !EVIDENCE_COMMANDS.some((name) => audited.get(COMMAND[name]))) return null;
  return (
    `the audit log of ${hsm.name} has room for ${free} more of ${logTotal} entries, and force-audit is on: ` +
    'save its entries (read-log) and free its space (acknowledge-log) before this step'
  );
}
