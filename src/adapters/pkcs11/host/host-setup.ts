/** The settings and the file descriptors with which the engine starts a device host. */

import type { OpenPkcs11Options } from '../open-device.ts';

/**
 * Everything that a host needs to open its device, except the PIN. The host asks for the PIN after it has found the
 * token.
 */
export interface HostSetup
  extends Omit<OpenPkcs11Options, 'driver' | 'module' | 'pin' | 'trust' | 'login' | 'onClose'> {
  readonly modulePath: string;
  readonly libraryParameters?: string;
  readonly hasOwnLibraries?: boolean | undefined;
  readonly home: string;
  readonly retryPin: boolean;
  /** True if somebody is asked for the PIN. */
  readonly isPinAsked?: boolean | undefined;
  /** If true, the host writes a trace to TRACE_DESCRIPTOR. */
  readonly isTraced?: boolean;
}

/** These follow the standard streams and the channel to the engine. */
export const DATA_DESCRIPTOR = 4;
export const TRACE_DESCRIPTOR = 5;
