# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Creates the keys from the folder on this HSM, with the same labels, ids, uses and restrictions, and compares each one with what the source has
# written about it (handover-1-open.yaml has the whole story). Run it again if more files arrive: keys that are here already stay as they are.
#
#   keyferry plan playbooks/handover-3-unpack.yaml -d playbooks/devices.handover.yaml -i name=berlin-2026
#   keyferry run  playbooks/handover-3-unpack.yaml -d playbooks/devices.handover.yaml -i name=berlin-2026
keyferry: 1
playbook: handover-3-unpack
title: Handover, step 3 of 7. Unpack the keys on this HSM

devices:
  parcel: parcel # in the devices file: the folder, and the public keys of the people who pack
  target: pkcs11

inputs:
  name: { type: string, minimum: 1, description: "the name of the handover, as in step 1" }
  without: { type: string, default: "", description: "files of HMAC keys and generic secrets that are not unpacked, such as an older version, with commas between them" }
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
  # If such a key was replaced and packed again, the folder has both versions. The HSM could not tell them apart when they arrive.
  - when: key.class == "secret" && key.type != "aes" && key.type != "des3"
    do: parcel.check-version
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
  - do: parcel.confirm-key
    with: { key: "${{ key }}", arrived: "${{ steps.arrived.key }}" }

finally:
  - do: parcel.write-list

policy:
  not-empty: true
  concurrency: 64
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
