# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves RSA and EC private keys from a YubiHSM 2 (firmware 2.4 or later) into AWS KMS. The YubiHSM wraps each key under a public key
# of KMS, and only KMS can unwrap it. No key is ever in plaintext on this computer.
#
#   keyferry plan playbooks/yubihsm-to-kms.yaml -d playbooks/devices.yubihsm.yaml -i prefix=payments-
#   keyferry run  playbooks/yubihsm-to-kms.yaml -d playbooks/devices.yubihsm.yaml -i prefix=payments-
#
# AES keys need yubihsm-to-kms-symmetric.yaml. docs/devices/yubihsm.md lists which key can move where.
keyferry: 1
playbook: yubihsm-to-kms
title: Move exportable RSA and EC keys from a YubiHSM into AWS KMS
devices:
  token: yubihsm
  account: kms

inputs:
  prefix: { type: string, description: moves the keys whose label begins with this text }
  alias_prefix: { type: string, default: alias/keyferry/, description: "the alias of each KMS key is this text and the label of the key" }
  replace_alias: { type: boolean, default: false, description: allows an alias to be taken from a KMS key with another source }
  usage:
    type: string
    enum: [none, SIGN_VERIFY, ENCRYPT_DECRYPT, KEY_AGREEMENT]
    default: none
    description: "the usage of the KMS key if the private key has several uses; none: the plan blocks such keys"
  administrators: { type: string, default: "", description: "ARNs that may administer the keys, separated by commas; empty: the IAM policies of the account decide" }
  users: { type: string, default: "", description: "ARNs or AWS services that may use the keys, separated by commas; empty: the IAM policies of the account decide" }
  tags: { type: string, default: "", description: "tags for the KMS keys: team=payments, stage=test" }
  multi_region:
    type: string
    enum: [any, "yes"]
    default: any
    description: "yes: the new KMS keys can be replicated into other Regions with kms-replicate. A KMS key can never change this"
  wrapping_key: { type: string, enum: [RSA_2048, RSA_3072, RSA_4096], default: RSA_2048, description: the size of the wrapping keys of KMS }
  expires:
    type: string
    default: keep
    description: "when KMS deletes the material: 90d, 12h, a date with time zone, or never; keep: new keys never expire, and others keep their expiry"
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as purpose" }

keys:
  from: token
  # The keys that KMS supports. An RSA wrap key (unwrap is true) stays on the device.
  where: >-
    key.class == "private" && !key.unwrap && key.label.startsWith(inputs.prefix)
    && (key.type == "rsa" || key.curve in ["P-256", "P-384", "P-521", "secp256k1", "Ed25519"])

prepare:
  # Stores the audit log of the device in the journal of the run. The log holds only 62 entries, so each key reads the new ones too.
  - id: log_before
    do: token.read-log

each:
  - do: token.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip

  # The device certifies where the key comes from and what it may do. It does not do so for Ed25519 keys.
  - do: token.attest
    when: key.type != "other"
    with: { key: "${{ key }}" }

  # Creates an empty KMS key. Its tags identify the source key, so a second run finds it and does not create another one.
  - id: kms_key
    do: account.create-key
    with:
      like: "${{ key }}"
      usage-if-unclear: "${{ inputs.usage }}"
      administrators: "${{ inputs.administrators }}"
      users: "${{ inputs.users }}"
      tags: "${{ inputs.tags }}"
      multi-region: "${{ inputs.multi_region }}"
  - id: parameters
    do: account.get-import-parameters
    with: { key: "${{ steps.kms_key.key }}", like: "${{ key }}", mechanism: rsa-aes-kwp-sha256, wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  # With `like`, this wrap key can only wrap keys with the same capabilities and domains.
  - id: wrapper
    do: token.put-public-wrap-key
    with: { public-key: "${{ steps.parameters.public_key }}", label: kms-import, like: "${{ key }}" }
  - id: wrapped
    do: token.export-rsa-wrapped
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", as: key, mechanism: rsa-aes-kwp-sha256 }
  - id: imported
    do: account.import-key-material
    with:
      key: "${{ steps.kms_key.key }}"
      like: "${{ key }}"
      allow-lost: "${{ inputs.allow_lost }}"
      wrapped-key: "${{ steps.wrapped.data }}"
      parameters: "${{ steps.parameters.parameters }}"
      expires: "${{ inputs.expires }}"

  # KMS computes the public key from the private key that it received. It must match the public key on the YubiHSM.
  - do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.imported.key }}" }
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

# Each wrapping key of KMS is valid for one import, so it is deleted from the device.
after-each:
  - do: token.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: token.read-log
    with: { only-new: true }

finally:
  - do: token.read-log
    with: { only-new: true }

policy:
  concurrency: 4 # the device runs one command at a time, and KMS gives out at most one import token per second
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
