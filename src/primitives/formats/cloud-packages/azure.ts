/**
 * BYOK packages for Azure Key Vault and Managed HSM. Source:
 * https://learn.microsoft.com/azure/key-vault/keys/byok-specification
 */
import { quoted } from '../../encoding/shell-word.ts';
import { CURVES } from '../../keys/key-record.ts';
import { CLOUD_KEY_NAMES } from './cloud-key-name.ts';
import { type CloudKey, type CloudService, HYBRID_SHA1, RSA_BITS, sourceUses, usesOfType } from './cloud-service.ts';
import { command, RUN_TAG } from './upload-script.ts';

/** The domains of Azure's clouds, as the `az` program knows them, with the name of the cloud. */
const CLOUDS: Readonly<Record<string, string>> = {
  'azure.net': 'AzureCloud',
  'usgovcloudapi.net': 'AzureUSGovernment',
  'azure.cn': 'AzureChinaCloud',
  // Microsoft's documentation for China names this domain for managed HSMs.
  'chinacloudapi.cn': 'AzureChinaCloud',
};
const DOMAINS = Object.keys(CLOUDS).join('|').replaceAll('.', '\\.');

/** The values of `--ops` for each attribute of the source key. A private key brings those of its public key along. */
const OPERATIONS = {
  aes: { encrypt: 'encrypt', decrypt: 'decrypt', wrap: 'wrapKey', unwrap: 'unwrapKey' },
  rsa: { sign: 'sign verify', decrypt: 'encrypt decrypt', unwrap: 'wrapKey unwrapKey' },
  ec: { sign: 'sign verify' },
} as const;

function operationsOf({ payload: { type, usage = {} } }: CloudKey): string {
  const operations = Object.entries(OPERATIONS[type as keyof typeof OPERATIONS]);
  return operations.flatMap(([name, words]) => (usage[name as keyof typeof usage] === true ? [words] : [])).join(' ');
}

export const azure = (title: string, host: string, option: string, importsAes: boolean): CloudService => ({
  title,
  destination: 'the id of the key exchange key, https://…/keys/NAME/VERSION',
  pattern: new RegExp(`^https://(\\w[\\w-]*)\\.${host}\\.(${DOMAINS})/keys/[\\w-]+/\\w+$`),
  names: CLOUD_KEY_NAMES.azure,
  wrappingKeyBits: RSA_BITS,
  extension: '.byok',
  mechanisms: () => [HYBRID_SHA1],
  keyType({ payload: { type, bits, curve } }) {
    if (type === 'aes') return importsAes ? 'oct' : undefined;
    if (type === 'rsa') return RSA_BITS.includes(bits) ? 'RSA' : undefined;
    return type === 'ec' && CURVES.some((known) => known === curve) ? 'EC' : undefined;
  },
  uses: (key) => usesOfType(key).filter((use) => sourceUses(key).includes(use)),
  content: ({ destination, bytes }) =>
    Buffer.from(
      JSON.stringify({
        schema_version: '1.0.0',
        header: { kid: destination, alg: 'dir', enc: 'CKM_RSA_AES_KEY_WRAP' },
        ciphertext: Buffer.from(bytes).toString('base64url'),
        generator: 'keyferry',
      }),
    ),
  commands(content, file) {
    const { name, payload, keyType, run, parts } = content;
    const [vault = '', domain = ''] = parts;
    const key = `${option} ${vault} --name ${quoted(name)}`;
    const curve =
      payload.curve === undefined ? '' : ` --curve ${payload.curve === 'secp256k1' ? 'P-256K' : payload.curve}`;
    const importKey = command(
      '  ',
      `az keyvault key import ${key} --kty ${keyType}${curve}`,
      `--ops ${operationsOf(content)} --tags ${RUN_TAG}=${run}`,
      `--byok-file ${file} --output none`,
    );
    return `# The az program must be logged in to this cloud: az cloud set --name ${CLOUDS[domain]}
# An import under an existing name would add a version to that key, so the script looks first.
if exists 'KeyNotFound' az keyvault key show ${key} --query 'tags."${RUN_TAG}"' --output tsv; then
  [ "$answer" = ${run} ] || taken 'it does not come from this package'
else
  ${importKey}
fi
versions=$(az keyvault key list-versions ${key} --query '[].kid' --output tsv)
[ "$(printf '%s\\n' "$versions" | wc -l)" -eq 1 ] ||
  stop 'The key has several versions. If nobody has rotated it, two imports have met: look at each version before you use the key.'`;
  },
});
