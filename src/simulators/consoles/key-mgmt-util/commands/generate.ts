/** The commands that generate keys, show their owners and delete them, and the list of curves. */
import { boolAttribute, ulongAttribute } from '../../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKM, CKO } from '../../../../adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../../../adapters/pkcs11/module/cryptoki.ts';
import { parametersOf } from '../../../../primitives/keys/curve.ts';
import type { Curve } from '../../../../primitives/keys/key-record.ts';
import { flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import { type CreationFlags, checkCreation, create, finishCreation, keyTemplate, OWNED_FLAGS } from '../creation.ts';
import { type KmuSession, kmuCommand, RETURN, refusalOf } from '../kmu-session.ts';
import { objectOrStatus } from './find.ts';

interface SecretType {
  readonly mechanism: number;
  readonly sizes: string;
  fits(bytes: number): boolean;
}

const SECRET_TYPES: Readonly<Record<number, SecretType>> = {
  [CKK.AES]: { mechanism: CKM.AES_KEY_GEN, sizes: '16, 24 or 32', fits: (bytes) => [16, 24, 32].includes(bytes) },
  [CKK.DES3]: { mechanism: CKM.DES3_KEY_GEN, sizes: '24', fits: (bytes) => bytes === 24 },
  [CKK.GENERIC_SECRET]: {
    mechanism: CKM.GENERIC_SECRET_KEY_GEN,
    sizes: 'up to 3583',
    fits: (bytes) => bytes >= 1 && bytes < 3584,
  },
};

const genSymKey = kmuCommand({
  name: 'genSymKey',
  summary: 'generate a symmetric key',
  flags: {
    t: flag.number.required('key type: 16 generic, 21 3DES, 31 AES'),
    s: flag.number.required('bytes'),
    l: flag.text.required('label'),
    nex: flag.switch,
    ...OWNED_FLAGS,
  },
  async run(k, flags) {
    checkCreation(k, flags);
    const { t: keyType, s: bytes } = flags;
    const type = SECRET_TYPES[keyType];
    if (type === undefined) throw new Misuse(`-t ${keyType}: use 16 (generic secret), 21 (3DES) or 31 (AES).`);
    if (!type.fits(bytes)) throw new Misuse(`-s ${bytes}: keys of this type have ${type.sizes} bytes.`);
    const call = 'Cfm3GenerateSymmetricKey';
    const template = keyTemplate(CKO.SECRET_KEY, keyType, flags);
    if (keyType !== CKK.DES3) template.push(ulongAttribute(CKA.VALUE_LEN, bytes));
    const key = await create(k, flags, call, () =>
      k.module.C_GenerateKey(k.loggedIn.session, { type: type.mechanism }, template),
    );
    k.returned(call);
    k.paragraph(`Symmetric Key Created.  Key Handle: ${k.handleOf(key)}`);
    await finishCreation(k, flags, key);
  },
});

const getKeyInfo = kmuCommand({
  name: 'getKeyInfo',
  summary: 'show who owns a key and with whom it is shared',
  flags: { k: flag.number.required('key handle') },
  async run(k, { k: handle }) {
    const call = 'Cfm3GetKey';
    const info = await k.call(call, () => k.anyNode.keyInfo(handle));
    k.returned(call);
    k.lines(`\tOwned by user ${info.owner}`);
    if (info.sharedWith.length > 0) {
      k.paragraph(`also, shared to following ${info.sharedWith.length} user(s):`);
      k.paragraph(`\t ${info.sharedWith.join(', ')}`);
    }
    if (info.quorum > 0) k.lines(`\t ${info.quorum} Users need to approve to use/manage this key`);
  },
});

const deleteKey = kmuCommand({
  name: 'deleteKey',
  summary: 'delete a key',
  flags: { k: flag.number.required('key handle') },
  async run(k, { k: handle }) {
    const call = 'Cfm3DeleteKey';
    const login = k.loggedIn;
    if (handle === 0) throw new Misuse('0 is not a key handle (-k).');
    const object = objectOrStatus(k, handle);
    if (object === null) return;
    await k.call(
      call,
      () => k.module.C_DestroyObject(login.session, object),
      (error) => {
        const isOthers = refusalOf(error) !== null && k.anyNode.keyInfo(handle).owner !== login.userId;
        return isOthers ? RETURN.accessDenied : null;
      },
    );
    k.returned(call);
    k.status();
  },
});

/** The elliptic curves that genECCKeyPair accepts, with the numbers and names in the user guide. */
const CURVES: readonly { readonly number: number; readonly name: string; readonly curve: Curve }[] = [
  { number: 2, name: 'NID_X9_62_prime256v1', curve: 'P-256' },
  { number: 14, name: 'NID_secp384r1', curve: 'P-384' },
  { number: 16, name: 'NID_secp256k1', curve: 'secp256k1' },
];

/**
 * The tool knows the curves 1 to 17 (Oracle's manual of the same tool, "Listing ECC Curve IDs"). HSMs in FIPS mode
 * accept only those in CURVES.
 */
const LAST_CURVE = 17;

const CALL = 'Cfm3GenerateKeyPair';

/** Label and ID apply to both keys of a pair. Sharing, approvals and -nex apply only to the private key. */
const NAMING = { l: flag.text.required('label'), nex: flag.switch, ...OWNED_FLAGS };

/** `parameters` are the attributes that belong to the public key only. */
async function generatePair(
  k: KmuSession,
  flags: CreationFlags,
  [keyType, mechanism]: readonly [number, number],
  parameters: readonly Attribute[],
): Promise<void> {
  const { publicKey, privateKey } = await create(k, flags, CALL, () =>
    k.module.C_GenerateKeyPair(
      k.loggedIn.session,
      { type: mechanism },
      [...keyTemplate(CKO.PUBLIC_KEY, keyType, flags), ...parameters, boolAttribute(CKA.PRIVATE, true)],
      keyTemplate(CKO.PRIVATE_KEY, keyType, flags),
    ),
  );
  k.returned(CALL);
  k.paragraph(
    `${CALL}:    public key handle: ${k.handleOf(publicKey)}    private key handle: ${k.handleOf(privateKey)}`,
  );
  await finishCreation(k, flags, privateKey);
}

const genRsaKeyPair = kmuCommand({
  name: 'genRSAKeyPair',
  summary: 'generate an RSA key pair',
  flags: {
    m: flag.number.required('modulus bits, 2048 or more'),
    e: flag.number.required('public exponent, odd, 65537 or more'),
    ...NAMING,
  },
  async run(k, flags) {
    checkCreation(k, flags);
    const { m: bits, e: exponent } = flags;
    if (bits < 2048 || bits > 4096 || bits % 256 !== 0)
      throw new Misuse(`-m ${bits}: use 2048 to 4096, in steps of 256.`);
    if (exponent < 65_537 || exponent % 2 === 0 || exponent > 0xffff_ffff)
      throw new Misuse(`-e ${exponent}: use an odd number, 65537 or more.`);
    const exponentBytes = Buffer.from(exponent.toString(16).padStart(exponent > 0xff_ffff ? 8 : 6, '0'), 'hex');
    await generatePair(
      k,
      flags,
      [CKK.RSA, CKM.RSA_X9_31_KEY_PAIR_GEN],
      [ulongAttribute(CKA.MODULUS_BITS, bits), { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array(exponentBytes) }],
    );
  },
});

const genEccKeyPair = kmuCommand({
  name: 'genECCKeyPair',
  summary: 'generate an elliptic curve key pair',
  flags: { i: flag.number.required('curve: 2 P-256, 14 P-384, 16 secp256k1'), ...NAMING },
  async run(k, flags) {
    checkCreation(k, flags);
    const number = flags.i;
    if (number < 1 || number > LAST_CURVE)
      throw new Misuse(`-i ${number}: this curve does not exist; see listECCCurveIds.`);
    const numbered = CURVES.find((each) => each.number === number);
    if (numbered === undefined) {
      k.refused(CALL, RETURN.policy);
      // The real tool shows this for a curve that FIPS mode forbids: the status of one HSM, and a message that does not
      // mention the curve.
      k.status(k.upNodes.slice(0, 1), RETURN.nodeUnavailable);
      k.terminal.note("No HSM is down. The vendor's tool shows this for a curve that HSMs in FIPS mode refuse.");
      return;
    }
    const parameters = [{ type: CKA.EC_PARAMS, value: parametersOf(numbered.curve) }];
    await generatePair(k, flags, [CKK.EC, CKM.EC_KEY_PAIR_GEN], parameters);
  },
});

const listEccCurveIds = kmuCommand({
  name: 'listECCCurveIds',
  summary: 'list the curves and their numbers',
  flags: {},
  run(k) {
    k.margin(
      'Description',
      '===========',
      'The following are HSM supported ECC CurveIds',
      ...CURVES.map(({ name, number }) => `      ${name.padEnd(31)} = ${number}`),
    );
  },
});

export const GENERATE_COMMANDS = [genSymKey, genRsaKeyPair, genEccKeyPair, listEccCurveIds, getKeyInfo, deleteKey];
