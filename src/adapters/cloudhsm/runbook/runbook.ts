/**
 * Writes runbooks for a CloudHSM cluster with cloudhsm-cli, and the rest in words. key_mgmt_util belongs to Client SDK
 * 3, which does not work with hsm2m.medium (AWS CloudHSM user guide, `sdk3-hsm-types`), so its lines are written only
 * on request.
 */

import { type RunbookLine, type RunbookTool, type RunbookWriter, words } from '../../../device/runbook.ts';
import { inWords } from '../../pkcs11/runbook/in-words.ts';
import { checkValue, cliKeyStep } from './cli-keys.ts';
import { CLOUDHSM_CLI, CLOUDHSM_CLI_ADMIN, cloudhsmCliStep } from './cloudhsm-cli.ts';
import { checkInFile, keyMgmtUtilStep } from './key-mgmt-util.ts';
import { KEY_MGMT_UTIL } from './kmu-lines.ts';

const USER = { name: 'crypto user', lookup: null } as const;
const PASSWORD = { name: 'password', lookup: null } as const;
const OFFICER = { name: 'officer', lookup: null } as const;
const OFFICERS_PASSWORD = { name: 'password of the officer', lookup: null } as const;

const line = (tool: string, text: string): RunbookLine => ({
  ...{ kind: 'command', tool, text },
  ...{ blanks: [], answers: [], expect: null },
});

/** The tool prompts for the password, so the password never appears on a command line. */
const login = (
  tool: string,
  text: string,
  who: readonly [typeof USER | typeof OFFICER, typeof PASSWORD | typeof OFFICERS_PASSWORD],
): RunbookLine => ({
  ...{ kind: 'command', tool, text, expect: null },
  blanks: who,
  answers: [`<${who[1].name}>`],
});

const asUser = [USER, PASSWORD] as const;

/** Clones of a cluster have the same keys, so a command on the wrong cluster would not be noticed. */
const START = words(
  'Start the tool with `cloudhsm-cli interactive`. If its configuration has several clusters, add --cluster-id with the id of this cluster.',
);

const CLI_TOOLS: Readonly<Record<string, RunbookTool>> = {
  [CLOUDHSM_CLI]: {
    opening: [START, login(CLOUDHSM_CLI, `login --username <${USER.name}> --role crypto-user`, asUser)],
    closing: [line(CLOUDHSM_CLI, 'logout'), line(CLOUDHSM_CLI, 'quit')],
  },
  [CLOUDHSM_CLI_ADMIN]: {
    name: CLOUDHSM_CLI,
    opening: [
      START,
      login(CLOUDHSM_CLI_ADMIN, `login --username <${OFFICER.name}> --role admin`, [OFFICER, OFFICERS_PASSWORD]),
    ],
    closing: [line(CLOUDHSM_CLI_ADMIN, 'logout'), line(CLOUDHSM_CLI_ADMIN, 'quit')],
  },
};

/** Keys with key_mgmt_util; attributes, sharing, users and quorum with cloudhsm-cli. */
const WITH_KEY_MGMT_UTIL: RunbookWriter = {
  tools: {
    ...CLI_TOOLS,
    [KEY_MGMT_UTIL]: {
      opening: [login(KEY_MGMT_UTIL, `loginHSM -u CU -s <${USER.name}> -hpswd`, asUser)],
      closing: [line(KEY_MGMT_UTIL, 'logoutHSM'), line(KEY_MGMT_UTIL, 'exit')],
    },
  },
  write: (call) => keyMgmtUtilStep(call) ?? cloudhsmCliStep(call) ?? inWords.write(call),
  check: checkInFile,
};

export const CLOUDHSM_RUNBOOK: RunbookWriter = {
  tools: CLI_TOOLS,
  write: (call) => cliKeyStep(call) ?? cloudhsmCliStep(call) ?? inWords.write(call),
  check: checkValue,
  onRequest: { [KEY_MGMT_UTIL]: WITH_KEY_MGMT_UTIL },
};
