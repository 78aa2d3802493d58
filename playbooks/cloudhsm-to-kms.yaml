# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves keys from a CloudHSM cluster into AWS KMS. AES-256 and HMAC keys are wrapped with RSA-OAEP, private keys with the RSA-AES key
# wrap (docs/devices/pkcs11.md). No key is ever in plaintext on this computer.
#
#   keyferry plan playbooks/cloudhsm-to-kms.yaml -d playbooks/devices.kms.yaml -i prefix=payments-
#   keyferry run  playbooks/cloudhsm-to-kms.yaml -d playbooks/devices.kms.yaml -i prefix=payments-
#
# This moves keys, not data: see classic-to-kms.yaml.
keyferry: 1
playbook: cloudhsm-to-kms
title: Move exportable keys from a CloudHSM cluster into AWS KMS
devices:
  cluster: cloudhsm
  account: kms

inputs:
  prefix: { type: string, description: moves the keys whose label begins with this text }
  alias_prefix: { type: string, default: alias/keyferry/, description: "the alias of each KMS key is this text and the label of the key" }
  replace_alias: { type: boolean, default: false, description: allows an alias to be taken from a KMS key with another source }
  compare_material: { type: boolean, default: false, description: "allows a KMS key in the column kms-key that has material already; KMS refuses the import if that is other material" }
  usage:
    type: string
    enum: [none, SIGN_VERIFY, ENCRYPT_DECRYPT, KEY_AGREEMENT]
    default: none
    description: "the usage of the KMS key if the private key has several uses; none: the plan blocks such keys"
  administrators: { type: string, default: "", description: "ARNs that may administer the keys, separated by commas; empty: the IAM policies of the account decide" }
  users: { type: string, default: "", description: "ARNs or AWS services that may use the keys, separated by commas; empty: the IAM policies of the account decide" }
  tags: { type: string, default: "", description: "tags for the KMS keys: team=payments, stage=test" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, because KMS knows none" }
  multi_region:
    type: string
    enum: [any, "yes"]
    default: any
    description: "yes: the new KMS keys can be replicated into other Regions with kms-replicate. A KMS key can never change this"
  hmac_hash:
    type: string
    enum: [none, sha224, sha256, sha384, sha512]
    default: none
    description: "the hash that applications use with HMAC keys whose source names none. A KMS key can never change it; none: the length decides"
  wrapping_key: { type: string, enum: [RSA_2048, RSA_3072, RSA_4096], default: RSA_2048, description: the size of the wrapping keys of KMS }
  expires:
    type: string
    default: keep
    description: "when KMS deletes the material: 90d, 12h, a date with time zone, or never; keep: new keys never expire, and others keep their expiry"
  verify:
    type: string
    enum: [re-import, functional]
    default: re-import
    description: "for AES keys: re-import proves that KMS has the same key; functional only tests that KMS can use it"
  aes_bits: { type: integer, enum: [128, 256], default: 256, description: "the length of the AES keys to move. AWS KMS accepts 256 bits, and in the China Regions 128" }

keys:
  from: cluster
  # The keys that KMS supports. Of a key pair, only the private key moves, because KMS computes the public key from it.
  where: >-
    key.label.startsWith(inputs.prefix)
    && (key.class == "private" || key.class == "secret" && key.type != "des3" && (key.type != "aes" || key.bits == inputs.aes_bits))

each:
  - do: cluster.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip

  - id: kms_key
    do: account.create-key
    with:
      like: "${{ key }}"
      usage-if-unclear: "${{ inputs.usage }}"
      hmac-hash: "${{ inputs.hmac_hash }}"
      administrators: "${{ inputs.administrators }}"
      users: "${{ inputs.users }}"
      tags: "${{ inputs.tags }}"
      multi-region: "${{ inputs.multi_region }}"
      compare-material: "${{ inputs.compare_material }}"
  - id: parameters
    do: account.get-import-parameters
    with:
      key: "${{ steps.kms_key.key }}"
      like: "${{ key }}"
      mechanism: "${{ key.class == 'private' ? 'rsa-aes-kwp-sha256' : 'rsa-oaep-sha256' }}"
      wrapping-key-spec: "${{ inputs.wrapping_key }}"
  - id: wrapper
    do: cluster.import-public-key
    with: { public-key: "${{ steps.parameters.public_key }}", label: kms-import, purpose: wrapping }
  - id: wrapped
    do: cluster.wrap-key
    with:
      key: "${{ key }}"
      wrapping-key: "${{ steps.wrapper.key }}"
      mechanism: "${{ key.class == 'private' ? 'rsa-aes-kwp-sha256' : 'rsa-oaep-sha256' }}"
  - id: imported
    do: account.import-key-material
    with:
      key: "${{ steps.kms_key.key }}"
      like: "${{ key }}"
      allow-lost: "${{ inputs.allow_lost }}"
      wrapped-key: "${{ steps.wrapped.data }}"
      parameters: "${{ steps.parameters.parameters }}"
      expires: "${{ inputs.expires }}"

  # A private key is compared by its public key, an HMAC key of 256 bits by a MAC. For other secrets, see classic-to-kms.yaml.
  - do: verify.same-key
    when: 'key.class == "private" || key.type != "aes" && key.bits == 256 && (key.hmac_hash == "" ? inputs.hmac_hash : key.hmac_hash) != "sha224"'
    with: { source: "${{ key }}", target: "${{ steps.imported.key }}" }
  - when: >-
      key.type == "aes" ? inputs.verify == "re-import"
      : key.class == "secret" && (key.bits != 256 || (key.hmac_hash == "" ? inputs.hmac_hash : key.hmac_hash) == "sha224")
    steps:
      - id: control
        do: account.refuse-other-material
        with: { key: "${{ steps.imported.key }}", wrapping-key-spec: "${{ inputs.wrapping_key }}" }
      - id: parameters_again
        do: account.get-import-parameters
        with: { key: "${{ steps.imported.key }}", like: "${{ key }}", mechanism: rsa-oaep-sha256, wrapping-key-spec: "${{ inputs.wrapping_key }}" }
      - id: wrapper_again
        do: cluster.import-public-key
        with: { public-key: "${{ steps.parameters_again.public_key }}", label: kms-import, purpose: wrapping }
      - id: wrapped_again
        do: cluster.wrap-key
        with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper_again.key }}", mechanism: rsa-oaep-sha256 }
      - do: account.confirm-material
        with:
          key: "${{ steps.imported.key }}"
          wrapped-key: "${{ steps.wrapped_again.data }}"
          parameters: "${{ steps.parameters_again.parameters }}"
          control: "${{ steps.control.refusal }}"
  - do: account.check-usable
    with: { key: "${{ steps.imported.key }}" }

  # From here on, applications that use the alias use the new key. The alias is never taken from another source unless replace_alias
  # is true.
  - do: account.point-alias
    with:
      alias: "${{ inputs.alias_prefix + key.plain_name }}"
      earlier-alias: "${{ inputs.alias_prefix + key.plain_label }}"
      key: "${{ steps.imported.key }}"
      like: "${{ key }}"
      replace: "${{ inputs.replace_alias }}"

after-each:
  - do: cluster.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: cluster.delete-key
    with: { key: "${{ steps.wrapper_again.key }}" }

policy:
  concurrency: 16 # KMS gives out at most one import token per second, so more keys would only wait
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
