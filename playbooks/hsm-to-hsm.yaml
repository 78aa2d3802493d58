# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves secret keys and key pairs between HSMs of any vendors. Ids and labels stay the same, so in your applications you change only the
# module, the token and the PIN. No key is ever in plaintext outside an HSM.
#
#   keyferry plan playbooks/hsm-to-hsm.yaml -d playbooks/devices.pkcs11.yaml
#   keyferry run  playbooks/hsm-to-hsm.yaml -d playbooks/devices.pkcs11.yaml
keyferry: 1
playbook: hsm-to-hsm
title: Move secret keys and key pairs from one PKCS#11 device to another

devices:
  source: pkcs11
  target: pkcs11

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
  without_certificates: { type: boolean, default: false, description: "leaves out the certificates of the keys, for a target that stores none" }
  oaep:
    type: string
    enum: [rsa-oaep-sha1, rsa-oaep-sha256, rsa-oaep-sha384, rsa-oaep-sha512]
    default: rsa-oaep-sha1
    description: "how the RSA key wraps; every device knows SHA-1, and OAEP does not need a hash that resists collisions"

# Public keys move together with their private keys.
keys:
  from: source
  where: key.class != "public" && key.label.startsWith(inputs.prefix)

prepare:
  # Certificates move with their keys. The plan names those that have no key.
  - id: lone_certificates
    do: source.report-certificates
  # Only the target can unwrap keys that the source wraps with this pair.
  - id: pair
    do: target.generate-rsa-key-pair
    with: { purpose: wrapping, label: transit_wrap, modulus-bits: 3072 }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "${{ steps.public.pem }}", label: transit_wrap, purpose: wrapping }
  # Private keys and long secrets do not fit under RSA, so an AES transit key wraps them. It can only wrap and unwrap.
  - id: kek
    do: source.generate-key
    with: { type: aes, bits: 256, purpose: wrapping, label: transit_kek, attributes: { extractable: true } }
  - id: crossing
    do: source.wrap-key
    with: { key: "${{ steps.kek.key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: "${{ inputs.oaep }}" }
  - id: twin
    do: target.unwrap-key
    with:
      wrapped-key: "${{ steps.crossing.data }}"
      unwrapping-key: "${{ steps.pair.private_key }}"
      like: "${{ steps.kek.key }}"
  - do: verify.same-key
    with: { source: "${{ steps.kek.key }}", target: "${{ steps.twin.key }}" }

# Before the first real key, a throw-away key goes the whole way. It is compared, and deleted on both sides.
canary:
  do: source.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

each:
  # A non-exportable key is skipped, with this reason.
  - do: source.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip

  # Secret keys. RSA-OAEP keeps their exact length; before they wrap under AES, some devices pad keys to a multiple of 8 bytes. With the longest hash,
  # OAEP takes 254 bytes (2032 bits) under this pair. Longer secrets go the way of private keys.
  - id: wrapped_secret
    when: key.class == "secret" && key.bits <= 2032
    do: source.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: "${{ inputs.oaep }}" }
  - id: secret
    when: key.class == "secret" && key.bits <= 2032
    do: target.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped_secret.data }}"
      unwrapping-key: "${{ steps.pair.private_key }}"
      like: "${{ key }}" # label, id, type and usage of the source key
      attributes: { extractable: "${{ inputs.extractable == 'true' }}" }
      keep-protection: "${{ inputs.extractable != 'false' }}"
      keep: "${{ inputs.keep }}"
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
  - when: key.class == "secret" && key.bits <= 2032
    do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.secret.key }}" }

  # Key pairs. The public key comes first, because applications and devices use it to find the private key.
  - id: half
    when: key.class == "private"
    do: source.export-public-key
    with: { key: "${{ key }}" }
  - when: key.class == "private"
    do: target.import-public-half
    with: { public-key: "${{ steps.half.pem }}", like: "${{ key }}" }
  - id: wrapped_private
    when: key.class == "private" || key.bits > 2032
    do: source.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.kek.key }}", mechanism: aes-kwp }
  - id: private
    when: key.class == "private" || key.bits > 2032
    do: target.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped_private.data }}"
      unwrapping-key: "${{ steps.twin.key }}"
      like: "${{ key }}"
      attributes: { extractable: "${{ inputs.extractable == 'true' }}" }
      keep-protection: "${{ inputs.extractable != 'false' }}"
      keep: "${{ inputs.keep }}"
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
  - when: key.class == "private" || key.bits > 2032
    do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.private.key }}" }
  # Its certificates are the ones with the same id.
  - id: certificates
    when: key.class == "private"
    do: source.export-certificates
    with: { key: "${{ key }}" }
  - when: key.class == "private" && !inputs.without_certificates
    do: target.import-certificates
    with: { certificates: "${{ steps.certificates.data }}", like: "${{ key }}" }

# Runs at the end, also after failures and a cancel. Without these keys, nobody can unwrap a recorded wrapped key.
finally:
  - do: source.delete-key
    with: { key: "${{ steps.kek.key }}" }
  - do: target.delete-key
    with: { key: "${{ steps.twin.key }}" }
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
