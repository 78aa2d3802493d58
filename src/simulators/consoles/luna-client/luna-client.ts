/**
 * The base of the simulated Luna client: slots, logins, flags and the simulated device. In a real shell, each command
 * is a program of its own. Each command therefore logs in again and asks for the password.
 */

import { asKeyferryError } from '../../../adapters/pkcs11/module/ckr-errors.ts';
import { CKU } from '../../../adapters/pkcs11/module/constants.ts';
import { CryptokiError, type Handle, type TokenInfo } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { LUNA_HA_MODEL, lunaClassicSimulator } from '../../luna-classic/driver.ts';
import type { DirectCryptoki } from '../../pkcs11/direct-cryptoki.ts';
import { openSimulatedModule } from '../../pkcs11/driver.ts';
import { type FlagCommand, type Flags, type FlagTable, flagUsage, parseFlags } from '../command-flags.ts';
import { type ConsoleCommand, Misuse, numberOf } from '../command-line.ts';
import type { ConsoleDevice, ConsoleGround, Terminal } from '../console.ts';

export type LunaCommand = ConsoleCommand<LunaClient>;

export const isGroup = (token: TokenInfo): boolean => token.model === LUNA_HA_MODEL;

export class LunaClient {
  readonly module: DirectCryptoki;
  readonly terminal: Terminal;

  constructor(parts: { readonly module: DirectCryptoki; readonly terminal: Terminal }) {
    this.module = parts.module;
    this.terminal = parts.terminal;
  }

  /** All slots. If there is an HA group, it is in the last slot. */
  slots(): TokenInfo[] {
    return this.module.C_GetSlotList(true).map((slot) => this.module.C_GetTokenInfo(slot));
  }

  /**
   * Asks for the slot if there are several and the command names none, then for the password. Runs `act` while logged
   * in. Read files only inside `act`. In a script, the line after the command is the password. If an error ended the
   * command before the question, the password would be read as the next command.
   */
  async loggedIn(slotNumber: number | undefined, act: (session: Handle) => Promise<void> | void): Promise<void> {
    const { slot } = await this.#slot(slotNumber);
    const password = await this.terminal.askSecret(`Please enter password for token in slot ${slot} :`);
    if (password === null || password === '') throw new Misuse('No password was given; nothing was done.');
    const session = this.module.C_OpenSession(slot);
    try {
      this.module.C_Login(session, CKU.USER, password);
      await act(session);
    } finally {
      // Closing the last session of a process also logs out.
      this.module.C_CloseSession(session);
    }
  }

  async #slot(requestedSlot: number | undefined): Promise<TokenInfo> {
    const slots = this.slots();
    const [first] = slots;
    if (requestedSlot === undefined && slots.length === 1 && first !== undefined) return first;
    let slotNumber = requestedSlot;
    if (slotNumber === undefined) {
      const answer = await this.terminal.ask("Slot number (keyferry's question; vtl listSlots shows them): ");
      if (answer === null) throw new Misuse('No slot was given; nothing was done.');
      slotNumber = numberOf(answer.trim(), 'The slot');
    }
    const token = slots.find(({ slot }) => slot === BigInt(slotNumber));
    if (token !== undefined) return token;
    throw new Misuse(`There is no slot ${slotNumber}. Choose one of ${slots.map(({ slot }) => slot).join(', ')}.`);
  }
}

/** Describes a refusal of the module in words. Null if the error is a bug. */
export function refusalWords(error: unknown, command: string): string | null {
  if (!(error instanceof CryptokiError)) return null;
  const translated = asKeyferryError(error, { device: 'the partition', operation: 'do it', effect: 'changing' });
  const words = translated instanceof KeyferryError ? translated.message : error.message;
  return `${command} was refused. In keyferry's words (the vendor's are not known): ${words}`;
}

export const isPassword = (word: string): boolean => /^-password(=|$)/.test(word);

/**
 * Like `parseFlags`, for both forms of flags: the migration guide writes `-name=value`, users of newer clients write
 * `-name value`. Passwords are not accepted.
 */
export function parseLunaFlags<Table extends FlagTable>(table: Table, words: readonly string[]): Flags<Table> | null {
  if (words.some(isPassword)) {
    throw new Misuse('Do not write the password on the command line: this console asks for it. Nothing was done.');
  }
  const parts = words.flatMap((word) => {
    const [, name, value] = /^(-[^=]+)=(.*)$/s.exec(word) ?? [];
    if (name === undefined || value === undefined) return [word];
    if (value === '') throw new Misuse(`${name} needs a value.`);
    return [name, value];
  });
  return parseFlags(table, parts);
}

export function lunaCommand<Table extends FlagTable>(parts: FlagCommand<LunaClient, Table>): LunaCommand {
  const { name, summary, flags } = parts;
  const usage = flagUsage(flags, '=');
  return {
    name,
    summary,
    usage,
    async run(client, words) {
      const parsed = parseLunaFlags(flags, words);
      if (parsed === null) client.terminal.line(`${name} ${usage}`.trimEnd());
      else await parts.run(client, parsed);
    },
  };
}

/** The console of the Classic client needs a simulated partition or a simulated HA group. */
export const CLASSIC_GROUND: ConsoleGround = {
  one: 'a simulated Classic partition',
  several: 'simulated Classic partitions',
  hint: 'Name a device of adapter luna-classic and driver simulated.',
  fits: ({ adapter, driver }) => adapter === 'luna-classic' && driver === 'simulated',
};

/** The PKCS#11 module of a simulated partition or HA group. */
export interface OpenedClassic {
  /** C_Initialize has been called. */
  readonly module: DirectCryptoki;
  /** Describes the device, such as `a Classic partition`. */
  readonly over: string;
  /** May be called twice. */
  close(): Promise<void>;
}

/**
 * Opens a device from the devices file. Null: opens a temporary partition in memory. Rejects with KeyferryError, for
 * example `simulator-state`.
 */
export async function openClassicOf(device: ConsoleDevice | null): Promise<OpenedClassic> {
  const settings = device?.settings ?? { name: 'classic', values: {} };
  const sourced = await openSimulatedModule(settings, device?.pin, lunaClassicSimulator(settings.values));
  const { module } = sourced;
  let closing: Promise<void> | null = null;
  const close = (): Promise<void> => {
    closing ??= sourced.close();
    return closing;
  };
  try {
    module.C_Initialize();
    const slots = module.C_GetSlotList(true).length;
    return {
      module,
      over: slots === 1 ? 'a Classic partition' : `an HA group of ${slots - 1} Classic partitions`,
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}
