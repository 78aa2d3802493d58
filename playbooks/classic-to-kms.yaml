# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves AES-256 keys from a CloudHSM Classic partition into AWS KMS. KMS creates a wrapping key for each key, the partition wraps the
# key under it, and only KMS can unwrap it. No key is ever in plaintext on this computer.
#
#   keyferry plan playbooks/classic-to-kms.yaml -d playbooks/devices.kms.yaml -i prefix=payments-
#   keyferry run  playbooks/classic-to-kms.yaml -d playbooks/devices.kms.yaml -i prefix=payments-
#
# This moves keys, not data. KMS cannot decrypt data that the HSM has encrypted, and the HSM cannot decrypt data of KMS, although both
# have the same key. Re-encrypt your data.
keyferry: 1
playbook: classic-to-kms
title: Move exportable AES-256 keys from CloudHSM Classic into AWS KMS
devices:
  classic: luna-classic
  account: kms

inputs:
  prefix: { type: string, description: moves the keys whose label begins with this text }
  alias_prefix: { type: string, default: alias/keyferry/, description: "the alias of each KMS key is this text and the label of the key" }
  replace_alias: { type: boolean, default: false, description: allows an alias to be taken from a KMS key with another source }
  compare_material: { type: boolean, default: false, description: "allows a KMS key in the column kms-key that has material already; KMS refuses the import if that is other material" }
  administrators: { type: string, default: "", description: "ARNs that may administer the keys, separated by commas; empty: the IAM policies of the account decide" }
  users: { type: string, default: "", description: "ARNs or AWS services that may use the keys, separated by commas; empty: the IAM policies of the account decide" }
  tags: { type: string, default: "", description: "tags for the KMS keys: team=payments, stage=test" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, because KMS knows none" }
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
  verify:
    type: string
    enum: [re-import, functional]
    default: re-import
    description: "re-import proves that KMS has the same key, but takes three times as long; functional only tests that KMS can use it"
  aes_bits: { type: integer, enum: [128, 256], default: 256, description: "the length of the AES keys to move. AWS KMS accepts 256 bits, and in the China Regions 128" }

keys:
  from: classic
  # AES-256 is the only symmetric cipher of KMS, except in the China Regions. All other keys stay where they are.
  where: key.class == "secret" && key.type == "aes" && key.bits == inputs.aes_bits && key.label.startsWith(inputs.prefix)

each:
  - do: classic.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip

  # Creates an empty KMS key. Its tags identify the source key, so a second run finds it and does not create another one.
  - id: kms_key
    do: account.create-key
    with:
      like: "${{ key }}"
      administrators: "${{ inputs.administrators }}"
      users: "${{ inputs.users }}"
      tags: "${{ inputs.tags }}"
      multi-region: "${{ inputs.multi_region }}"
      compare-material: "${{ inputs.compare_material }}"
  # The partition supports OAEP only with SHA-1. This is safe, because OAEP does not need a hash that resists collisions.
  - id: parameters
    do: account.get-import-parameters
    with: { key: "${{ steps.kms_key.key }}", like: "${{ key }}", mechanism: rsa-oaep-sha1, wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  - id: wrapper
    do: classic.import-public-key
    with: { public-key: "${{ steps.parameters.public_key }}", label: kms-import, purpose: wrapping }
  - id: wrapped
    do: classic.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: rsa-oaep-sha1 }
  - id: imported
    do: account.import-key-material
    with:
      key: "${{ steps.kms_key.key }}"
      like: "${{ key }}"
      allow-lost: "${{ inputs.allow_lost }}"
      wrapped-key: "${{ steps.wrapped.data }}"
      parameters: "${{ steps.parameters.parameters }}"
      expires: "${{ inputs.expires }}"

  # KMS cannot show whether a symmetric key is the right one. But a KMS key only accepts the material that it had before. So it must
  # refuse random bytes, and then accept the source key a second time.
  - id: control
    do: account.refuse-other-material
    when: inputs.verify == "re-import"
    with: { key: "${{ steps.imported.key }}", wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  - id: parameters_again
    do: account.get-import-parameters
    when: inputs.verify == "re-import"
    with: { key: "${{ steps.imported.key }}", like: "${{ key }}", mechanism: rsa-oaep-sha1, wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  - id: wrapper_again
    do: classic.import-public-key
    when: inputs.verify == "re-import"
    with: { public-key: "${{ steps.parameters_again.public_key }}", label: kms-import, purpose: wrapping }
  - id: wrapped_again
    do: classic.wrap-key
    when: inputs.verify == "re-import"
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper_again.key }}", mechanism: rsa-oaep-sha1 }
  - do: account.confirm-material
    when: inputs.verify == "re-import"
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

# Each wrapping key of KMS is valid for one import, so it is deleted from the partition.
after-each:
  - do: classic.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: classic.delete-key
    with: { key: "${{ steps.wrapper_again.key }}" }

policy:
  concurrency: 16 # KMS gives out at most one import token per second, so more keys would only wait
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
