/**
 * BYOK packages for the transit engine of HashiCorp Vault and OpenBao. Source:
 * https://openbao.org/docs/secrets/transit/key-wrapping-guide
 */
import { quoted } from '../../encoding/shell-word.ts';
import type { NamedCurve } from '../../keys/key-record.ts';
import { CLOUD_KEY_NAMES } from './cloud-key-name.ts';
import {
  base64,
  type CloudService,
  HYBRID_SHA1,
  HYBRID_SHA256,
  isHmacKey,
  RSA_BITS,
  usesOfType,
} from './cloud-service.ts';
import { command } from './upload-script.ts';

const CURVES: Readonly<Partial<Record<NamedCurve, string>>> = {
  'P-256': 'ecdsa-p256',
  'P-384': 'ecdsa-p384',
  'P-521': 'ecdsa-p521',
  Ed25519: 'ed25519',
};

export const transit = (title: string, program: 'vault' | 'bao'): CloudService => ({
  title,
  destination: 'the path of the transit engine, usually transit',
  pattern: /^\w[\w-]*(?:\/[\w-]+)*$/,
  names: CLOUD_KEY_NAMES.transit,
  wrappingKeyBits: [4096],
  extension: '.b64',
  mechanisms: () => [HYBRID_SHA256, HYBRID_SHA1],
  keyType({ payload }) {
    const { type, bits, curve } = payload;
    if (curve !== undefined) return CURVES[curve];
    if (type === 'aes') return bits === 128 || bits === 256 ? `aes${bits}-gcm96` : undefined;
    if (type === 'rsa') return RSA_BITS.includes(bits) ? `rsa-${bits}` : undefined;
    // HmacMinKeySize and HmacMaxKeySize in sdk/helper/keysutil/policy.go of both projects. 0: the length is not known.
    const isFitting = bits === 0 || (bits >= 256 && bits <= 4096);
    return isHmacKey(payload) && isFitting ? 'hmac' : undefined;
  },
  uses: usesOfType,
  fixedChoice: ({ allowsRotation }) =>
    `and ${allowsRotation ? 'may' : 'can never'} be rotated there; nobody can change allow_rotation later`,
  content: ({ bytes }) => Buffer.from(base64(bytes)),
  commands({ destination, name, mechanism, keyType, allowsRotation, run }, file) {
    const path = `${destination}/keys/${name}`;
    const importKey = command(
      '  ',
      `${program} write ${quoted(`${path}/import`)}`,
      `type=${keyType} hash_function=${mechanism === HYBRID_SHA1 ? 'SHA1' : 'SHA256'} allow_rotation=${allowsRotation}`,
      `ciphertext=@${file}`,
    );
    return `# The program must not repeat the import by itself: two imports that overlap become two versions of the key.
export VAULT_MAX_RETRIES=0${program === 'bao' ? ' BAO_MAX_RETRIES=0' : ''}

# Keys have no tags here. So a file beside the package records which key this script has imported.
receipt=${file}.imported
server="${run} ${program === 'bao' ? '${BAO_ADDR-} ${BAO_NAMESPACE-} ' : ''}\${VAULT_ADDR-} \${VAULT_NAMESPACE-}"
record() {
  printf '%s\\n' "$1" >"$receipt" || echo "Without $receipt, this script will not recognise the key again." >&2
}
look() {
  exists 'No value found' ${program} read -format=table ${quoted(path)} || return 1
  key=$(
    printf '%s\\n' "$server"
    printf '%s\\n' "$answer" | awk '$1 ~ /^(imported_key|key_size|keys|latest_version|type)$/ { $1 = $1; print }'
  )
}
has() {
  printf '%s\\n' "$key" | grep -qx "$1"
}

if look; then
  recorded=$(cat "$receipt" 2>/dev/null) || recorded=
  [ "$recorded" = "$key" ] || [ "$recorded" = "$server" ] || taken "it is not the key that $receipt records"
elif ${importKey} >/dev/null 2>"$errors"; then
  record "$server"
  look || stop 'The server has accepted the import, but does not show the key yet. Run this script again.'
else
  cat "$errors" >&2
  # A refusal has a status code below 502. Without one, the reply was lost, and the import may have taken effect.
  ! grep -Eq 'Code: (4..|50[01])' "$errors" || stop 'The server has refused the import. Fix the error above, then run this script again.'
  sleep 5
  look && has 'imported_key true' && has 'type ${keyType}' || stop 'The server shows no imported key. Run this script again.'
fi
has 'latest_version 1' ||
  stop 'The key has several versions. If nobody has rotated it, two imports have met: look at each version before you use the key.'
record "$key"`;
  },
});
