/**
 * All error codes of keyferry: their meaning, exit code and scope, and what the operator should do next.
 * docs/reference/errors.md is generated from this table.
 */

/**
 * `transient`: the same call may succeed later. `item`: only this key is affected. `run`: the run must not start
 * anything else.
 */
export type ErrorScope = 'transient' | 'item' | 'run';

export interface ErrorCodeSpec {
  readonly exitCode: 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8;
  readonly scope: ErrorScope;
  /** One sentence for docs/reference/errors.md. */
  readonly meaning: string;
  /** Tells the operator what to do next, starting with a verb. It is used if the error has no hint of its own. */
  readonly hint: string;
}

type Texts = readonly [meaning: string, hint: string];

/** All errors with the same exit code and scope. */
const errors = <const Code extends string>(
  exitCode: ErrorCodeSpec['exitCode'],
  scope: ErrorScope,
  texts: Readonly<Record<Code, Texts>>,
): Readonly<Record<Code, ErrorCodeSpec>> =>
  Object.fromEntries(
    Object.entries<Texts>(texts).map(([code, [meaning, hint]]) => [code, { exitCode, scope, meaning, hint }]),
  ) as Record<Code, ErrorCodeSpec>;

export const ERROR_CODES = {
  ...errors(1, 'run', {
    'run-stopped': [
      'The run has stopped, because too many keys have failed, or because a check of the whole run has failed.',
      'Read the errors, fix the cause, then resume the run. The keys that have failed need a retry afterwards.',
    ],
    'wrapping-key-widened': [
      'The device gave a wrapping key more rights than requested, so somebody could read the wrapped keys in plaintext.',
      'Do not continue with this device until you know why.',
    ],
    'wrapping-key-swapped': [
      'The public key on the source does not belong to the private key on the target.',
      'Find out who or what has replaced the public key before you continue.',
    ],
    'wrapping-key-not-local': [
      'The unwrapping key was not generated on the target device, so others may have a copy.',
      'Generate the key pair on the target.',
    ],
    'out-of-sync': [
      'The HSMs of a cluster have different users, sharing, attributes or quorum values.',
      'Correct the listed differences on each HSM, then try again.',
    ],
    'canary-failed': [
      'A throw-away test key (the canary) could not be moved, so keyferry moved no real key of the same kind.',
      'Fix the cause that the message names, then start a new run.',
    ],
    interrupted: ['The run was interrupted and can be resumed.', 'Continue the run with: keyferry resume'],
  }),
  ...errors(1, 'item', {
    'quorum-token-ended': [
      'The signed quorum token has expired, or it was used for another operation. Nothing was changed.',
      'Request a new token with the commands that the run shows, and have the officers sign it. Signatures of the old token no longer count.',
    ],
    'device-refused': [
      'The device refused the call.',
      "Check the device's error code in the message, and the log of the device.",
    ],
    'outcome-unknown': [
      'The call was sent, but no answer came. The device may have changed.',
      'Continue the run. keyferry asks the device what happened before it tries again.',
    ],
    'step-timeout': [
      'The call took longer than its timeout.',
      'Continue the run. keyferry asks the device what happened before it tries again.',
    ],
    'key-not-found': [
      'No object on the device matches the key.',
      'Check whether the key was deleted or renamed after the plan was made.',
    ],
    'key-ambiguous': [
      'Several objects on the device match the key.',
      'Check the listed objects, and delete or rename the extra ones. keyferry does not change them.',
    ],
    'key-not-extractable': ['The key is non-exportable.', 'Create a new key on the target and re-encrypt the data.'],
    'key-not-permitted': ['An attribute of the key forbids this use.', 'Check the attributes of the key.'],
    'data-at-risk': [
      'Encrypted data needs a key that is lost, or that would be replaced or destroyed. Nobody could then decrypt that data. Nothing was changed.',
      'Follow the advice in the message, then try again.',
    ],
    'data-invalid': [
      'Encrypted data cannot be decrypted: it is damaged or forged, or the key, the algorithm or the IV is not the right one.',
      'Compare the row of the manifest with the records of the application, and the file with a backup.',
    ],
    'file-changed': [
      'A file is not the one that the plan was made for, or it changed while keyferry read it.',
      'Stop the program that writes the file, then make a new plan.',
    ],
    'key-stale': ['The key has changed since the plan was made.', 'Make a new plan.'],
    'attribute-mismatch': [
      'The device did not set an attribute as requested.',
      "Check the device's policy for the attribute that the message names.",
    ],
    'mechanism-invalid': ['The device does not know the mechanism or its parameters.', 'Choose another mechanism.'],
    'argument-invalid': ['An argument of a step is not valid.', 'Correct the input or the playbook that gives it.'],
    'needs-attention': [
      'keyferry cannot find out whether a call has changed the device, so a person must look.',
      'Check the objects that the message names. Then follow the message, or run: keyferry retry RUN',
    ],
  }),
  ...errors(1, 'transient', {
    'import-parameters-expired': [
      'The import token and its wrapping key have expired, or newer ones have replaced them.',
      'Continue the run. keyferry requests a new token and wraps the key again.',
    ],
  }),
  ...errors(2, 'run', {
    usage: ['The command line is wrong.', 'Run the command with --help.'],
    'confirmation-required': [
      'The command needs a confirmation, and there is no terminal to ask on.',
      'Read the plan, then pass --yes.',
    ],
    'plaintext-not-allowed': [
      'The playbook has a step that exposes key bytes in plaintext, and the command does not allow this.',
      'Check the step that the message names, then pass --allow-plaintext.',
    ],
    'playbook-invalid': [
      'The playbook has errors. The message lists them with line and column.',
      'Correct the listed errors.',
    ],
    'devices-invalid': [
      'The devices file has errors. The message lists them with line and column.',
      'Correct the listed errors.',
    ],
    'manifest-invalid': [
      'A list of files or objects has mistakes that make the whole list unusable. The message lists them with line and column.',
      'Correct the listed mistakes.',
    ],
    'input-invalid': ['An input is missing, unknown or of the wrong type.', 'Give it with -i NAME=VALUE.'],
    'device-unknown': [
      'The devices file has no device with this name.',
      'Add the device to the devices file, or choose another one with --device ROLE=NAME.',
    ],
    'file-unreadable': ['A file could not be read or written.', 'Check the path and its permissions.'],
    'file-unsafe': [
      'Other users can write a file or folder that keyferry trusts.',
      'Remove the write permission (chmod go-w), and check that nobody has changed the content.',
    ],
    'secret-unavailable': [
      'A secret could not be read from the place that the devices file or the input names.',
      'Set the variable, create the file or correct the command.',
    ],
    'run-unknown': ['There is no such run in this state directory.', 'List the runs with: keyferry runs'],
    'not-simulated': ['The command works on simulated devices only.', 'Name a device whose driver is simulated.'],
    'platform-unsupported': ['keyferry does not run on this platform.', 'Use Linux or macOS; on Windows, use WSL.'],
    'approval-refused': [
      'The signature does not match a request of this run, or the run is not waiting for an approval. Nothing was recorded.',
      'Sign the file that keyferry approval-request writes, with your own key, before it expires.',
    ],
    'run-unfinished': [
      'The run is not finished, so its result can still change.',
      'Continue the run with keyferry resume, or end it with keyferry cancel.',
    ],
    'run-finished': ['The command needs an unfinished run, but this run is finished.', 'Start a new run.'],
  }),
  ...errors(3, 'run', {
    'plan-blocked': [
      'The plan has keys or steps that would fail. Nothing was changed.',
      'Solve the listed problems, or exclude these keys in the playbook.',
    ],
    'plan-altered': [
      'The plan file was changed after it was written, so it no longer matches its digest.',
      'Make a new plan and have it reviewed again.',
    ],
    'plan-format': [
      'The file is not a plan, or this version of keyferry does not know its format.',
      'Make a new plan with this version.',
    ],
    'plan-digest': ['The digest of the plan is not the expected one.', 'Use the plan file that was approved.'],
    'plan-outdated': [
      'The devices, the inputs or the quorum of the migration have changed since the plan was made.',
      'Undo these changes, or make a new plan: keyferry migrate --out FILE',
    ],
    'plan-devices': ['The plan was made for other devices.', 'Use the devices of the plan, or make a new plan.'],
  }),
  ...errors(4, 'run', {
    'approval-waiting': [
      'The run waits for approval.',
      'Have the texts in the folder to-sign signed, submit the signatures with keyferry approve, then run: keyferry resume',
    ],
  }),
  ...errors(5, 'item', {
    'verification-failed': [
      'The key on the target does not match its source.',
      'Do not use the key on the target. Check both devices.',
    ],
    'key-unfinished': [
      'The object looks like a key, but it cannot be used: the device did not finish creating it.',
      'Delete the object, then move the key again.',
    ],
    'attestation-failed': [
      'An HSM could not prove with its certificates that it holds this key with these attributes.',
      'Do not rely on the key. Find out which HSM answered and why its proof is not valid.',
    ],
  }),
  ...errors(5, 'run', {
    'evidence-altered': [
      'The evidence does not match its signature.',
      'Do not rely on this folder. Ask the operator for the evidence again, and check whether you have the right public key.',
    ],
  }),
  ...errors(6, 'run', {
    'run-held': ['Another process is working on this run.', 'Wait until that process has finished, or end it.'],
    'run-taken': [
      'Another process has taken over this run. This process has stopped, and makes no more calls to the devices.',
      'See what the other process does with: keyferry status',
    ],
    'target-held': [
      'Another run is working on the keys of this device.',
      'Wait until that run has ended, then try again.',
    ],
  }),
  ...errors(7, 'run', {
    'device-unreachable': [
      'The device does not answer.',
      "Check the network, the vendor's service and the permissions, then try again.",
    ],
    'device-lost': [
      'The device or its module stopped working during a call.',
      'Check that the device works, then try again.',
    ],
    'module-not-loaded': [
      'The PKCS#11 module could not be loaded or initialised.',
      'Check the path, its libraries, its configuration and your group.',
    ],
    'module-hung': [
      'The PKCS#11 module did not answer in time, so keyferry ended its process.',
      'Check that the device works, then try again.',
    ],
    'adapter-not-loaded': [
      'An adapter that the devices file names could not be loaded. No device was opened.',
      'Install the adapter where the devices file is, in a version for this keyferry.',
    ],
    'adapter-failed': [
      'An adapter has thrown an unexpected error during a call that does not change the device.',
      'Check that the device works. If it does, send the message to the authors of the adapter.',
    ],
    'driver-missing': [
      'The driver needs an optional package that is not installed.',
      'Install it with: npm install koffi',
    ],
    'token-not-found': [
      'The module has no token with that label.',
      'Correct the token label. The message lists the tokens that exist.',
    ],
    'token-ambiguous': ['Several tokens have this label.', 'Set the slot or the serial number in the devices file.'],
    'login-refused': [
      'The device refused the PIN. keyferry will not try this PIN again.',
      'Find out how many attempts are left, correct the secret, and add --retry-pin.',
    ],
    'login-risky': [
      'One more wrong PIN could lock the token, so keyferry did not log in.',
      "Log in once with the vendor's own tool, which resets the counter, then try again.",
    ],
    'login-remembered': [
      'The device refused this PIN before, so keyferry did not try it again.',
      'Correct the secret. If the PIN is right now, pass --retry-pin.',
    ],
    'pin-locked': ['The token is locked.', 'Ask the security officer to unlock the token.'],
    'credentials-refused': [
      'The service refused the credentials, or there are no credentials.',
      'Renew the credentials, then try again.',
    ],
    'permission-missing': [
      'The user or role with which keyferry logs in lacks a permission that the step needs.',
      'Allow the operation that the message names, then try again.',
    ],
  }),
  ...errors(7, 'item', {
    'capability-missing': [
      'The device does not support the mechanism or the operation that a step needs.',
      'Choose another mechanism or device. To see what each device supports, run: keyferry devices',
    ],
  }),
  ...errors(7, 'transient', {
    'reply-malformed': [
      'A reply of the device was incomplete, altered or not valid in its protocol, so keyferry ignored it.',
      'Check proxies and other programs between keyferry and the device, then try again.',
    ],
    'device-busy': [
      'The device was busy.',
      'Wait, then run the command again. During a run, keyferry tries again by itself.',
    ],
  }),
  ...errors(8, 'run', {
    'journal-damaged': [
      'The journal is damaged, or somebody has changed it.',
      'Restore the folder of the run from a backup. It is safe to resume from an older copy.',
    ],
    'journal-foreign': ['The journal belongs to another run or plan.', 'Restore the journal that belongs to this run.'],
    'journal-newer': ['The journal was written by a newer version.', 'Use that version of keyferry, or a newer one.'],
    'disk-full': ['The disk is full, so keyferry started nothing more.', 'Free some space, then try again.'],
    'journal-unreachable': [
      'The database with the journals cannot be used.',
      'Check its address, the network and your rights. Then resume the run.',
    ],
    'package-unloadable': [
      'A part of keyferry could not be loaded: its installation is incomplete or not finished, or too many files are open.',
      'Wait until the installation has finished, or raise the limit of open files (ulimit -n). If a run was going on, resume it.',
    ],
    'output-unwritable': [
      'The output could not be written, usually because the disk is full. The command itself has finished its work.',
      'Free some space and repeat a command that only reads. To see what a run has done: keyferry status',
    ],
    'state-unwritable': [
      'The state directory cannot be written.',
      'Check the permissions of the folder, and the file system.',
    ],
    'state-unsafe': [
      'Other users can write to the state directory.',
      'Run chmod 0700 on the folder, and check that nobody has changed the content.',
    ],
    'state-network': [
      'The state directory is on a network file system, where locks are not reliable.',
      'Choose a folder on a local disk with --home.',
    ],
    'simulator-state': [
      'keyferry cannot use the files in which a simulated device stores its keys.',
      'Restore its state folder from a backup. To start with an empty device, name a new folder in the devices file.',
    ],
  }),
};

export type ErrorCode = keyof typeof ERROR_CODES;
