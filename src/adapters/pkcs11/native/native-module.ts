/**
 * Loads a vendor's PKCS#11 module into this process and initialises it. Only this file loads the optional package
 * koffi, so everything else works on platforms for which koffi has no binary. It should run in the process of a device
 * host, because a module may crash or hang.
 */
import type * as Koffi from 'koffi';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { loadKoffi } from '../../../primitives/storage/koffi-settings.ts';
import { CKR, ckrName } from '../module/constants.ts';
import { type Cryptoki, CryptokiError } from '../module/cryptoki.ts';
import { ModuleFunctions, RunningCalls } from './module-functions.ts';
import { NativeCryptoki } from './native-cryptoki.ts';

export interface NativeModuleOptions {
  /** Absolute path of the shared library. */
  readonly path: string;
  /** Name of the device, for errors. */
  readonly device?: string;
  /** The string that some modules require at C_Initialize. */
  readonly libraryParameters?: string;
  /** False: the libraries of Node.js and of LD_PRELOAD come before those of the module. Default: true. */
  readonly hasOwnLibraries?: boolean | undefined;
  /** Lets the caller end the calls of the module. */
  readonly calls?: RunningCalls;
  /** Imports koffi. Tests replace it. */
  readonly importDriver?: () => Promise<typeof Koffi>;
}

/**
 * Rejects with `driver-missing` if koffi cannot be loaded, or with `module-not-loaded` if the library cannot be loaded
 * or initialised.
 */
export async function loadNativeModule(options: NativeModuleOptions): Promise<Cryptoki> {
  const koffi = await importKoffi(options);
  const { path, calls = new RunningCalls(), device, hasOwnLibraries } = options;
  let functions: ModuleFunctions;
  try {
    functions = new ModuleFunctions(koffi, path, calls, device, hasOwnLibraries);
  } catch (error) {
    throw notLoaded(options, `loading it failed: ${messageOf(error)}`, error);
  }
  const cryptoki = new NativeCryptoki(functions, options.libraryParameters);
  try {
    await cryptoki.C_Initialize();
  } catch (error) {
    if (error instanceof CryptokiError) throw notInitialised(options, error);
    throw error;
  }
  return cryptoki;
}

async function importKoffi(options: NativeModuleOptions): Promise<typeof Koffi> {
  try {
    return await (options.importDriver?.() ?? loadKoffi());
  } catch (error) {
    throw new KeyferryError(
      'driver-missing',
      `${prefixOf(options)}The pkcs11 driver needs the package koffi, which could not be loaded: ${messageOf(error)}`,
      { ...deviceOf(options), cause: error },
    );
  }
}

function notInitialised(options: NativeModuleOptions, error: CryptokiError): KeyferryError {
  const parameters = options.libraryParameters === undefined ? 'without' : 'with';
  const failure = `C_Initialize ${parameters} library parameters returned ${ckrName(error.value)}`;
  return notLoaded(options, failure, error, { name: ckrName(error.value), value: error.value }, hintFor(error.value));
}

/** These return values say little, so the hint names the usual causes. */
function hintFor(value: number): string {
  if (value === CKR.ARGUMENTS_BAD)
    return 'Check library-parameters: the module may need such a text, or refuse this one.';
  return "Check that the module's daemon or client runs, that its configuration file is found (and the environment variable that names it), and that your user is in its group.";
}

function notLoaded(
  options: NativeModuleOptions,
  what: string,
  cause: unknown,
  native?: { readonly name: string; readonly value: number },
  hint = 'Check the path, that it is a PKCS#11 module for this platform, and that the libraries it needs are there (ldd).',
): KeyferryError {
  const details = {
    operation: 'C_Initialize',
    hint,
    cause,
    native,
    ...deviceOf(options),
  };
  const message = `${prefixOf(options)}The PKCS#11 module ${options.path} cannot be used: ${what}`;
  return new KeyferryError('module-not-loaded', message, details);
}

const prefixOf = ({ device }: NativeModuleOptions): string => (device === undefined ? '' : `Device ${device}: `);
const deviceOf = ({ device }: NativeModuleOptions) => ({ device });

const messageOf = (error: unknown): string =>
  error instanceof Error ? (error.message.split('\n')[0] ?? '') : String(error);
