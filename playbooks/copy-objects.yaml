# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Copies the objects that no key takes along: certificates and public keys without a private key, and data objects. Databases such as Oracle keep
# a part of their keystore in data objects. PKCS#11 cannot wrap them, so their values pass through this computer in plaintext.
#
#   keyferry run copy-objects --allow-plaintext
#   keyferry run copy-objects -i data=false
keyferry: 1
playbook: copy-objects
title: Copy certificates, public keys and data objects from one PKCS#11 device to another

devices:
  source: pkcs11
  target: pkcs11

inputs:
  prefix: { type: string, default: "", description: copies the objects whose label begins with this text }
  data: { type: boolean, default: true, description: "false leaves out data objects, whose values pass through this computer in plaintext" }
  allow_lost: { type: string, default: "", description: "with the word name, a data object may lose its CKA_OBJECT_ID" }

keys:
  from: source
  objects: true
  where: key.label.startsWith(inputs.prefix) && (inputs.data || key.class != "data")

each:
  - id: public
    when: key.class != "data"
    do: source.export-object
    with: { key: "${{ key }}" }
  - when: key.class != "data"
    do: target.import-object
    with: { content: "${{ steps.public.content }}", like: "${{ key }}" }
  - id: secret
    when: key.class == "data"
    do: source.export-data-object
    with: { key: "${{ key }}" }
    exposes: plaintext
  - when: key.class == "data"
    do: target.import-object
    with: { content: "${{ steps.secret.content }}", like: "${{ key }}", allow-lost: "${{ inputs.allow_lost }}" }

policy:
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
