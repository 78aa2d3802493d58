/** Writes the commands of a YubiHSM to the trace. */
import { publicFields, traced } from '../../../primitives/storage/trace.ts';
import type { Command } from '../commands/command.ts';
import { commandName } from '../wire/frame.ts';

/** Fields of requests and replies that describe an object, an algorithm or the device. */
const PUBLIC_FIELDS: ReadonlySet<string> = new Set([
  ...['object', 'id', 'type', 'label', 'algorithm', 'capabilities', 'delegatedCapabilities', 'domains', 'length'],
  ...['origin', 'sequence', 'wrapKeyId', 'attesterId', 'withSeed', 'option'],
  ...['oaep', 'hash', 'mgf1Hash', 'aesAlgorithm', 'aesKeyBytes', 'oaepAlgorithm', 'mgf1Algorithm'],
  ...['firmware', 'major', 'minor', 'patch', 'serial', 'algorithms', 'logTotal', 'logUsed'],
  ...['totalRecords', 'freeRecords', 'totalPages', 'freePages', 'pageBytes'],
]);

/** Labels are bytes on the wire, and the trace shows no bytes. */
function shown(value: unknown): unknown {
  const label = (value as { readonly label?: unknown } | null | undefined)?.label;
  const text = label instanceof Uint8Array ? Buffer.from(label).toString().replace(/\0+$/, '') : undefined;
  return publicFields(text === undefined ? value : { ...(value as object), label: text }, PUBLIC_FIELDS);
}

export const tracedCommand = <Reply>(
  device: string,
  { code }: Pick<Command<never, Reply>, 'code'>,
  request: unknown,
  work: () => Promise<Reply>,
): Promise<Reply> =>
  traced(work, () => ({
    device,
    call: commandName(code),
    input: { request: shown(request) },
    output: (reply) => ({ reply: shown(reply) }),
  }));
