/** BYOK packages for Google Cloud KMS. Source: https://docs.cloud.google.com/kms/docs/importing-a-key */
import { quoted } from '../../encoding/shell-word.ts';
import type { NamedCurve } from '../../keys/key-record.ts';
import { CLOUD_KEY_NAMES } from './cloud-key-name.ts';
import {
  type CloudKey,
  type CloudService,
  HYBRID_SHA1,
  HYBRID_SHA256,
  isHmacKey,
  RSA_BITS,
  sourceUses,
  usesOfType,
} from './cloud-service.ts';
import { command, RUN_TAG } from './upload-script.ts';

const EC: Readonly<Partial<Record<NamedCurve, string>>> = {
  'P-256': 'ec-sign-p256-sha256',
  'P-384': 'ec-sign-p384-sha384',
  secp256k1: 'ec-sign-secp256k1-sha256',
};

/** An HMAC key must be as long as the output of its hash. */
const HMAC: Readonly<Record<number, string>> = {
  160: 'hmac-sha1',
  224: 'hmac-sha224',
  256: 'hmac-sha256',
  384: 'hmac-sha384',
  512: 'hmac-sha512',
};

const SYMMETRIC = 'google-symmetric-encryption';
/**
 * Keys of 128 bits exist only for raw encryption, whose ciphertext other programs can read.
 * https://docs.cloud.google.com/kms/docs/raw-encryption
 */
const AES: Readonly<Record<number, string>> = { 128: 'aes-128-gcm', 256: SYMMETRIC };

function aesAlgorithm({ payload: { bits }, rawAes = 'none' }: CloudKey): string | undefined {
  return rawAes === 'none' || AES[bits] === undefined ? AES[bits] : `aes-${bits}-${rawAes}`;
}

const isSigning = (key: CloudKey): boolean => sourceUses(key).includes('sign');

function purposeOf(algorithm: string): string {
  if (algorithm === SYMMETRIC) return 'encryption';
  if (algorithm.startsWith('aes-')) return 'raw-encryption';
  if (algorithm.startsWith('hmac-')) return 'mac';
  return algorithm.includes('-sign-') ? 'asymmetric-signing' : 'asymmetric-encryption';
}

