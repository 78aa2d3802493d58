# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Generates successors for non-exportable secret keys. A successor is a NEW key on the other HSM, with the same label, id
# and usage. It cannot decrypt what the old key has encrypted, so keep the old key until its data is re-encrypted.
#
#   keyferry plan   playbooks/replace-keys.yaml -d playbooks/devices.pkcs11.yaml -i prefix=payments-
#   keyferry run    playbooks/replace-keys.yaml -d playbooks/devices.pkcs11.yaml -i prefix=payments-
#   keyferry report --format mapping      # lists each old key with its successor
keyferry: 1
playbook: replace-keys
title: Generate successors for non-exportable secret keys

devices:
  source: key-store
  target: key-generator

inputs:
  prefix: { type: string, description: replaces the keys whose label begins with this text }
  type:
    type: string
    enum: [same, aes-128, aes-192, aes-256]
    default: same
    description: "type and length of the new keys; with aes-256, triple-DES keys get an AES successor"
  extractable: { type: boolean, default: false, description: "with false, the new keys can never be exported" }
  also_extractable: { type: boolean, default: false, description: "also replaces extractable keys, for example if the target does not take their type" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as end-date" }
  allow_undeletable: { type: boolean, default: false, description: "also copies keys that nobody can delete; nobody can delete the copy either" }
  domains: { type: string, default: "", description: "only a YubiHSM: the domains of new keys that can inherit none from their old keys, such as 1,3; empty: the only one of the login" }
  alias_prefix: { type: string, default: alias/keyferry/, description: "only AWS KMS: the alias of each new key is this text and its label" }
  replace_alias: { type: boolean, default: false, description: "only AWS KMS: allows an alias to be taken from another key" }
  administrators: { type: string, default: "", description: "only AWS KMS: ARNs that may administer the keys, separated by commas" }
  users: { type: string, default: "", description: "only AWS KMS: ARNs or AWS services that may use the keys, separated by commas" }
  tags: { type: string, default: "", description: "only AWS KMS: tags for the keys, such as team=payments, stage=test" }
  multi_region: { type: string, enum: [any, "yes"], default: any, description: "only AWS KMS: yes creates multi-Region keys" }
  hmac_hash:
    type: string
    enum: [none, sha224, sha256, sha384, sha512]
    default: none
    description: "only AWS KMS: the hash that applications use with HMAC keys whose source names none. A KMS key can never change it; none: the length decides"

# Exportable keys keep their material: hsm-to-hsm.yaml moves them.
keys:
  from: source
  where: key.class == "secret" && (!key.extractable || inputs.also_extractable) && !key.is_login && !key.is_later_version && key.label.startsWith(inputs.prefix)

each:
  - id: successor
    do: target.generate-successor
    with:
      like: "${{ key }}" # label, id, type and usage of the old key
      type: "${{ key.type == 'generic-secret' ? 'same' : inputs.type }}" # secrets for HMAC stay what they are
      attributes: { extractable: "${{ inputs.extractable }}" }
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
      domains: "${{ inputs.domains }}"
      administrators: "${{ inputs.administrators }}"
      users: "${{ inputs.users }}"
      tags: "${{ inputs.tags }}"
      multi-region: "${{ inputs.multi_region }}"
      hmac-hash: "${{ inputs.hmac_hash }}"
  # Devices without aliases leave this step out.
  - id: alias
    do: target.point-alias
    with:
      alias: "${{ inputs.alias_prefix + key.plain_name }}"
      earlier-alias: "${{ inputs.alias_prefix + key.plain_label }}"
      key: "${{ steps.successor.key }}"
      successor-of: "${{ key }}"
      replace: "${{ inputs.replace_alias }}"
  - id: settings
    do: target.inherit-settings
    when: key.has_settings # aliases or an automatic rotation
    with:
      key: "${{ steps.successor.key }}"
      like: "${{ key }}"
      replace: "${{ inputs.replace_alias }}"
      allow-lost: "${{ inputs.allow_lost }}"

policy:
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
