/** Lets the operator pick two tokens. A module is loaded only after the operator has picked it, and nobody logs in. */
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { serialText } from '../../device/serial-numbers.ts';
import { tokensOfModule } from '../../operations/project/registry.ts';
import type { DeviceEntry, RealDevices } from '../../operations/project/starter.ts';
import { expandPath } from '../../playbook/source-tree.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type InstalledModule, installedModules, moduleAt } from '../../primitives/storage/pkcs11-modules.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Io } from '../terminal/io.ts';
import { answerTo, choose } from '../terminal/prompt.ts';

type Token = Awaited<ReturnType<typeof tokensOfModule>>[number];

interface PickedToken {
  readonly module: InstalledModule;
  readonly libraryParameters: string | undefined;
  /** All tokens of the module. */
  readonly tokens: readonly Token[];
  readonly token: Token;
}

export async function pickTokens(io: Io): Promise<RealDevices> {
  const source = await pickToken(io, 'has the keys');
  const target = await pickToken(io, 'gets the keys', source);
  return { source: entryOf(source), target: entryOf(target) };
}

/** Asks again after a module that cannot be used, because many installed modules have no device. */
async function pickToken(io: Io, role: string, source?: PickedToken): Promise<PickedToken> {
  for (;;) {
    const module = await pickModule(io, role, source?.module);
    try {
      const libraryParameters = basename(module.path) === 'libsoftokn3.so' ? await nssParameters(io, role) : undefined;
      const tokens = await trustedTokens(module, libraryParameters);
      // Two modules can show the same token, for example a vendor's module and p11-kit's proxy.
      const isSource = ({ serial, label, slot }: Token): boolean =>
        serial === source?.token.serial &&
        label === source.token.label &&
        libraryParameters === source.libraryParameters &&
        (module.path !== source.module.path || slot === source.token.slot);
      const [first, ...others] = tokens
        .filter((token) => !isSource(token))
        .map((token) => ({
          token,
          title: escapeControls(`${token.label} (${token.model}, serial ${serialText(token.serial)})`),
        }))
        .sort((a, b) => a.title.localeCompare(b.title, 'en'));
      if (first !== undefined) {
        const { token } = await choose(io, `Which token ${role}?`, [first, ...others]);
        return { module, libraryParameters, tokens, token };
      }
      await io.stderr.write(`This module shows no ${tokens.length === 0 ? 'initialised' : 'other'} token.\n`);
    } catch (error) {
      if (!(error instanceof KeyferryError) || error.code === 'usage') throw error;
      await io.stderr.write(`${escapeControls(error.message)}\n  ${escapeControls(error.hint)}\n`);
    }
  }
}

async function pickModule(io: Io, role: string, earlier?: InstalledModule): Promise<InstalledModule> {
  const installed = installedModules();
  // Each module keeps its number in both questions.
  const all =
    earlier === undefined || installed.some(({ path }) => path === earlier.path) ? installed : [...installed, earlier];
  const usual = Math.max(
    0,
    all.findIndex(({ path }) => path === earlier?.path),
  );
  const choices = all.map((module) => ({
    module,
    title: escapeControls(`${module.name}  ${module.path}`),
  }));
  const [first, ...others] = choices;
  const question = `Which PKCS#11 module reaches the token that ${role}? keyferry loads it.`;
  const another = { module: undefined, title: 'another module' };
  const { module } = first === undefined ? another : await choose(io, question, [first, ...others, another], usual);
  if (module !== undefined) return module;
  const path = await answerTo(io, `Path of the module of the token that ${role}: `);
  if (path !== null && path !== '') return moduleAt(expandPath(path, '.'));
  throw new KeyferryError('usage', 'No module was named; nothing was written.', {
    hint: "Look up the path of the PKCS#11 module in the vendor's manual, and run keyferry init again.",
  });
}

/** NSS opens the database that its parameters name, and would create one in any other folder. */
async function nssParameters(io: Io, role: string): Promise<string> {
  const folder = expandPath((await answerTo(io, `Folder of the NSS database that ${role}: `)) ?? '', '.');
  if (!existsSync(join(folder, 'key4.db')))
    throw new KeyferryError('file-unreadable', `${folder} has no NSS database (key4.db).`, {
      hint: 'Name another folder, or create the database first: certutil -N -d sql:FOLDER',
    });
  return `configdir='sql:${folder.replaceAll(/['\\]/g, '\\$&')}' certPrefix='' keyPrefix='' secmod='secmod.db' flags=`;
}

function trustedTokens(
  { path, configuration }: InstalledModule,
  libraryParameters?: string,
): Promise<readonly Token[]> {
  for (const file of [configuration ?? [], path].flat()) requireTrustworthy(file, { isSecret: false });
  return tokensOfModule({ path, libraryParameters });
}

/** Serial numbers and slots can change, so the entry has them only if the label is not enough. */
function entryOf({ module, libraryParameters, tokens, token }: PickedToken): DeviceEntry {
  const namesakes = tokens.filter(({ label }) => label === token.label);
  const twins = namesakes.filter(({ serial }) => serial === token.serial);
  return {
    adapter: module.adapter,
    driver: 'pkcs11',
    module: module.path,
    ...(libraryParameters !== undefined && { 'library-parameters': libraryParameters }),
    token: token.label,
    ...(namesakes.length > 1 && { serial: token.serial }),
    ...(twins.length > 1 && { slot: String(token.slot) }),
    ...(!token.hasPinPad && { pin: { prompt: `User PIN of the token ${escapeControls(token.label)}` } }),
  };
}
