# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Wraps keys for an air-gapped HSM, and writes one file for each key into the folder (handover-1-open.yaml has the whole
# story). Only the HSM that made to.pem can unwrap them. So first call the other place, and let them read the fingerprint of to.pem to you.
#
#   keyferry plan playbooks/handover-2-pack.yaml -d playbooks/devices.handover.yaml -i fingerprint=b420-5e5d-c30e-cff9-02f1-7a3e-90bb-1c64
#   keyferry run  playbooks/handover-2-pack.yaml -d playbooks/devices.handover.yaml -i fingerprint=b420-5e5d-c30e-cff9-02f1-7a3e-90bb-1c64
keyferry: 1
playbook: handover-2-pack
title: Handover, step 2 of 7. Wrap the keys for the other HSM

devices:
  source: pkcs11
  parcel: parcel

inputs:
  fingerprint: { type: string, minimum: 32, description: "the fingerprint of to.pem, as the people at the other place read it to you" }
  prefix: { type: string, default: "", description: wraps the keys whose label begins with this text }

# Public keys and certificates go with their private keys.
keys:
  from: source
  where: key.class != "public" && key.label.startsWith(inputs.prefix)

prepare:
  - id: address
    do: parcel.check-address
    with: { fingerprint: "${{ inputs.fingerprint }}" }
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "${{ steps.address.public_key }}", label: handover, purpose: wrapping }

# Before the first real key, a throw-away key is packed and deleted again.
canary:
  do: source.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

each:
  - do: source.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip
  # RSA-OAEP keeps the exact length of secret keys. Private keys and long secrets are too long for it.
  - id: wrapped
    do: source.wrap-key
    with:
      key: "${{ key }}"
      wrapping-key: "${{ steps.wrapper.key }}"
      mechanism: "${{ key.class == 'secret' && key.bits <= 2032 ? 'rsa-oaep-sha1' : 'rsa-aes-kwp-sha1' }}"
  - id: half
    when: key.class == "private"
    do: source.export-public-key
    with: { key: "${{ key }}" }
  - id: certificates
    when: key.class == "private"
    do: source.export-certificates
    with: { key: "${{ key }}" }
  - when: key.class == "secret"
    do: parcel.put-key
    with: { like: "${{ key }}", wrapped-key: "${{ steps.wrapped.data }}" }
  - when: key.class == "private"
    do: parcel.put-key
    with:
      like: "${{ key }}"
      wrapped-key: "${{ steps.wrapped.data }}"
      public-key: "${{ steps.half.pem }}"
      certificates: "${{ steps.certificates.data }}"

finally:
  - do: parcel.write-list
  - do: source.delete-key
    with: { key: "${{ steps.wrapper.key }}" }

policy:
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
