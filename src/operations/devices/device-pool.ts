/**
 * Keeps the devices of a command open from its first part to its last, so that each gets one login. A part is a survey,
 * a plan, a run or a check. Parts that only read share one reading. A run ends it, and the next part reads again.
 *
 * A device that cannot drop its caches is closed after each part, because a later check could otherwise see a key that
 * no longer exists.
 */

import type { BoundDevice, DeviceSettings, KeyDevice, OpenContext } from '../../device/adapter.ts';
import { methodsOf } from '../../device/kit/device-methods.ts';
import { isConstantSerial, withoutTag } from '../../device/serial-numbers.ts';
import { Interruption } from '../../primitives/errors/interruption.ts';
import type { Secret } from '../../primitives/keys/secret.ts';

/** No shipped playbook uses more. A device opens a session only when a call needs it, and may allow fewer. */
export const DEFAULT_SESSIONS = 64;

/** The needs of one part of a command. */
export type Needs = Pick<OpenContext, 'sessions' | 'wrapMechanisms' | 'needsJobs' | 'serialTag'>;

type Opened = Pick<BoundDevice, 'device' | 'description'>;

interface Entry {
  readonly device: KeyDevice;
  readonly serialTag: string | undefined;
  /** True if the next part must read the device again. */
  isOutdated: boolean;
}

export class DevicePool {
  readonly #sessions: number;
  /** By `placeOf`. */
  readonly #entries = new Map<string, Entry>();
  readonly #typedSecrets = new Map<string, Secret>();
  /** The devices that the current part uses, also those that only its gate reads. */
  readonly #inUse = new Set<KeyDevice>();
  #isRunning = false;
  #isClosed = false;

  constructor(sessions: number) {
    this.#sessions = sessions;
  }

  /** Asks only once, also for a device that is opened several times. */
  async typedSecret(question: string, ask: () => Promise<Secret>): Promise<Secret> {
    const secret = this.#typedSecrets.get(question) ?? (await ask());
    this.#typedSecrets.set(question, secret);
    return secret;
  }

  /** Returns the device for one part of the command. Its `close` gives it back. */
  async lend(settings: DeviceSettings, needs: Needs, open: (needs: Needs) => Promise<KeyDevice>): Promise<Opened> {
    const place = placeOf(settings);
    if (this.#entries.get(place)?.serialTag !== needs.serialTag) await this.#remove(place);
    if (this.#isClosed) throw new Interruption();
    const known = this.#entries.get(place);
    // Later parts may need every mechanism, and more sessions.
    const device = known?.device ?? (await open({ ...needs, sessions: this.#sessions, wrapMechanisms: undefined }));
    const entry = known ?? { device, serialTag: needs.serialTag, isOutdated: false };
    const isKept = device.dropCaches !== undefined;
    if (isKept) this.#entries.set(place, entry);
    try {
      if (this.#isClosed) throw new Interruption();
      if (entry.isOutdated || this.#isRunning) await device.dropCaches?.();
      if (needs.needsJobs === true) await device.loadJobs?.();
      // An earlier part may have used up room on the device.
      const { capabilities, ...rest } = await device.describe();
      // Two readings of one token from different times could look like two tokens.
      entry.isOutdated = isConstantSerial(withoutTag(rest.serial));
      const sessions = Math.min(capabilities.sessions, needs.sessions);
      const description = { ...rest, capabilities: { ...capabilities, sessions } };
      return { device: isKept ? this.#lent(place, device) : device, description };
    } catch (error) {
      await (isKept ? this.#remove(place) : device.close());
      throw error;
    }
  }

  #lent(place: string, device: KeyDevice): KeyDevice {
    let callsUnderWay = 0;
    this.#inUse.add(device);
    return {
      ...methodsOf(device),
      perform: async (call) => {
        callsUnderWay += 1;
        try {
          return await device.perform(call);
        } finally {
          callsUnderWay -= 1;
        }
      },
      close: async () => {
        this.#inUse.delete(device);
        // A call that hangs must not change the device after its run has released the claims.
        if (callsUnderWay > 0) await this.#remove(place);
      },
    };
  }

  /** Lets the devices in use answer from their one reading, unless a run has begun. */
  async shareReadings(): Promise<void> {
    await Promise.all([...this.#inUse].map((device) => device.shareReading?.(!this.#isRunning)));
  }

  /** Makes the devices in use read everything again. */
  async dropCaches(): Promise<void> {
    await Promise.all([...this.#inUse].map((device) => device.dropCaches?.()));
  }

  /** From now on, every answer comes from the device, because the gate relies on it. */
  async beginRun(): Promise<void> {
    this.#isRunning = true;
    await this.shareReadings();
  }

  /** Two names can stand for one device, so all readings are outdated. */
  endRun(): void {
    this.#isRunning = false;
    for (const entry of this.#entries.values()) entry.isOutdated = true;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled([...this.#entries.keys()].map((place) => this.#remove(place)));
  }

  async #remove(place: string): Promise<void> {
    const entry = this.#entries.get(place);
    this.#entries.delete(place);
    if (entry === undefined) return;
    this.#inUse.delete(entry.device);
    await entry.device.close();
  }
}

/** Two devices files can have different devices with one name, and a file can change between two parts. */
const placeOf = (settings: DeviceSettings): string => JSON.stringify(settings);
