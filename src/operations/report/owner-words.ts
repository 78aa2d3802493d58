/** Words the tasks and decisions on an owner's page. Its readers know their applications, and nothing of keyferry. */

import type { DecisionKind } from '../../playbook/answers/decision-kinds.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { explainedLosses } from '../../primitives/keys/restrictions.ts';
import { type Decision, decisionInWords } from '../../records/plans/decision.ts';
import type { OwnerTask, OwnerTaskKind } from '../status/owner-tasks.ts';

/** Each field has the number with its noun, such as `3 old keys`. */
type Amounts = Readonly<Record<'keys' | 'oldKeys' | 'objects', string>>;
type Words = (amounts: Amounts, task: OwnerTask) => string;

const lacking = ({ values }: OwnerTask): string =>
  values.length === 0 ? '' : ` They lack: ${explainedLosses(values)}.`;

const DATA: Words = ({ oldKeys }) =>
  `Say whether ${oldKeys} may be needed for any data that you have not listed for the operator.`;
const HASH: Words = ({ keys }) => `Say with which hash your applications use ${keys}. Nobody can change it later.`;
const CORRECTION: Words = ({ keys }) => `The operator must find out why the old device is still needed for ${keys}.`;

const WORDS: Readonly<Partial<Record<OwnerTaskKind, Words>>> = {
  successor: ({ keys }) =>
    `The new device cannot take ${keys}. Say whether new keys will do, or the old ones must stay.`,
  usage: ({ keys }) => `Choose one key usage for ${keys}, because the new device allows no more.`,
  hash: HASH,
  'guessed-hash': HASH,
  domains: ({ keys }) => `Say which applications may use ${keys}, so that the operator can choose their domains.`,
  'lost-certificates': ({ keys }) =>
    `The new device cannot store the certificates of ${keys}. Say whether files will do.`,
  'lost-restrictions': ({ keys }, task) => `Say whether you accept that the copies of ${keys} differ.${lacking(task)}`,
  uses: ({ keys }, task) => `Say whether your applications can work with the copies of ${keys}.${lacking(task)}`,
  aliases: ({ keys }) => `Some aliases of ${keys} do not find the new key. Say whether any application needs them.`,
  rollover: ({ keys }) => `Let your applications generate their new keys on the new device, in the place of ${keys}.`,
  decision: ({ objects }) =>
    `Decide with the operator what becomes of ${objects} that cannot move: it stays on the old device, or nobody needs it.`,
  unlisted: ({ objects }) => `No wave has ${objects}. Say whether anybody needs them.`,
  move: ({ objects }) => `The operator will bring ${objects} to the new device.`,
  plaintext: ({ keys }) => `The operator must allow work in plaintext for ${keys} or their files.`,
  'escrow-device': ({ keys }) => `The operator must keep spare copies of ${keys} on a second device.`,
  escrow: ({ keys }) => `The operator must keep spare copies of ${keys} on a second device.`,
  certificates: ({ keys }) => `The certificate authority must issue new certificates for ${keys}.`,
  'changed-certificates': ({ keys }) =>
    `The new certificates of ${keys} differ from the requests. Get better ones, or say that you accept them.`,
  'shared-iv': () =>
    'Some files share an IV, and each will get its own. Say whether your applications can read them then.',
  verifiers: ({ keys }) =>
    `Make sure that everybody who checks the signatures of ${keys} accepts the new public keys or certificates.`,
  trust: ({ oldKeys }) => `Confirm that nobody needs signatures of ${oldKeys} any more.`,
  applications: ({ keys }, { hasOldFiles }) =>
    `Change your applications to the new place of ${keys}, which the table below gives under "New". ${hasOldFiles ? 'Agree on the time with the operator, who puts the converted files in place then.' : 'Then tell the operator.'}`,
  'file-cut-over': ({ keys }) =>
    `The operator will put the converted files of ${keys} in place when your applications change.`,
  'cut-over': ({ oldKeys }) => `The operator will record that your applications no longer use ${oldKeys}.`,
  rotation: ({ keys }) => `The operator will start the rotation of ${keys} when your applications have changed.`,
  limits: ({ keys }) => `The operator will give ${keys} their limits on old versions.`,
  compare: ({ keys }) => `The operator will compare ${keys} with the new device.`,
  data: DATA,
  format: DATA,
  'last-statement': DATA,
  'old-versions': ({ keys }) =>
    `Let your applications read the converted files of ${keys}, and say whether they are right.`,
  'working-keys': ({ oldKeys }) => `Nobody can disable ${oldKeys}. Confirm that no application uses them any more.`,
  unused: ({ oldKeys }) => `Nobody can disable ${oldKeys}. Confirm that no application uses them any more.`,
  'in-use': ({ oldKeys }) => `An application may still use ${oldKeys}. Find it, and change it to the new device.`,
  'other-files': ({ oldKeys }) =>
    `${oldKeys} will be destroyed only when the operator has converted all listed files, also those of other teams. You need do nothing.`,
};

export function taskInWords(task: OwnerTask): string {
  const amount = (noun: string): string => quantity(task.labels.length, noun);
  const amounts = { keys: amount('key'), oldKeys: amount('old key'), objects: amount('object') };
  return (WORDS[task.kind] ?? CORRECTION)(amounts, task);
}

const ANSWERS: Readonly<Record<DecisionKind, string>> = {
  disposition: 'What becomes of it',
  elsewhere: 'Other data under the old key',
  'trust-statement': 'Nobody needs its old signatures',
  unused: 'No application uses the old key',
  'allow-lost': 'Accepted loss',
  extractable: 'The new key can be exported',
  'hmac-hash': 'Hash',
  'kms-usage': 'Key usage',
  subject: 'Subject',
};

export function answerInWords(decision: Decision): string {
  const { kind, value, by } = decision;
  if (kind === 'disposition' && by !== undefined) return decisionInWords(decision);
  return `${ANSWERS[kind]}: ${value}${by === undefined ? '' : `, says ${by}`}`;
}
