# yaml-language-server: $schema=../schema/playbook.schema.json
#
# ######################################################################################################
# ##  THE KEYS PASS THROUGH THIS COMPUTER IN PLAINTEXT, in memory only. No firmware of a YubiHSM can  ##
# ##  avoid it. Run it on a computer that you would trust with the keys themselves.                   ##
# ######################################################################################################
#
# Why: AWS KMS accepts AES keys only with RSA-OAEP, and a YubiHSM wraps keys only with RSA-AES key wrap (Yubico/yubihsm-shell#505). So
# the device wraps the key for keyferry, and keyferry unwraps it, compares it with the device, wraps it for KMS and wipes it. The key
# is never on disk. `keyferry run` refuses this playbook without --allow-plaintext.
#
#   keyferry plan playbooks/yubihsm-to-kms-symmetric.yaml -d playbooks/devices.yubihsm.yaml -i prefix=payments-
#   keyferry run  playbooks/yubihsm-to-kms-symmetric.yaml -d playbooks/devices.yubihsm.yaml -i prefix=payments- --allow-plaintext
#
# This moves keys, not data: KMS cannot decrypt data that the YubiHSM has encrypted. If you re-encrypt your data anyway, use a new
# KMS key instead.
keyferry: 1
playbook: yubihsm-to-kms-symmetric
title: Move exportable AES-256 keys from a YubiHSM into AWS KMS IN PLAINTEXT through this computer
devices:
  token: yubihsm
  account: kms

inputs:
  prefix: { type: string, description: moves the keys whose label begins with this text }
  alias_prefix: { type: string, default: alias/keyferry/, description: "the alias of each KMS key is this text and the label of the key" }
  replace_alias: { type: boolean, default: false, description: allows an alias to be taken from a KMS key with another source }
  compare_material: { type: boolean, default: false, description: "allows a KMS key in the column kms-key that has material already; KMS refuses the import if that is other material" }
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
  aes_bits: { type: integer, enum: [128, 256], default: 256, description: "the length of the AES keys to move. AWS KMS accepts 256 bits, and in the China Regions 128" }

keys:
  from: token
  # AES-256 is the only symmetric cipher of KMS, except in the China Regions. Wrap keys stay on the device.
  where: key.class == "secret" && key.type == "aes" && key.bits == inputs.aes_bits && !key.wrap && key.label.startsWith(inputs.prefix)

prepare:
  # Stores the audit log of the device in the journal of the run.
  - id: log_before
    do: token.read-log

each:
  - do: token.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip

  - id: kms_key
    do: account.create-key
    with:
      like: "${{ key }}"
      administrators: "${{ inputs.administrators }}"
      users: "${{ inputs.users }}"
      tags: "${{ inputs.tags }}"
      multi-region: "${{ inputs.multi_region }}"
      compare-material: "${{ inputs.compare_material }}"
  - id: parameters
    do: account.get-import-parameters
    with: { key: "${{ steps.kms_key.key }}", like: "${{ key }}", mechanism: rsa-oaep-sha256, wrapping-key-spec: "${{ inputs.wrapping_key }}" }

  # IN PLAINTEXT from here ...
  - id: clear
    do: token.export-key
    exposes: plaintext
    with: { key: "${{ key }}" }
  - id: imported
    do: account.import-clear-material
    exposes: plaintext
    with:
      key: "${{ steps.kms_key.key }}"
      like: "${{ key }}"
      material: "${{ steps.clear.material }}"
      parameters: "${{ steps.parameters.parameters }}"
      public-key: "${{ steps.parameters.public_key }}"
      expires: "${{ inputs.expires }}"
      allow-lost: "${{ inputs.allow_lost }}"

  # KMS cannot show whether a symmetric key is the right one. But a KMS key only accepts the material that it had before. So it must
  # refuse random bytes, and then accept the source key a second time.
  - id: control
    do: account.refuse-other-material
    with: { key: "${{ steps.imported.key }}", wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  - id: parameters_again
    do: account.get-import-parameters
    with: { key: "${{ steps.imported.key }}", like: "${{ key }}", mechanism: rsa-oaep-sha256, wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  # ... to here. keyferry wipes the bytes after the last step of the key.
  - do: account.confirm-clear-material
    exposes: plaintext
    with:
      key: "${{ steps.imported.key }}"
      material: "${{ steps.clear.material }}"
      parameters: "${{ steps.parameters_again.parameters }}"
      public-key: "${{ steps.parameters_again.public_key }}"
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

finally:
  - do: token.read-log
    with: { only-new: true }

policy:
  concurrency: 1 # one key in plaintext at a time
  stop-when: failed > 0
