/**
 * The file of a certificate, a public key or a data object in a backup. It has the lines of a key file. The value of a
 * data object is encrypted for the owner of `to.pem`. Nothing here touches a device or a disk.
 */
import { pemBlock } from '../../primitives/encoding/pem.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { OBJECT_CLASSES } from '../../primitives/keys/key-record.ts';
import type { ObjectContent, ObjectName, SealedContent } from '../../primitives/keys/other-object.ts';
import { type Traits, traitsFrom, traitsText } from '../../primitives/keys/traits.ts';
import { textFrom } from '../../primitives/storage/read-file.ts';
import { asHex, asText, KeyFileFields, oneOf } from './key-file-fields.ts';
import { asNotes, endNote, type Fail, linesOf, partsOf } from './key-file-lines.ts';

export const OBJECT_FILE = '.object';

/** A later version that changes the meaning of a line increases this number. */
const FORMAT = '1';

/** keyferry reads no larger file of a parcel. */
const MAX_BYTES = 1_048_576;

export interface PackedObject extends ObjectName {
  readonly traits: Traits;
  readonly content: ObjectContent | SealedContent;
  /** SHA-256 of the public key of the folder (SPKI), in hex. */
  readonly address: string;
}

const BLOCKS = { certificate: 'CERTIFICATE', 'public-key': 'PUBLIC KEY', data: 'ENCRYPTED DATA' } as const;
const KEY_BLOCK = 'WRAPPED KEY';

/** Throws `argument-invalid` if the file would be too large to be read again. */
export function writeObjectFile({ class: objectClass, id, label, traits, content, address }: PackedObject): string {
  const values = { format: FORMAT, class: objectClass, label, id, traits: traitsText(traits), 'wrapped-for': address };
  const blocks = [
    ...(content.kind === 'sealed-content' ? [pemBlock(KEY_BLOCK, content.key)] : []),
    pemBlock(BLOCKS[objectClass], content.bytes),
  ];
  const lines = [
    ...asNotes(Object.entries(values).flatMap(([name, value]) => (value === '' ? [] : [`${name}: ${value}`]))),
    ...blocks.flatMap((block) => block.trimEnd().split('\n')),
  ];
  const text = `${[...lines, endNote(lines)].join('\n')}\n`;
  if (text.length <= MAX_BYTES) return text;
  const message = `The file of the object would be larger than ${MAX_BYTES} bytes. Nothing was changed.`;
  throw new KeyferryError('argument-invalid', message);
}

/** Returns the text that `writeObjectFile` gave, even if its encoding, line ends or comments have changed. */
export const objectFileAsWritten = (content: Uint8Array): string =>
  `${linesOf(textFrom(content))
    .map(({ text }) => text)
    .join('\n')}\n`;

/** `name` is the beginning of error messages. Throws `data-invalid`. */
export function readObjectFile(content: Uint8Array, name: string): PackedObject {
  const fail: Fail = (line, problem) =>
    new KeyferryError('data-invalid', `${name}${line === null ? '' : `, line ${line}`}: ${problem}`);
  const { lines, notes, isUnchanged } = partsOf(textFrom(content), fail);
  const [fields, blocks] = [new KeyFileFields(notes[0], fail), new KeyFileFields(lines[0], fail)];
  if (fields.need('format', asText) !== FORMAT) throw fail(null, 'a newer version of keyferry wrote it');
  const objectClass = fields.need('class', oneOf(OBJECT_CLASSES));
  const bytes = blocks.block(BLOCKS[objectClass]);
  const packed: PackedObject = {
    class: objectClass,
    label: fields.find('label', asHex) ?? '',
    id: fields.find('id', asHex) ?? '',
    traits: fields.find('traits', traitsFrom) ?? {},
    address: fields.need('wrapped-for', asHex),
    content:
      objectClass === 'data'
        ? { kind: 'sealed-content', key: blocks.block(KEY_BLOCK), bytes }
        : { kind: 'object-content', bytes },
  };
  fields.finish();
  blocks.finish();
  if (!isUnchanged)
    throw fail(null, 'its checksum does not fit, so a line was changed or lost after keyferry wrote it');
  return packed;
}
