/** Selects the token that the devices file names, among all tokens of a PKCS#11 module. */
import { inParallel } from '../../../device/in-parallel.ts';
import { isNShield } from '../../../device/nshield.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { asKeyferryError } from '../module/ckr-errors.ts';
import { CKF, CKR } from '../module/constants.ts';
import { type Cryptoki, CryptokiError, type TokenInfo } from '../module/cryptoki.ts';
import type { Pkcs11Profile } from '../profile.ts';
import { duringOtherLogins } from './login.ts';

/** Selects a token. Slot numbers change when devices are added or removed, so a label or a serial number is better. */
export interface TokenSelector {
  readonly token?: string;
  readonly slot?: number;
  /** In decimal, or in hex after `0x`. A slot number has 64 bits, which a JavaScript number cannot hold. */
  readonly slotText?: string;
  readonly serial?: string;
  readonly manufacturer?: string;
  readonly model?: string;
}

const NO_TOKENS =
  "Check with the vendor's tool that the device is connected and initialised, and that keyferry runs with the environment variables and the " +
  'group that the module needs.';

/**
 * Reads `atOnce` tokens at the same time. Rejects with `token-not-found`, whose message lists all tokens, or with
 * `token-ambiguous`.
 */
export async function selectToken(
  name: string,
  module: Cryptoki,
  selector: TokenSelector,
  { mayShareSerials }: Pick<Pkcs11Profile, 'mayShareSerials'> = {},
  atOnce = 1,
): Promise<TokenInfo> {
  const tokens = await usableTokens(name, module, atOnce);
  const slot = selector.slotText ?? selector.slot;
  const named = tokens.filter(
    (token) =>
      (selector.token === undefined || token.label === selector.token) &&
      (selector.serial === undefined || token.serial === selector.serial) &&
      (selector.manufacturer === undefined || token.manufacturer === selector.manufacturer) &&
      (selector.model === undefined || token.model === selector.model) &&
      (slot === undefined || token.slot === BigInt(slot)),
  );
  // The accelerator must not stand in for a card set that is missing, so only its own name selects it.
  const isChosen = (selector.token ?? selector.serial ?? slot) !== undefined && !named.some(isOrdinary);
  const matches = isChosen ? named : named.filter(isOrdinary);
  const [only] = matches;
  if (only === undefined) {
    const isEmpty = tokens.length === 0;
    const available = isEmpty
      ? 'The module has no initialised token.'
      : `The module has ${tokens.map(inWords).join(', ')}.`;
    throw new KeyferryError('token-not-found', `${name}: no token is ${describeSelector(selector)}. ${available}`, {
      device: name,
      ...(isEmpty ? { hint: NO_TOKENS } : {}),
    });
  }
  if (matches.length > 1) {
    const message = `${name}: ${matches.length} tokens are ${describeSelector(selector)}: ${matches.map(inWords).join(', ')}.`;
    throw new KeyferryError('token-ambiguous', message, { device: name });
  }
  const isShared = tokens.some(({ serial, slot }) => serial === only.serial && slot < only.slot);
  // The first token keeps its identity when a second one is added to the module.
  return mayShareSerials === true && isShared
    ? { ...only, serial: `${only.serial}@${only.slot}`, shownSerial: only.serial }
    : only;
}

const isInitialised = ({ flags }: TokenInfo): boolean => (flags & CKF.TOKEN_INITIALIZED) !== 0;

/**
 * False for the accelerator of an nShield. With firmware 13.8, only its label shows that, because it calls itself
 * initialised (https://github.com/openssl-projects/pkcs11-provider/issues/768).
 */
const isOrdinary = (token: TokenInfo): boolean =>
  isInitialised(token) && !(isNShield(token) && /^(loadshared )?accelerator$/i.test(token.label));

/** Returns the tokens to offer. The accelerator of an nShield is among them only if there is no other token. */
export async function listTokens(name: string, module: Cryptoki): Promise<TokenInfo[]> {
  const tokens = await usableTokens(name, module, 1);
  return tokens.some(isOrdinary) ? tokens.filter(isOrdinary) : tokens;
}

async function usableTokens(name: string, module: Cryptoki, atOnce: number): Promise<TokenInfo[]> {
  try {
    const read = (slot: bigint): Promise<TokenInfo | null> => duringOtherLogins(() => readToken(module, slot));
    const tokens = await inParallel(await module.C_GetSlotList(true), atOnce, read);
    // SoftHSM always shows one additional token that is not initialised. The accelerator of an nShield holds keys
    // without that flag (https://github.com/OpenSC/libp11/issues/489).
    return tokens.flatMap((info) => (info !== null && (isInitialised(info) || isNShield(info)) ? info : []));
  } catch (error) {
    throw asKeyferryError(error, { device: name, operation: 'list the tokens', effect: 'reading' });
  }
}

/** Returns null if the token was removed in the meantime, or if the module does not recognise it. */
async function readToken(module: Cryptoki, slot: bigint): Promise<TokenInfo | null> {
  try {
    return await module.C_GetTokenInfo(slot);
  } catch (error) {
    const isAbsent =
      error instanceof CryptokiError &&
      (error.value === CKR.TOKEN_NOT_PRESENT || error.value === CKR.TOKEN_NOT_RECOGNIZED);
    if (isAbsent) return null;
    throw error;
  }
}

const inWords = (token: TokenInfo): string => `"${token.label}" (slot ${token.slot}, serial ${token.serial})`;

function describeSelector(selector: TokenSelector): string {
  const slot = selector.slotText ?? selector.slot;
  const parts = [
    ...(selector.token === undefined ? [] : [`labelled "${selector.token}"`]),
    ...(selector.serial === undefined ? [] : [`of serial ${selector.serial}`]),
    ...(selector.manufacturer === undefined ? [] : [`made by "${selector.manufacturer}"`]),
    ...(selector.model === undefined ? [] : [`of model "${selector.model}"`]),
    ...(slot === undefined ? [] : [`in slot ${slot}`]),
  ];
  return parts.length === 0 ? 'available, and the devices file has no label, serial or slot' : parts.join(' and ');
}
