# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Adds the objects that no key takes along to a backup (hsm-backup.yaml says how to begin one): certificates and public keys without a private
# key, and data objects. The values of data objects pass through this computer in plaintext. In the folder, only the owner of to.pem can read them.
#
#   keyferry run hsm-backup-objects -i fingerprint=b420-5e5d-c30e-cff9-02f1-7a3e-90bb-1c64 --allow-plaintext
keyferry: 1
playbook: hsm-backup-objects
title: Back up the certificates, public keys and data objects of an HSM

devices:
  source: pkcs11
  parcel: parcel

inputs:
  fingerprint: { type: string, minimum: 32, description: "the fingerprint of to.pem, as its owner reads it to you" }
  custodians: { type: boolean, default: false, description: "true: people have the private key, and can read everything in the backup" }
  prefix: { type: string, default: "", description: backs up the objects whose label begins with this text }
  data: { type: boolean, default: true, description: "false leaves out data objects, whose values pass through this computer in plaintext" }

keys:
  from: source
  objects: true
  where: key.label.startsWith(inputs.prefix) && (inputs.data || key.class != "data")

prepare:
  - when: "!inputs.custodians"
    do: parcel.check-address
    with: { fingerprint: "${{ inputs.fingerprint }}" }
  - when: inputs.custodians
    do: parcel.check-custodians-address
    with: { fingerprint: "${{ inputs.fingerprint }}" }
    exposes: plaintext

each:
  - id: public
    when: key.class != "data"
    do: source.export-object
    with: { key: "${{ key }}" }
  - when: key.class != "data"
    do: parcel.put-object
    with: { content: "${{ steps.public.content }}", like: "${{ key }}" }
  - id: secret
    when: key.class == "data"
    do: source.export-data-object
    with: { key: "${{ key }}" }
    exposes: plaintext
  - when: key.class == "data"
    do: parcel.put-object
    with: { content: "${{ steps.secret.content }}", like: "${{ key }}" }

finally:
  - do: parcel.write-list
  - do: parcel.write-readme
    with: { custodians: "${{ inputs.custodians }}" }

policy:
  not-empty: true
  complete: true
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
