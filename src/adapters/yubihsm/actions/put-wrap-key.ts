/**
 * put-wrap-key: creates an AES wrap key whose bytes the custodians hold. The bytes are a secret input, in hex. They
 * cannot be read back from the device.
 */
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import { object, required, withDefault } from '../../../primitives/schema/shape.ts';
import { putWrapKey as putCommand } from '../commands/keys.ts';
import { WRAP_ALGORITHM } from '../objects/key-model.ts';
import { refOf } from '../objects/locate.ts';
import { capabilityMask } from '../wire/capabilities.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { choose, delegationOf, exportable, NEW_WRAP_KEY, namesOf, newObjectAction } from './new-object.ts';

/** Returns the secret as hex digits. Error messages never contain it. */
function digitsOf(secret: Secret): string {
  const text = secret.reveal().trim();
  if (/^([0-9a-f]{32}|[0-9a-f]{48}|[0-9a-f]{64})$/i.test(text)) return text;
  throw new KeyferryError('argument-invalid', 'The wrap key must be 32, 48 or 64 hex digits: 16, 24 or 32 bytes.', {
    hint: 'Pass the key as hex digits and nothing else. `openssl rand -hex 32` generates a new key.',
  });
}

export const putWrapKey = newObjectAction({
  verb: 'put',
  spec: {
    name: 'put-wrap-key',
    summary: 'Create an AES wrap key from a secret',
    input: object({
      secret: required({ kind: 'opaque', type: 'secret', description: 'The key: 32, 48 or 64 hex digits' }),
      ...NEW_WRAP_KEY,
      extractable: withDefault(
        { kind: 'boolean', description: 'Whether the key may be exported under another wrap key' },
        false,
      ),
    }),
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The wrap key' } },
    undo: [{ action: 'delete-key', argument: 'key', output: 'key' }],
  },
  needs: () => ['put-wrap-key'],
  async request(hsm, args) {
    const bits = args.secret === undefined ? 256 : digitsOf(args.secret).length * 4;
    return {
      ...namesOf(hsm, args),
      type: OBJECT_TYPE['wrap-key'],
      algorithm: choose(WRAP_ALGORITHM, bits, 'wrap key in bits'),
      capabilities: capabilityMask(['export-wrapped', 'import-wrapped']) | exportable(args.extractable),
      ...(await delegationOf(hsm, args)),
    };
  },
  async create(hsm, { secret }, { header, delegatedCapabilities, what }) {
    const key = new Uint8Array(Buffer.from(digitsOf(secret), 'hex'));
    try {
      return await hsm.call(putCommand, { ...header, delegatedCapabilities, key }, what);
    } finally {
      key.fill(0);
    }
  },
  outputs: (hsm, object) => ({ key: refOf(hsm, object) }),
});
