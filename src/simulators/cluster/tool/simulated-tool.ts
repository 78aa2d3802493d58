/**
 * Simulates `cloudhsm-cli` on a simulated cluster, with the same commands and the same JSON output. Messages for which
 * no source exists are the simulator's own. Without an open session, each call logs in and out, as the real tool does
 * in single-command mode.
 */
import { type AdminTool, ToolRefusal } from '../../../adapters/cloudhsm/admin/admin-tool.ts';
import { KEY_QUORUM_SENTENCE, QUORUM_SENTENCE } from '../../../adapters/cloudhsm/admin/administration.ts';
import { CryptokiError } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { FileProblem } from '../../named-files.ts';
import type { SimulatedCluster } from '../cluster.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import { TOKEN_SECONDS } from '../quorum.ts';
import {
  deleteKey,
  generateAes,
  generateEcPair,
  generateGenericSecret,
  generateRsaPair,
  listKeys,
  setAttribute,
  setSharing,
} from './key-commands.ts';
import { generateFile, importPem, WRAP_COMMANDS } from './key-wrapping.ts';
import { deleteTokens, generateToken, listQuorumValues, listTokens, setQuorumValue } from './quorum-commands.ts';
import {
  allowFlags,
  type Command,
  readWords,
  requiredFlag,
  type SimulatedOptions,
  type ToolWords,
  usage,
} from './tool-call.ts';
import { changePassword, createUser, deleteUser, listUsers, registerQuorumKey } from './user-commands.ts';

/** A command with its required and its optional flags (user guide, cloudhsm_cli reference). */
type FlaggedCommand = readonly [run: Command, needs: readonly string[], takes: readonly string[]];

const MANAGING: Readonly<Record<string, FlaggedCommand>> = {
  'user list': [listUsers, [], []],
  'user create': [createUser, ['username', 'role'], ['approval']],
  'user delete': [deleteUser, ['username', 'role'], ['approval']],
  'user change-password': [changePassword, ['username', 'role'], ['approval']],
  'user change-quorum token-sign register': [registerQuorumKey, ['public-key', 'signed-token'], []],
  'key list': [listKeys, [], ['filter', 'max-items', 'starting-token', 'verbose']],
  'key share': [setSharing(true), ['filter', 'username', 'role'], ['approval']],
  'key unshare': [setSharing(false), ['filter', 'username', 'role'], ['approval']],
  'key set-attribute': [setAttribute, ['filter', 'name', 'value'], ['approval']],
  'key delete': [deleteKey, ['filter'], ['approval']],
  'quorum token-sign generate': [generateToken, ['service', 'token'], ['filter']],
  'quorum token-sign list': [listTokens, [], []],
  'quorum token-sign list-timeouts': [() => ({ generated: TOKEN_SECONDS, approved: TOKEN_SECONDS }), [], []],
  'quorum token-sign delete': [deleteTokens, ['scope'], []],
  'quorum token-sign set-quorum-value': [setQuorumValue, ['service', 'value'], ['approval']],
  'quorum token-sign list-quorum-values': [listQuorumValues, [], []],
};

/** These commands check their own flags, because the flags depend on the mechanism. */
const CREATING: Readonly<Record<string, Command>> = {
  'key generate-symmetric aes': generateAes,
  'key generate-symmetric generic-secret': generateGenericSecret,
  'key generate-asymmetric-pair rsa': generateRsaPair,
  'key generate-asymmetric-pair ec': generateEcPair,
  'key import pem': importPem,
  'key generate-file': generateFile,
  ...WRAP_COMMANDS,
};

/** The names of all commands. The simulated console lists them. */
export const SIMULATED_COMMANDS: readonly string[] = [...Object.keys(MANAGING), ...Object.keys(CREATING)].sort();

/** Returns the command of a line. Throws ToolFailure if there is no such command, or if its flags are not valid. */
export function findCommand(words: ToolWords): Command {
  const creating = Object.hasOwn(CREATING, words.command) ? CREATING[words.command] : undefined;
  if (creating !== undefined) return creating;
  const managing = Object.hasOwn(MANAGING, words.command) ? MANAGING[words.command] : undefined;
  if (managing === undefined) throw usage(`there is no command ${words.command}`);
  const [run, needs, takes] = managing;
  allowFlags(words, [...needs, ...takes]);
  // A filter may have several conditions. The command checks them.
  for (const name of needs) if (name !== 'filter') requiredFlag(words, name);
  return run;
}

/** The clusters in the tool's configuration, by id. */
type ConfiguredClusters = ReadonlyMap<string, SimulatedCluster>;

/**
 * Every command takes `--cluster-id`. Without it, the tool uses the only cluster of its configuration, or refuses (user
 * guide, cloudhsm_cli reference). A single cluster has no id here, like one that was configured by its address.
 */
function chosenCluster(clusters: SimulatedCluster | ConfiguredClusters, id: string | undefined): SimulatedCluster {
  const byId: ConfiguredClusters = clusters instanceof Map ? clusters : new Map([['', clusters]]);
  const [only, ...others] = byId.values();
  const chosen = id !== undefined ? byId.get(id) : others.length === 0 ? only : undefined;
  if (chosen !== undefined) return chosen;
  throw new ToolRefusal(
    id === undefined
      ? 'the configuration has several clusters; choose one with --cluster-id'
      : `the configuration has no cluster ${id}`,
  );
}

export interface SimulatedTool extends AdminTool {
  run(args: readonly string[], options: SimulatedOptions): Promise<unknown>;
}

export const simulatedTool = (clusters: SimulatedCluster | ConfiguredClusters): SimulatedTool => ({
  async run(args, options) {
    const { command: name, flags } = readWords(args);
    const cluster = chosenCluster(clusters, flags.get('cluster-id')?.[0]);
    const words = { command: name, flags: new Map([...flags].filter(([flag]) => flag !== 'cluster-id')) };
    const command = findCommand(words);
    try {
      return await command({ ...words, ...options, cluster });
    } catch (error) {
      if (error instanceof HsmRefusal) throw new ToolRefusal(sentenceOf(error, words.command));
      if (error instanceof FileProblem) throw new ToolRefusal(error.message);
      if (error instanceof CryptokiError) throw new ToolRefusal(`the cluster refused: ${error.message}`);
      throw error;
    }
  },
});

function sentenceOf(refusal: HsmRefusal, command: string): string {
  if (refusal.name !== 'RET_MXN_AUTH_FAILED') return refusal.message;
  return command.startsWith('key ') ? KEY_QUORUM_SENTENCE : QUORUM_SENTENCE;
}
