# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves secret keys and key pairs from any source into any HSM. The target generates an RSA key pair, and the source wraps each key under its public key.
# The plan chooses the mechanism for each key. Ids and labels stay the same where the target allows it.
#
#   keyferry plan playbooks/to-hsm.yaml -d playbooks/devices.pkcs11.yaml
#   keyferry run  playbooks/to-hsm.yaml -d playbooks/devices.pkcs11.yaml
keyferry: 1
playbook: to-hsm
title: Move keys from any source into an HSM

devices:
  source: key-source
  target: key-target

inputs:
  prefix: { type: string, default: "", description: moves the keys whose label begins with this text }
  extractable:
    type: string
    enum: [same, "true", "false"]
    default: same
    description: "same: the copy of an HSM's key is as exportable and readable as that key; true: every copy is exportable; false: no copy can ever be exported or read"
  keep: { type: string, default: "", description: "attributes that keep the value of the source, with commas between them: private, sensitive, sign-recover" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as end-date" }
  allow_undeletable: { type: boolean, default: false, description: "also copies keys that nobody can delete; nobody can delete the copy either" }
  domains: { type: string, default: "", description: "only a YubiHSM: the domains of new keys that can inherit none from their old keys, such as 1,3; empty: the only one of the login" }
  allow_weak: { type: string, default: "", description: "weaker mechanisms for devices that have no better one, with commas between them: aes-cbc-pad, rsa-pkcs1" }
  without_certificates: { type: boolean, default: false, description: "leaves out the certificates of the keys, for a target that stores none" }
  wrapping_bits: { type: integer, enum: [2048, 3072, 4096], default: 3072, description: the length of the RSA key that wraps the keys }

# Public keys move together with their private keys.
keys:
  from: source
  where: key.class != "public" && !key.is_login && key.label.startsWith(inputs.prefix)

prepare:
  - do: source.report-certificates
  # Only the target can unwrap keys that the source wraps under this pair.
  - id: pair
    do: target.generate-rsa-key-pair
    with: { purpose: wrapping, label: transit_wrap, modulus-bits: "${{ inputs.wrapping_bits }}" }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "${{ steps.public.pem }}", label: transit_wrap, purpose: wrapping }

# Before the first real key, a throw-away key of each kind goes the whole way. It is compared, and deleted on both sides.
canary:
  do: source.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

each:
  - name: Skip the key if it is not exportable
    do: source.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip

  # The public key comes first, because applications and devices use it to find the private key.
  - when: key.class == "private"
    steps:
      - id: half
        do: source.export-public-key
        with: { key: "${{ key }}" }
      - do: target.import-public-half
        with: { public-key: "${{ steps.half.pem }}", like: "${{ key }}" }

  - id: wrapped
    do: source.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: auto }
  - id: copy
    do: target.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped.data }}"
      unwrapping-key: "${{ steps.pair.private_key }}"
      like: "${{ key }}" # label, id, type and usage of the source key
      mechanism: auto
      attributes: { extractable: "${{ inputs.extractable == 'true' }}" }
      keep-protection: "${{ inputs.extractable != 'false' }}"
      keep: "${{ inputs.keep }}"
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
      domains: "${{ inputs.domains }}"
  - do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.copy.key }}" }

  - when: key.class == "private"
    steps:
      - id: certificates
        do: source.export-certificates
        with: { key: "${{ key }}" }
      - when: "!inputs.without_certificates"
        do: target.import-certificates
        with: { certificates: "${{ steps.certificates.data }}", like: "${{ key }}" }

# Runs at the end, also after failures and a cancel. Without the private key, nobody can unwrap a recorded wrapped key.
finally:
  - do: source.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: target.delete-key
    with: { key: "${{ steps.pair.private_key }}" }
  - do: target.delete-key
    with: { key: "${{ steps.pair.public_key }}" }

policy:
  concurrency: 64
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