export const google: CloudService = {
  title: 'Google Cloud KMS',
  destination: 'the import job, projects/P/locations/L/keyRings/R/importJobs/J',
  pattern: /^projects\/([\w:.-]+)\/locations\/([\w-]+)\/keyRings\/([\w-]+)\/importJobs\/([\w-]+)$/,
  names: CLOUD_KEY_NAMES.google,
  wrappingKeyBits: [3072, 4096],
  extension: '.wrapped',
  mechanisms: () => [HYBRID_SHA256, HYBRID_SHA1],
  keyType(key) {
    const { type, bits, curve, algorithm = HMAC[bits] } = key.payload;
    if (type === 'aes') return aesAlgorithm(key);
    if (isHmacKey(key.payload)) return algorithm === HMAC[bits] ? algorithm : undefined;
    if (type === 'ec') return curve === undefined ? undefined : EC[curve];
    if (type !== 'rsa' || !RSA_BITS.includes(bits)) return undefined;
    return isSigning(key) ? `rsa-sign-${key.padding}-${bits}-sha256` : `rsa-decrypt-oaep-${bits}-sha256`;
  },
  uses(key) {
    if (key.payload.class === 'secret') return usesOfType(key);
    // A key pair has one purpose.
    return isSigning(key) ? ['sign'] : sourceUses(key).filter((use) => use === 'decrypt');
  },
  fixedChoice({ padding }, algorithm) {
    const [other, value] = padding === 'pss' ? ['PKCS#1 v1.5', 'pkcs1'] : ['PSS', 'pss'];
    const choice = algorithm.startsWith('rsa-sign')
      ? `; for signatures with ${other}, set signature-padding: ${value} or -i signature=${value}`
      : '';
    return `with the algorithm ${algorithm}, which nobody can change later${choice}`;
  },
  formatWarning(algorithm) {
    if (algorithm !== SYMMETRIC) return null;
    return 'in Google Cloud KMS, the key cannot decrypt anything that its source has encrypted; to keep such data readable, name its mode (gcm, cbc or ctr) with raw-aes or -i raw_aes=MODE';
  },
  content: ({ bytes }) => bytes,
  commands({ name, keyType, run, parts: [project = '', location = '', ring = '', job = ''] }, file) {
    const key = quoted(name);
    const create = command(
      '  ',
      `kms keys create ${key} --labels ${RUN_TAG}=${run}`,
      `--purpose ${purposeOf(keyType)} --default-algorithm ${keyType}`,
      '--protection-level hsm --import-only --skip-initial-version-creation',
    );
    const importVersion = command(
      '  ',
      `kms keys versions import --key ${key} --import-job ${job} --algorithm ${keyType}`,
      `--wrapped-key-file ${file} --format 'value(name.basename())'`,
    );
    const setPrimary = `
# An imported version does not become the primary one by itself, and a key without a primary version cannot encrypt.
primary=$(kms keys describe ${key} --format 'value(primary.name)')
[ -n "$primary" ] || kms keys set-primary-version ${key} --version "$version" >/dev/null`;
    return `kms() {
  gcloud kms "$@" --project ${quoted(project)} --location ${location} --keyring ${ring}
}

require_job() {
  job=$(kms import-jobs describe ${job} --format 'value(state)')
  [ "$job" = ACTIVE ] ||
    stop "The import job is $job, and nothing was imported. A job expires after three days; then pack the keys again with a new job."
}

version=
if exists NOT_FOUND kms keys describe ${key} --format 'value(importOnly,versionTemplate.algorithm,labels.${RUN_TAG})'; then
  [ "$(printf '%s\\n' "$answer" | cut -f 1,2 | tr '\\t' ' ')" = 'True ${keyType.toUpperCase().replaceAll('-', '_')}' ] ||
    taken 'it is not an import-only key with the algorithm ${keyType}'
  label=$(printf '%s\\n' "$answer" | cut -f 3)
  versions=$(kms keys versions list --key ${key} --format 'value(name.basename(),state,importJob.basename())')
  versions=$(printf '%s\\n' "$versions" | awk '$2 != "IMPORT_FAILED"')
  if [ -z "$versions" ]; then
    # The key has never had material, for example because an earlier import has failed.
    require_job
    [ "$label" = ${run} ] || kms keys update ${key} --update-labels ${RUN_TAG}=${run} >/dev/null
  else
    # After a repeated import, the operator may have disabled any of the versions.
    version=$(printf '%s\\n' "$versions" | awk '$3 == "${job}" && (own == "" || $2 == "ENABLED") { own = $1 } END { print own }')
    [ -n "$version" ] && [ "\${label:-${run}}" = ${run} ] || taken 'it does not come from this package'
  fi
else
  require_job
  # Nobody can change the algorithm ${keyType} after the import.
  ${create}
fi
if [ -z "$version" ]; then
  version=$(${importVersion})
fi
while :; do
  state=$(kms keys versions describe "$version" --key ${key} --format 'value(state,importFailureReason)')
  case $state in
    ENABLED*) break ;;
    PENDING_IMPORT*) pause ;;
    *) stop "Version $version cannot be used: $state" ;;
  esac
done
# gcloud repeats a request after some errors, and each import that arrives adds a version.
versions=$(kms keys versions list --key ${key} --format 'value(name.basename(),state,importJob.basename())')
extra=$(printf '%s\\n' "$versions" |
  awk -v own="$version" '$1 != own && $3 == "${job}" && $2 !~ /^(IMPORT_FAILED|DISABLED|DESTROY)/ { printf " %s", $1 }')
[ -z "$extra" ] ||
  stop "The key has several versions from this import job, probably because gcloud has repeated the import. Keep the version that is primary or in use, disable the others, and repeat this script. The versions are: $version$extra"${keyType === SYMMETRIC ? setPrimary : ''}`;
  },
};
