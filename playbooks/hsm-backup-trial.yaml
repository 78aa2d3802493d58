# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Tries a backup that hsm-backup has written: the HSM unwraps each file for a moment, and keyferry compares the key with what the backup says
# about it. The HSM never stores these keys, so nothing stays there, even if the run is killed. It must have the private key of to.pem
# (hsm-restore.yaml says how to import it from custodians).
#
#   keyferry run hsm-backup-trial -i name=backup-2026
keyferry: 1
playbook: hsm-backup-trial
title: Try a backup. No key stays on the HSM

devices:
  parcel: parcel
  target: pkcs11

inputs:
  name: { type: string, minimum: 1, description: "the label of the private key that opens the backup" }

keys:
  from: parcel

prepare:
  - id: pair
    do: target.find-key
    with: { name: "${{ inputs.name }}" }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.pair.key }}" }
  - do: parcel.check-contents
    with: { public-key: "${{ steps.public.pem }}" }

each:
  - id: packed
    do: parcel.take-key
    with: { key: "${{ key }}", allow-lost: signature } # this playbook creates no lasting key
  - do: target.try-key
    with:
      wrapped-key: "${{ steps.packed.wrapped }}"
      unwrapping-key: "${{ steps.pair.key }}"
      mechanism: "${{ key.class == 'secret' && key.bits <= 2032 ? 'rsa-oaep-sha1' : 'rsa-aes-kwp-sha1' }}"
      like: "${{ key }}"

# A pair from handover-1-open without purpose=backup gets the mark of a backup now. It is the end of its id.
finally:
  # A run that is resumed here no longer knows the key from the steps above.
  - id: unmarked
    do: target.find-key
    with: { name: "${{ inputs.name }}" }
  - do: target.mark-backup-pair
    with: { key: "${{ steps.unmarked.key }}" }

policy:
  not-empty: true
  complete: true
  concurrency: 16
