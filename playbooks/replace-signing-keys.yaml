# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Generates successors for non-exportable key pairs, and writes the public key and a certificate signing request (CSR) of each.
# A successor is a NEW key pair on the other HSM, with the same label and usage. It keeps the id, unless that is a hash of the old
# public key. Its private key signs the CSR inside the HSM.
#
#   keyferry run playbooks/replace-signing-keys.yaml -d playbooks/devices.pkcs11.yaml -i prefix=payments- -i folder=requests
#
# Send the CSRs to your certificate authority. When the certificates come back, store them with store-certificates.yaml.
keyferry: 1
playbook: replace-signing-keys
title: Generate successors for non-exportable key pairs, and write their CSRs

devices:
  source: key-store
  target: key-generator

inputs:
  prefix: { type: string, description: replaces the private keys whose label begins with this text }
  folder: { type: path, description: an existing folder for the public keys and the certificate signing requests (CSRs) }
  rsa_bits: { type: integer, enum: [2048, 3072, 4096], default: 2048, description: the fewest bits of a new RSA key }
  curve: { type: string, enum: [P-256, P-384, P-521], default: P-256, description: the weakest curve of a new EC key }
  subject: { type: string, default: "", description: "for keys without a certificate: whom the new one is for, such as CN={label}, O=Example, C=CH; empty: CN={label}" }
  names: { type: string, default: "", description: "for keys without a certificate: its host names and addresses, with commas between them" }
  without_csr: { type: boolean, default: false, description: "for keys without a certificate: writes no CSR" }
  csr_without: { type: string, default: "", description: "purposes and extensions that the CSRs leave out, such as clientAuth, must-staple" }
  rewrite_csr: { type: boolean, default: false, description: "writes a CSR again if it differs from these inputs, and keeps the earlier one" }
  extractable: { type: boolean, default: false, description: "with false, the new private keys can never be exported" }
  also_extractable: { type: boolean, default: false, description: "also replaces extractable keys, for example if the target does not take their type" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as end-date" }
  allow_undeletable: { type: boolean, default: false, description: "also copies keys that nobody can delete; nobody can delete the copy either" }
  domains: { type: string, default: "", description: "only a YubiHSM: the domains of new keys that can inherit none from their old keys, such as 1,3; empty: the only one of the login" }
  with_id: { type: boolean, default: false, description: "adds the id of each key to the name of its file, for keys with the same label" }
  alias_prefix: { type: string, default: alias/keyferry/, description: "only AWS KMS: the alias of each new key is this text and its label" }
  replace_alias: { type: boolean, default: false, description: "only AWS KMS: allows an alias to be taken from another key" }
  administrators: { type: string, default: "", description: "only AWS KMS: ARNs that may administer the keys, separated by commas" }
  users: { type: string, default: "", description: "only AWS KMS: ARNs or AWS services that may use the keys, separated by commas" }
  tags: { type: string, default: "", description: "only AWS KMS: tags for the keys, such as team=payments, stage=test" }
  multi_region: { type: string, enum: [any, "yes"], default: any, description: "only AWS KMS: yes creates multi-Region keys" }
  usage:
    type: string
    enum: [none, SIGN_VERIFY, ENCRYPT_DECRYPT, KEY_AGREEMENT]
    default: none
    description: "only AWS KMS: the usage of the new key if the old one has several uses; none: the plan blocks such keys"

# Exportable keys keep their material: hsm-to-hsm.yaml moves them.

keys:
  from: source
  where: key.class == "private" && (key.sign || key.decrypt || key.unwrap || key.derive) && (!key.may_leave || inputs.also_extractable) && !key.is_later_version && key.label.startsWith(inputs.prefix)

prepare:
  - do: file.check-folder
    with: { path: "${{ inputs.folder }}" }

each:
  # The CSR asks for the same subject, names and uses as the old certificate.
  - id: old
    do: source.export-certificates
    with: { key: "${{ key }}" }
  - id: successor
    do: target.generate-successor-pair
    with:
      like: "${{ key }}" # label, id, type and usage of the old key
      modulus-bits: "${{ inputs.rsa_bits }}"
      curve: "${{ inputs.curve }}"
      attributes: { extractable: "${{ inputs.extractable }}" }
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
      domains: "${{ inputs.domains }}"
      administrators: "${{ inputs.administrators }}"
      users: "${{ inputs.users }}"
      tags: "${{ inputs.tags }}"
      multi-region: "${{ inputs.multi_region }}"
      usage-if-unclear: "${{ inputs.usage }}"
  # Devices without aliases leave this step out.
  - id: alias
    do: target.point-alias
    with:
      alias: "${{ inputs.alias_prefix + key.plain_name }}"
      earlier-alias: "${{ inputs.alias_prefix + key.plain_label }}"
      key: "${{ steps.successor.private_key }}"
      successor-of: "${{ key }}"
      replace: "${{ inputs.replace_alias }}"
  - id: settings
    do: target.inherit-settings
    when: key.has_settings # aliases or an automatic rotation
    with:
      key: "${{ steps.successor.private_key }}"
      like: "${{ key }}"
      replace: "${{ inputs.replace_alias }}"
      allow-lost: "${{ inputs.allow_lost }}"
  # A pair that only decrypts, unwraps or derives cannot sign a CSR.
  - do: target.request-certificate
    when: >-
      key.sign && (key.kms_usage != "" ? key.kms_usage == "SIGN_VERIFY"
      : !(inputs.usage == "ENCRYPT_DECRYPT" && key.type == "rsa" && (key.decrypt || key.unwrap))
      && !(inputs.usage == "KEY_AGREEMENT" && key.derive && key.curve.startsWith("P-")))
      && !(inputs.without_csr && steps.old.pem == "")
    with:
      key: "${{ steps.successor.private_key }}"
      like: "${{ key }}"
      certificates: "${{ steps.old.data }}"
      subject: "${{ inputs.subject }}"
      names: "${{ inputs.names }}"
      without: "${{ inputs.csr_without }}"
      rewrite: "${{ inputs.rewrite_csr }}"
      label: "${{ key.label }}" # replaces {label}
      path: "${{ inputs.folder }}/${{ inputs.with_id ? key.file_name_with_id : key.file_name }}.csr"
  - do: target.write-public-key
    with:
      key: "${{ steps.successor.private_key }}"
      path: "${{ inputs.folder }}/${{ inputs.with_id ? key.file_name_with_id : key.file_name }}.pub.pem"

policy:
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
