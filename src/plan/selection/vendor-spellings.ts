/** People paste lists of keys from the tools of their devices, and each tool has its own words for the same thing. */

/** The words have no separators, and neither `CKO` in front nor `object` behind. */
const CLASS_WORDS: Readonly<Record<string, readonly string[]>> = {
  // A YubiHSM has types instead of classes.
  secret: ['secret', 'secretkey', 'secrkey', 'symmetrickey', 'hmackey', 'otpaeadkey'],
  private: ['private', 'privatekey', 'privkey', 'asymmetrickey'],
  public: ['public', 'publickey', 'pubkey'],
  certificate: ['certificate', 'cert', 'x509certificate'],
  data: ['data'],
};

/** The position of each class is its value of CKA_CLASS. */
const CLASS_NUMBERS = ['data', 'certificate', 'public', 'private', 'secret'];

export const LISTED_CLASSES = Object.keys(CLASS_WORDS);

/** Returns keyferry's word for a class. Any other text only becomes lower case. */
export function readClass(text: string): string {
  const word = text.toLowerCase().replaceAll(/[\s_.-]|^cko|object$/g, '');
  if (/^(0x)?0*[0-4]$/.test(word)) return CLASS_NUMBERS[Number(word)] ?? word;
  return LISTED_CLASSES.find((name) => CLASS_WORDS[name]?.includes(word)) ?? text.toLowerCase();
}

/** Turns titles such as CKA_LABEL, OBJ_ATTR_ID and attributes.class into keyferry's. See `HeadingTest` for the form. */
export const plainTitle = (title: string): string =>
  title.replace(/^(?:cka |obj attr |object |attributes\.)(?=(?:label|id|class)$)/, '');
