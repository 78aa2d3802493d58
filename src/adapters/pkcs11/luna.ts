/** Advice for a Thales Luna, which people also reach through the adapter pkcs11. */

/**
 * Partitions and HA groups have "Luna" in their model, and those of Luna Cloud HSM show "Cryptovisor7". Other products
 * of the vendor share the manufacturer.
 */
export const isLuna = ({ adapter, model = '' }: { readonly adapter?: string; readonly model?: string }): boolean =>
  adapter === 'luna-classic' || /luna|cryptovisor/i.test(model);

/**
 * Sources: Luna 7 partition administration guide, "Scalable Key Storage", and Luna 6 SDK guide, "About Secure Identity
 * Management".
 */
export const outsideKeysWarning = (name: string): string =>
  `keyferry cannot see keys that applications keep outside the partition of ${name}, as SKS or SIM blobs. They are lost with it, so ask the owner of each application first.`;

/** A Crypto User logs in with another user type (ThalesGroup/luna-samples, Crypto_User_Login.c). */
export const LUNA_ROLE_ADVICE =
  "keyferry logs in to a Luna as its Crypto Officer, so a Crypto User's password counts as a wrong one.";
