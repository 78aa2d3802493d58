/** Writes the commands of cloudhsm-cli to the trace. */
import { lengthOf, publicFields, traced } from '../../../primitives/storage/trace.ts';
import { type AdminTool, ToolFailure, ToolRefusal } from './admin-tool.ts';

/** Options whose values name a user, a key or an attribute. */
const PUBLIC_OPTIONS: ReadonlySet<string> = new Set([
  '--filter',
  '--max-items',
  '--name',
  '--role',
  '--service',
  '--username',
]);

/** Fields of answers that describe users, keys and quorums. A quorum token itself is none of them. */
const PUBLIC_FIELDS: ReadonlySet<string> = new Set([
  ...['users', 'username', 'role', 'locked', 'quorum', 'strategy', 'status', 'cluster-coverage', 'key-coverage'],
  ...['matched_keys', 'total_key_count', 'returned_key_count', 'key-reference', 'key-info', 'key-owners'],
  ...['shared-users', 'key-quorum-values', 'manage-key-quorum-value', 'use-key-quorum-value'],
  ...['attributes', 'label', 'id', 'class', 'key-type', 'key-length-bytes', 'extractable', 'sensitive', 'trusted'],
  ...['encrypt', 'decrypt', 'sign', 'verify', 'wrap', 'unwrap', 'derive', 'wrap-with-trusted'],
  ...['tokens', 'service', 'approvals-required', 'number-of-approvals', 'minimum-token-count'],
]);

/** The words before the first option are the command. */
function shownArguments(args: readonly string[]): readonly unknown[] {
  let option: string | null = null;
  return args.map((word) => {
    const isOption = /^--[a-z-]+$/.test(word);
    if (isOption) option = word;
    return isOption || option === null || PUBLIC_OPTIONS.has(option) ? word : lengthOf(word);
  });
}

export const tracedTool = (device: string, tool: AdminTool): AdminTool => ({
  run: (args, options) =>
    traced(
      () => tool.run(args, options),
      () => ({
        device,
        call: 'cloudhsm-cli',
        input: {
          args: shownArguments(args),
          role: options.login?.role,
          pin: options.login === null ? undefined : lengthOf(options.login.pin.reveal()),
        },
        output: (data) => ({ reply: publicFields(data, PUBLIC_FIELDS) }),
        // These messages are shown to the operator too. native-tool.ts has removed the passwords from them.
        failure: (error) =>
          error instanceof ToolRefusal || error instanceof ToolFailure
            ? { result: error.name, message: error.message }
            : null,
      }),
    ),
});
