/** Input and output of a command: stdin, stdout, stderr and the environment. src/process.ts creates them once. */
import { fstatSync, writeSync } from 'node:fs';
import { createStyles, type Styles, wantsColour } from './styles.ts';

export interface Output {
  readonly stream: NodeJS.WriteStream;
  readonly isTerminal: boolean;
  readonly styles: Styles;
  /** Width of the terminal in characters. Null if there is no terminal or its width is unknown. */
  columns(): number | null;
  /**
   * Resolves when the text is written or lost. Never rejects, because a command finishes its work even if its output
   * cannot be written.
   */
  write(text: string): Promise<void>;
  /**
   * Resolves when all text so far is written or lost. Returns the first error that lost output, or null. A closed pipe
   * (`| head`) is not an error, because the reader has chosen to stop reading.
   */
  flush(): Promise<Error | null>;
}

export interface Io {
  readonly stdin: NodeJS.ReadStream;
  readonly stdout: Output;
  readonly stderr: Output;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** `CommonOptions.carried`, as soon as the command line is parsed. */
  carried?: string;
  /** The option `--json`, as soon as the command line is parsed. */
  isJson?: boolean;
  /** The options `-i` that say where the secrets of the playbook come from. No plan or run stores them. */
  secretInputs?: string;
}

export interface OutputOptions {
  readonly env: Readonly<Record<string, string | undefined>>;
  /**
   * After a write error, `stop` drops all further text, so that a result never has a gap. `continue` still tries to
   * write later messages.
   */
  readonly afterError: 'stop' | 'continue';
}

/** Errors that mean that the reader has closed its end: EPIPE for a pipe, ECONNRESET for a socket. */
const READER_LEFT: readonly unknown[] = ['EPIPE', 'ECONNRESET'];

/** The streams that tests use have no file descriptor. */
type OutputStream = NodeJS.WriteStream & { readonly fd?: number };

export function createOutput(stream: OutputStream, options: OutputOptions): Output {
  const isTerminal = stream.isTTY === true;
  const { fd } = stream;
  const writeText = fd !== undefined && !isTerminal && isFile(fd) ? writeToFile(fd) : writeToStream(stream);
  let isOver = false;
  let firstError: Error | null = null;
  let last: Promise<void> = Promise.resolve();

  const noteError = (error: Error): void => {
    if (isOver) return;
    const hasReaderLeft = 'code' in error && READER_LEFT.includes(error.code);
    if (!hasReaderLeft) firstError ??= error;
    isOver = hasReaderLeft || options.afterError === 'stop';
  };
  stream.on('error', noteError);

  return {
    stream,
    isTerminal,
    styles: createStyles(wantsColour(options.env, isTerminal)),
    columns: () => (isTerminal && stream.columns > 0 ? stream.columns : null),
    write(text) {
      if (!isOver) last = writeText(text).catch(noteError);
      return last;
    },
    async flush() {
      await last;
      return firstError;
    },
  };
}

/** Also true for character devices such as /dev/null. */
function isFile(fd: number): boolean {
  const stats = fstatSync(fd);
  return stats.isFile() || stats.isCharacterDevice();
}

/**
 * Writes synchronously until all bytes are written. When a disk fills up, a write may take only the first part and
 * report no error; Node's own stream would not write the rest.
 */
const writeToFile =
  (fd: number) =>
  async (text: string): Promise<void> => {
    const bytes = Buffer.from(text);
    for (let written = 0; written < bytes.length; ) written += writeSync(fd, bytes, written);
  };

const writeToStream =
  (stream: OutputStream) =>
  (text: string): Promise<void> =>
    new Promise((resolve, reject) => {
      stream.write(text, (error) => (error === null || error === undefined ? resolve() : reject(error)));
    });
