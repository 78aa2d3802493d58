/**
 * Undoes what happens to the files of a parcel on their way. Mail programs, editors and git change line ends, add a
 * byte order mark or blank lines, and people add comments. Lists and signatures are about the text that keyferry wrote,
 * so this text is restored before it is compared. Only the restored text is ever interpreted.
 */
import { contentLines, formsBeforeConversion } from '../../primitives/encoding/text-form.ts';
import { signatureBytes } from '../../primitives/keys/signing-key.ts';
import { textFrom } from '../../primitives/storage/read-file.ts';

/** Returns a list, a receipt or a question as keyferry wrote it. */
export const textAsWritten = (bytes: Uint8Array): string => linesAsWritten(textFrom(bytes));

export const linesAsWritten = (text: string): string =>
  contentLines(text)
    // A field with an empty value was written with a space after its colon.
    .map((line) => (line.endsWith(':') ? `${line} \n` : `${line}\n`))
    .join('');

/** Returns the signatures that a file may stand for. Only the verification can tell which one is right. */
export const signatureForms = (file: Uint8Array): readonly Uint8Array[] =>
  formsBeforeConversion(file).flatMap((form) => signatureBytes(form) ?? []);
