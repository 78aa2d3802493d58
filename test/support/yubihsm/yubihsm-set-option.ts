/** The command `set-option`, with which tests prepare a YubiHSM. keyferry itself never changes an option. */
import { type Command, decodeNothing } from '../../../src/adapters/yubihsm/commands/command.ts';
import { ByteWriter } from '../../../src/adapters/yubihsm/wire/bytes.ts';
import { COMMAND } from '../../../src/adapters/yubihsm/wire/frame.ts';

export const setOption: Command<{ readonly option: number; readonly value: Uint8Array }, void> = {
  code: COMMAND['set-option'],
  effect: 'change',
  encode: ({ option, value }) => new ByteWriter().u8(option).u16(value.length).bytes(value).toBytes(),
  decode: decodeNothing,
};
