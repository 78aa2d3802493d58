/** Defines what the engine tells a device host before the host opens its device. */
import type { OpenContext } from '../../../device/adapter.ts';
import type { TokenSelector } from '../login/select-token.ts';
import type { CapabilityOverrides, Pkcs11Profile } from '../profile.ts';

/**
 * Everything that a host needs to open its device, except the PIN. The host asks for the PIN after it has found the
 * token.
 */
export interface HostSetup {
  readonly name: string;
  readonly adapter: string;
  readonly profile: Pkcs11Profile;
  readonly modulePath: string;
  readonly libraryParameters?: string;
  readonly selector: TokenSelector;
  readonly sessions: number;
  readonly home: string;
  readonly retryPin: boolean;
  readonly capabilities?: CapabilityOverrides;
  readonly wrapMechanisms?: OpenContext['wrapMechanisms'];
  readonly needsJobs?: OpenContext['needsJobs'];
  /** If true, the host writes a trace to TRACE_DESCRIPTOR. */
  readonly isTraced?: boolean;
}

/** These follow the standard streams and the channel to the engine. */
export const DATA_DESCRIPTOR = 4;
export const TRACE_DESCRIPTOR = 5;
