/**
 * The text of README.txt in a parcel. Somebody who finds the folder in ten years may have neither keyferry nor the HSM.
 */
import { openingCommands } from './opening-commands.ts';
import { ALGORITHMS, type PackingMechanism } from './p11wrap-form.ts';

export const README_FILE = 'README.txt';

const HEADING = 'WHAT THIS FOLDER IS';

/** False for a README.txt that people have written themselves. */
export const isBackupReadme = (text: string): boolean => text.includes(HEADING);

const WHAT = `\
${HEADING}

Each file that ends in .wrap holds one key of an HSM (hardware security module). The key is encrypted. Only the private key that belongs to the
public key in to.pem can open it. Keep the other files too: the lists (list-*.txt) show whether a key file was lost or changed.
NAME.2.wrap holds the same key as NAME.wrap, with later certificates or attributes. Use the file with the highest number.
Each file that ends in .object holds a certificate, a public key or a data object. Use the one with the highest number, and the playbook
hsm-restore-objects. In the file of a data object, WRAPPED KEY is an AES-256 key under RSA-OAEP with SHA-1. ENCRYPTED DATA is the value, followed by
its SHA-256, under this key in CTR mode with an IV of zeros.

To see which keys there are, type this in the folder. A label that begins with 0x is the label in hex:

    grep -E '^CKA_(LABEL|CLASS|KEY_TYPE)' *.wrap

TO PUT THE KEYS INTO AN HSM

The HSM must have the private key. With keyferry, use its playbook hsm-restore. Without keyferry, pkcs11-tools 3 can do it, one file at a time:

    p11unwrap -l PKCS11_LIBRARY -f FILE.wrap -w LABEL_OF_PRIVATE_KEY
`;

const IN_DEVICE = `
WITHOUT THIS HSM

The private key was generated in an HSM and cannot leave it. If this HSM and all its own backups are lost, nobody can open the files.
`;

const WITH_CUSTODIANS = `
WHO HAS THE PRIVATE KEY

People (custodians) keep it in a file, PRIVATE_KEY.pem below. This command prints nothing if a file is the right one:

    openssl pkey -in PRIVATE_KEY.pem -pubout | diff -b - to.pem

To put the keys into an HSM, first import the private key there, for example with pkcs11-tool of OpenSC:

    pkcs11-tool --module PKCS11_LIBRARY --login --write-object PRIVATE_KEY.pem --type privkey --label backup --id 01 --usage-wrap --sensitive

TO OPEN ONE KEY WITHOUT AN HSM

Look for the line Wrapping-Algorithm in the file of the key. It says which of the following commands are right. Type them in a shell of Linux, in this
folder.
`;

const END = '# ---- end of the commands ----';

/** `mechanisms`: those that occur in the folder. `hasCustodians`: people have the private key. */
export function readmeText(mechanisms: readonly PackingMechanism[], hasCustodians: boolean): string {
  const commands = mechanisms.map(
    (mechanism) => `
IF THE LINE IS  Wrapping-Algorithm: ${ALGORITHMS[mechanism]}

${openingCommands(mechanism)}${END}
`,
  );
  return [WHAT, ...(hasCustodians ? [WITH_CUSTODIANS, ...commands] : [IN_DEVICE])].join('');
}
