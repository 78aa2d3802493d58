/** Advice for an Entrust nShield, which has no adapter of its own. docs/devices/pkcs11.md names the sources. */

/** Tokens show the manufacturer "nCipher Corp. Ltd", also with firmware 13. */
export const isNShield = ({ manufacturer }: { readonly manufacturer: string }): boolean =>
  /^nCipher/i.test(manufacturer);

/** `name` is the device that has received the keys. */
export const kmdataWarning = (name: string): string =>
  `${name} is an nShield, whose keys are files in the folder kmdata of the host that has created them; back up that folder, and copy it to the hosts of the applications, before the old keys are retired`;

export const EXPORTABLE_KEYS_HINT =
  'Add tokenkeys to CKNFAST_OVERRIDE_SECURITY_ASSURANCES, in the environment or in cknfastrc. Without it, an nShield stores no exportable key.';
