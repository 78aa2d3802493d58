# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Backs up the keys of a PKCS#11 HSM into a folder: one file for each key, wrapped under the public key to.pem. Only its owner can open them.
#
# 1. Choose the owner. A spare HSM is safer, because then no person can read a key. On the computer of the spare HSM, type:
#      keyferry run handover-1-open -i name=backup-2026 -i folder=backup -i purpose=backup
#    Or custodians keep the private key, for example on a stick in a safe. The last command shows the fingerprint:
#      openssl genrsa -aes256 -out custodians.pem 3072
#      openssl rsa -in custodians.pem -pubout -out backup/to.pem
#      openssl pkey -pubin -in backup/to.pem -outform DER | sha256sum
# 2. Back up the keys. For custodians, add: -i custodians=true --allow-plaintext
#      keyferry run hsm-backup -i fingerprint=b420-5e5d-c30e-cff9-02f1-7a3e-90bb-1c64
# 3. Try the backup with hsm-backup-trial.
#
# Run it again to add new and changed keys. If the HSM refuses to wrap some keys, --skip-blocked backs up the others. If a key is not in the
# backup, the run names it, and the exit code is 1. Public keys and certificates go with their private keys. The plan names those without one.
keyferry: 1
playbook: hsm-backup
title: Back up the keys of an HSM

devices:
  source: pkcs11
  parcel: parcel # in the devices file: { adapter: parcel, driver: folder, path: backup }

inputs:
  fingerprint: { type: string, minimum: 32, description: "the fingerprint of to.pem, as its owner reads it to you" }
  custodians: { type: boolean, default: false, description: "true: people have the private key, and can read every key in the backup" }
  prefix: { type: string, default: "", description: backs up the keys whose label begins with this text }

keys:
  from: source
  where: key.class != "public" && key.label.startsWith(inputs.prefix)

prepare:
  - do: source.report-certificates # names the other objects, which no private key takes along
  # Somebody who replaces to.pem would get every key, so the run goes on only with the right fingerprint.
  - when: "!inputs.custodians"
    do: parcel.check-address
    with: { fingerprint: "${{ inputs.fingerprint }}" }
  - when: inputs.custodians
    do: parcel.check-custodians-address
    with: { fingerprint: "${{ inputs.fingerprint }}" }
    exposes: plaintext
  - id: address
    do: parcel.read-address
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "${{ steps.address.public_key }}", label: keyferry-backup, purpose: wrapping }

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
  - do: parcel.write-readme
    with: { custodians: "${{ inputs.custodians }}" }
  - do: source.delete-key
    with: { key: "${{ steps.wrapper.key }}" }

policy:
  not-empty: true
  complete: true
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
