# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Creates the certificates, public keys and data objects that hsm-backup-objects has written. The HSM must have the private key of to.pem, as for
# hsm-restore. The values of data objects pass through this computer in plaintext.
#
#   keyferry run hsm-restore-objects -i name=backup-2026 --allow-plaintext
keyferry: 1
playbook: hsm-restore-objects
title: Restore the certificates, public keys and data objects of a backup on an HSM

devices:
  parcel: parcel
  target: pkcs11

inputs:
  name: { type: string, minimum: 1, description: "the label of the private key that opens the backup" }
  prefix: { type: string, default: "", description: restores the objects whose label begins with this text }
  data: { type: boolean, default: true, description: "false leaves out data objects, whose values pass through this computer in plaintext" }
  allow_lost: { type: string, default: "", description: "signature accepts unsigned files, and name the loss of CKA_OBJECT_ID" }

keys:
  from: parcel
  objects: true
  where: key.label.startsWith(inputs.prefix) && (inputs.data || key.class != "data")

prepare:
  - id: opener
    do: target.find-key
    with: { name: "${{ inputs.name }}" }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.opener.key }}" }
  - do: parcel.check-contents
    with: { public-key: "${{ steps.public.pem }}", objects: true }

each:
  - id: packed
    do: parcel.take-object
    with: { key: "${{ key }}", allow-lost: "${{ inputs.allow_lost }}" }
  - when: key.class != "data"
    do: target.import-object
    with: { content: "${{ steps.packed.content }}", like: "${{ key }}" }
  - id: pair
    when: key.class == "data"
    do: target.find-key
    with: { name: "${{ inputs.name }}" }
  - id: secret
    when: key.class == "data"
    do: target.open-data-object
    with: { sealed: "${{ steps.packed.sealed }}", unwrapping-key: "${{ steps.pair.key }}", like: "${{ key }}" }
    exposes: plaintext
  - when: key.class == "data"
    do: target.import-object
    with: { content: "${{ steps.secret.content }}", like: "${{ key }}", allow-lost: "${{ inputs.allow_lost }}" }

policy:
  not-empty: true
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
