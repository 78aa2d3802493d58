/**
 * BYOK packages for Oracle Cloud. Source: https://docs.oracle.com/iaas/Content/KeyManagement/Tasks/importingkeys.htm
 */
import { quoted } from '../../encoding/shell-word.ts';
import { CLOUD_KEY_NAMES } from './cloud-key-name.ts';
import { base64, type CloudService, HYBRID_SHA256, RSA_BITS, usesOfType } from './cloud-service.ts';
import { command, RUN_TAG } from './upload-script.ts';

/**
 * Oracle documents RSA-OAEP for AES keys. Its API describes the RSA-AES key wrap for private keys and does not forbid
 * it for AES keys, which a YubiHSM can wrap in no other way.
 */
const OAEP = 'rsa-oaep-sha256';

export const oracle: CloudService = {
  title: 'Oracle Cloud Vault',
  destination: 'compartment and management endpoint, ocid1.compartment…@https://…',
  pattern: /^(ocid1\.(?:compartment|tenancy)\.[\w.-]+)@(https:\/\/[\w.-]+)$/,
  names: CLOUD_KEY_NAMES.oracle,
  wrappingKeyBits: [4096],
  extension: '.json',
  mechanisms: ({ payload }) => (payload.type === 'aes' ? [OAEP, HYBRID_SHA256] : [HYBRID_SHA256]),
  keyType({ payload: { type, bits } }) {
    // The import must state the length.
    if (type === 'aes') return bits === 0 ? undefined : 'AES';
    return type === 'rsa' && RSA_BITS.includes(bits) ? 'RSA' : undefined;
  },
  uses: usesOfType,
  content: ({ mechanism, bytes }) =>
    Buffer.from(
      JSON.stringify({
        keyMaterial: base64(bytes),
        wrappingAlgorithm: mechanism === OAEP ? 'RSA_OAEP_SHA256' : 'RSA_OAEP_AES_SHA256',
      }),
    ),
  commands({ name, payload, keyType, run, parts: [compartment = '', endpoint = ''] }, file) {
    // A literal of JMESPath is JSON between backticks.
    const literal = `\`${JSON.stringify(name).replaceAll('`', '\\u0060')}\``;
    const query = `data[?"display-name"==${literal} && "lifecycle-state"!=\`"DELETED"\`].id`;
    const importKey = command(
      '  ',
      `oci kms management key import --endpoint ${endpoint} --compartment-id ${compartment}`,
      `--display-name=${quoted(name)} --protection-mode HSM --freeform-tags '${JSON.stringify({ [RUN_TAG]: run })}'`,
      `--key-shape '${JSON.stringify({ algorithm: keyType, length: payload.bits / 8 })}'`,
      `--wrapped-import-key file://${file} --query data.id --raw-output`,
    );
    return `field() {
  oci kms management key get --endpoint ${endpoint} --key-id "$id" --query "data.$1" --raw-output
}

# Names need not be unique here, so a second import would create a second key.
keys=$(oci kms management key list --endpoint ${endpoint} --compartment-id ${compartment} \\
  --all --output json --query ${quoted(query)})
id=
for id in $(printf '%s\\n' "$keys" | grep -o 'ocid1\\.[^"]*'); do
  tag=$(field '"freeform-tags"."${RUN_TAG}"')
  [ "$tag" = ${run} ] || taken 'it does not come from this package'
done
if [ -z "$id" ]; then
  id=$(${importKey})
fi
while :; do
  state=$(field '"lifecycle-state"')
  case $state in
    ENABLED) break ;;
    CREATING | ENABLING | UPDATING) pause ;;
    *) stop "The key $id cannot be used: $state" ;;
  esac
done`;
  },
};
