/**
 * generate-material generates new key material for a key service, which gets a wrapped copy. The HSM keeps the new key,
 * because the service may lose its copy and then needs the same material again. The label of the new key identifies it:
 * a second call with the same label finds the first key.
 */
import type { Finding } from '../../../../device/adapter.ts';
import { block, done, note } from '../../../../device/kit/action.ts';
import { key, label } from '../../../../device/kit/arguments.ts';
import { CREATES_KEY } from '../../../../device/kit/create-object.ts';
import { generationId } from '../../../../device/services/generation.ts';
import { labelHex } from '../../../../primitives/keys/key-record.ts';
import { type LastingArgsOf, object } from '../../../../primitives/schema/shape.ts';
import {
  generateSecretKey,
  generationProblem,
  KEY_GENERATION_USAGE,
  type NewSecretKey,
  NO_USAGE,
  secretKeyTemplate,
} from '../../actions/generate-key.ts';
import { pkcs11Creation } from '../../objects/creation.ts';
import { labelsIn, nameOf, type ObjectName } from '../../objects/object-index.ts';
import { differences } from '../../objects/template.ts';
import type { Token } from '../../token.ts';

const input = object({ like: key('The key of the service that will get the new material'), label });
type Args = LastingArgsOf<typeof input>;

const nameFor = ({ like, label: text }: Args): ObjectName => ({
  class: 'secret',
  type: 'aes',
  id: generationId(like.locator, text),
  label: labelHex(text),
});

/** With the usage of an ordinary key, so that copies of the key on other HSMs can be compared with it. */
const materialFor = ({ like, label: text }: Args): NewSecretKey => ({
  type: 'aes',
  bits: like.record?.bits ?? 256,
  label: labelHex(text),
  attributes: { private: true, sensitive: true, extractable: true, ...NO_USAGE, ...KEY_GENERATION_USAGE.aes },
});

function problemOf(token: Token, args: Args): string | null {
  if (args.like.locator.type !== 'aes') return 'only symmetric keys can get new material';
  return generationProblem(token, materialFor(args));
}

function findingFor(token: Token, args: Args): Finding {
  const problem = problemOf(token, args);
  if (problem !== null) return block(problem);
  const name = nameFor(args);
  if (token.index.handles(nameOf(name)).length > 0)
    return {
      level: 'duplicate',
      reason: `${token.name} has "${args.label}" already`,
      outputs: { key: token.ref(name) },
    };
  // Applications that find their key by its label must never get the new one by mistake.
  return token.index.derived(labelsIn).has(name.label)
    ? block(`${token.name} has another key with the label "${args.label}"; choose another label`)
    : note(`gets new material, which ${token.name} keeps as "${args.label}"`);
}

export const generateMaterial = pkcs11Creation({
  spec: {
    name: 'generate-material',
    summary: 'Generate new material for the key of a key service, and keep it',
    input,
    ...CREATES_KEY,
    unique: ['label'],
    role: { kind: 'renew', like: 'like', key: 'key' },
  },
  previewAll: (token, calls) =>
    token.guard('reading', 'look for existing material', async () => {
      await token.ensureIndexed();
      return calls.map(({ like, label: text }) =>
        like === undefined || text === undefined ? [] : [findingFor(token, { like, label: text })],
      );
    }),
  target: (_token, args) => {
    const { type, id, label: text } = nameFor(args);
    return { classes: ['secret'], type, id, label: text, isOnlyOne: true };
  },
  async create(token, { args }, { id }) {
    const problem = problemOf(token, args);
    if (problem !== null) throw token.fail('capability-missing', `${problem}.`);
    return [await generateSecretKey(token, materialFor(args), id)];
  },
  async compare(token, { args }, { name, handles: [handle] }) {
    const template = secretKeyTemplate(token, materialFor(args), name.id);
    return done({ key: token.ref(name) }, await differences(token, handle, template));
  },
});
