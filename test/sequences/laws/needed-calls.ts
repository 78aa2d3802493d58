/** Lists the kinds of calls that the small migration of the sixth law needs. Without any other kind, it must finish. */

import { CKR } from '../../../src/adapters/pkcs11/module/constants.ts';

interface NeededCalls {
  readonly why: string;
  readonly kinds: RegExp;
  /** Set if the call is needed only when the device refuses it with this code. */
  readonly code?: number;
  /** True if no plan can block the objects beforehand, so that a run or the whole command may fail. */
  readonly mayFail?: true;
  /** True if the refusal can look like a device without session objects. The plan must then admit its doubt. */
  readonly mayPreventTrial?: true;
  /** Words with which a screen may say what to allow, in place of the name of the call. */
  readonly advice?: readonly string[];
}

const USES = 'ENCRYPT|DECRYPT|SIGN|VERIFY|WRAP|UNWRAP|EXTRACTABLE';
const NAMES = 'KEY_TYPE|ID|LABEL';
const PROTECTION = 'TOKEN|PRIVATE|SENSITIVE';
const CONTENT = 'VALUE|VALUE_LEN|MODULUS|PUBLIC_EXPONENT|EC_PARAMS|EC_POINT';

export const NEEDED_CALLS: readonly NeededCalls[] = [
  {
    why: 'the device cannot be opened',
    kinds: / C_(GetSlotList|GetTokenInfo|GetMechanismList|OpenSession|Login)$/,
    mayFail: true,
  },
  {
    why: 'a run creates, wraps and deletes stored objects, and a plan cannot try that',
    kinds: / token [A-Z_]+$/,
    mayFail: true,
  },
  {
    why: 'the old objects and the canaries must be known',
    kinds: new RegExp(`^source C_GetAttributeValue (${USES}|DERIVE|${NAMES}|${PROTECTION}|${CONTENT})$`),
    mayFail: true,
  },
  {
    why: 'each new object is read back',
    kinds: new RegExp(`^target C_GetAttributeValue (${USES}|DERIVE|${NAMES}|${PROTECTION}|${CONTENT})$`),
  },
  { why: 'the unwrapping key must have been generated on the target', kinds: /^target C_GetAttributeValue LOCAL$/ },
  {
    why: 'an unknown restriction is lost only with consent',
    kinds:
      /^source C_GetAttributeValue (ALLOWED_MECHANISMS|ALWAYS_AUTHENTICATE|WRAP_WITH_TRUSTED|\w+ABLE|\w+_TEMPLATE|\w+_DATE)$/,
  },
  {
    why: 'an unknown mark of trust is lost only with consent',
    kinds: /^source C_GetAttributeValue TRUSTED$/,
    advice: ['keeps failing to read the value'],
  },
  {
    why: 'this code says that the device lacks the function, so it would refuse a successor too',
    kinds: /^target C_GenerateKeyPair session PRIVATE_KEY$/,
    code: CKR.FUNCTION_NOT_SUPPORTED,
  },
  { why: 'nothing else shows objects of unknown classes', kinds: /^source C_FindObjectsInit any class$/ },
  {
    why: 'the simulator has no other signature that could prove a P-256 key',
    kinds: / C_Sign ECDSA_SHA256$/,
    advice: ['allow ECDSA'],
  },
  {
    why: 'a failed trial promises nothing',
    kinds: /^(source C_WrapKey|target C_UnwrapKey) session |^target C_CreateObject session CERTIFICATE$/,
  },
  {
    why: 'canaries, wrapping pairs and successors are generated',
    kinds: /^(source C_GenerateKey|target C_GenerateKeyPair) \w+_GEN$/,
  },
  { why: 'a private key travels under an ephemeral AES key', kinds: /^source C_GenerateKey session SECRET_KEY$/ },
  {
    why: 'even the plainest keys need the attribute',
    kinds: new RegExp(` template (${PROTECTION}|EXTRACTABLE|VALUE_LEN)$`),
    mayPreventTrial: true,
  },
  {
    why: 'new objects need the attribute',
    kinds: new RegExp(
      ` template (CLASS|${USES}|${NAMES}|${PROTECTION}|${CONTENT}|MODULUS_BITS|CERTIFICATE_TYPE|SUBJECT|ISSUER|SERIAL_NUMBER)$`,
    ),
  },
  { why: 'the simulator enables recovery by default', kinds: / template \w+_RECOVER$/ },
];
