/**
 * Finds optional attributes that a device refuses without saying that the template is the cause. After such a failure,
 * a token object may exist, so only session objects can try other templates.
 */
import { parametersOf } from '../../../primitives/keys/curve.ts';
import { boolAttribute, boolAttributes, boolOf } from '../module/attribute-codec.ts';
import { CKA, CKM } from '../module/constants.ts';
import type { Attribute } from '../module/cryptoki.ts';
import { discard, provenRefusal } from '../module/optional-calls.ts';
import { leaveOut } from '../objects/template.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';

/** The uses that templates only disable, each with the half of a pair that has it. */
const OPTIONAL_USES = [
  { type: CKA.SIGN_RECOVER, half: 'privateKey' },
  { type: CKA.VERIFY_RECOVER, half: 'publicKey' },
  { type: CKA.DERIVE, half: 'privateKey' },
] as const;

type OptionalUse = (typeof OPTIONAL_USES)[number];

const TESTS = new Answers<boolean>();

/**
 * Leaves a refused attribute out of all later templates, if the use is off without it too. Returns true if there is
 * such an attribute. Throws CryptokiError.
 */
export async function dropRefusedAttributes(token: Token): Promise<boolean> {
  if (!token.isProbing || !token.mechanisms.has(CKM.EC_KEY_PAIR_GEN)) return false;
  return await TESTS.get(token, 'optional', async () => {
    let hasDropped = false;
    for (const use of OPTIONAL_USES) {
      const withAttribute = () => generate(token, use, [boolAttribute(use.type, false)]);
      if ((await provenRefusal(withAttribute, () => generate(token, use, []))) === null) continue;
      leaveOut(token, use.type);
      hasDropped = true;
    }
    return hasDropped;
  });
}

/** Generates a temporary pair. Returns null if the pair has the use. */
async function generate(token: Token, { type, half }: OptionalUse, more: readonly Attribute[]): Promise<'off' | null> {
  const templates = {
    publicKey: [boolAttribute(CKA.TOKEN, false), { type: CKA.EC_PARAMS, value: parametersOf('P-256') }],
    privateKey: [...boolAttributes({ TOKEN: false, PRIVATE: true, SENSITIVE: true })],
  };
  templates[half].push(...more);
  const pair = await token.pool.use((session) =>
    token.module.C_GenerateKeyPair(session, { type: CKM.EC_KEY_PAIR_GEN }, templates.publicKey, templates.privateKey),
  );
  try {
    const [reading] = await token.read(pair[half], [type]);
    return boolOf(reading?.value ?? null) === true ? null : 'off';
  } finally {
    await discard(token, pair.publicKey, pair.privateKey);
  }
}
