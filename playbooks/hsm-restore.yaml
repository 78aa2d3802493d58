# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Creates the keys of a backup on an HSM, with the same labels, ids, uses and restrictions, and compares each key with what the backup says about
# it. Keys that are on the HSM already stay as they are. To restore some keys only, name the beginning of their labels.
#
# The HSM must have the private key of to.pem. If custodians have it, first import it, for example with pkcs11-tool of OpenSC:
#
#   pkcs11-tool --module LIBRARY --login --write-object custodians.pem --type privkey --label backup-2026 --id 01 --usage-wrap --sensitive
#
#   keyferry run hsm-restore -i name=backup-2026 -i prefix=payments-
keyferry: 1
playbook: hsm-restore
title: Restore the keys of a backup on an HSM

devices:
  parcel: parcel
  target: pkcs11

inputs:
  name: { type: string, minimum: 1, description: "the label of the private key that opens the backup" }
  prefix: { type: string, default: "", description: restores the keys whose label begins with this text }
  without: { type: string, default: "", description: "files that are not restored, with commas between them, such as an older version of a key" }
  extractable:
    type: string
    enum: [same, "true", "false"]
    default: same
    description: "same: the copy of an HSM's key is as exportable and readable as that key; true: every copy is exportable; false: no copy can ever be exported or read"
  keep: { type: string, default: "", description: "attributes that keep the value of the source, with commas between them: private, sensitive, sign-recover" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as end-date; signature accepts unsigned files" }
  allow_undeletable: { type: boolean, default: false, description: "also creates keys that nobody can delete" }
  without_certificates: { type: boolean, default: false, description: "leaves out the certificates of the keys, for a target that stores none" }

keys:
  from: parcel
  where: key.label.startsWith(inputs.prefix)

prepare:
  - id: opener
    do: target.find-key
    with: { name: "${{ inputs.name }}" }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.opener.key }}" }
  - do: parcel.check-contents
    with: { public-key: "${{ steps.public.pem }}" }

each:
  # If a key on the HSM was replaced between two backups, the folder has both versions.
  - do: parcel.check-version
    with: { key: "${{ key }}", without: "${{ inputs.without }}" }
    otherwise: skip
  - id: pair
    do: target.find-key
    with: { name: "${{ inputs.name }}" }
  - id: packed
    do: parcel.take-key
    with: { key: "${{ key }}", allow-lost: "${{ inputs.allow_lost }}" }
  # The public key comes first, because applications and devices use it to find the private key.
  - when: key.class == "private"
    do: target.import-public-half
    with: { public-key: "${{ steps.packed.public_key }}", like: "${{ key }}" }
  - id: arrived
    do: target.unwrap-key
    with:
      wrapped-key: "${{ steps.packed.wrapped }}"
      unwrapping-key: "${{ steps.pair.key }}"
      mechanism: "${{ key.class == 'secret' && key.bits <= 2032 ? 'rsa-oaep-sha1' : 'rsa-aes-kwp-sha1' }}"
      like: "${{ key }}" # label, id, type and usage of the source key
      attributes: { extractable: "${{ inputs.extractable == 'true' }}" }
      keep-protection: "${{ inputs.extractable != 'false' }}"
      keep: "${{ inputs.keep }}"
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
  - when: key.class == "private" || key.type == "aes" || key.type == "des3"
    do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.arrived.key }}" }
  # Other secrets may be passwords, and a fingerprint in the folder would help to guess them. So only this HSM can read it.
  - when: key.class == "secret" && key.type != "aes" && key.type != "des3"
    do: target.compare-sealed
    with:
      key: "${{ steps.arrived.key }}"
      like: "${{ key }}"
      fingerprint: "${{ steps.packed.fingerprint }}"
      unwrapping-key: "${{ steps.pair.key }}"
  - when: key.class == "private" && !inputs.without_certificates
    do: target.import-certificates
    with: { certificates: "${{ steps.packed.certificates }}", like: "${{ key }}" }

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
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
