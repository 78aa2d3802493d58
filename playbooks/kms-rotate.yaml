# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Rotates KMS keys to new material. The HSM generates the material, wraps it for KMS, and keeps it. Each KMS key keeps its id and its
# aliases, encrypts with the new material, and still decrypts all old data. Multi-Region keys are rotated together with all their replicas.
#
#   keyferry plan playbooks/kms-rotate.yaml -d playbooks/devices.kms.yaml -i prefix=payments- -i generation=2027
#   keyferry run  playbooks/kms-rotate.yaml -d playbooks/devices.kms.yaml -i prefix=payments- -i generation=2027
#
# KEEP ALL GENERATIONS ON THE HSM. If KMS loses one of them, the KMS key cannot be used before the same material is imported again:
# kms-reimport.yaml. For a Luna partition, add --device cluster=classic -i mechanism=rsa-oaep-sha1.
keyferry: 1
playbook: kms-rotate
title: Rotate KMS keys to new material from an HSM
devices:
  account: kms
  cluster: pkcs11

inputs:
  generation: { type: string, minimum: 1, description: "a new name for this generation, such as 2027. The HSM keeps the new material of payments-1 as 2027-payments-1" }
  prefix: { type: string, description: rotates the KMS keys whose label begins with this text }
  expires: { type: string, default: never, description: "when KMS deletes the new material: 90d, 12h, a date with time zone, or never" }
  mechanism: { type: string, enum: [rsa-oaep-sha256, rsa-oaep-sha1], default: rsa-oaep-sha256, description: how the HSM wraps the material }
  wrapping_key: { type: string, enum: [RSA_2048, RSA_3072, RSA_4096], default: RSA_2048, description: the size of the wrapping keys of KMS }

# KMS generates the material of local keys itself, and can rotate them without an HSM.
keys:
  from: account
  where: key.type == "aes" && !key.local && key.label.startsWith(inputs.prefix)

each:
  - id: generation
    do: cluster.generate-material
    with: { like: "${{ key }}", label: "${{ inputs.generation + '-' + key.plain_label }}" }
  - id: parameters
    do: account.get-import-parameters
    with: { key: "${{ key }}", like: "${{ key }}", mechanism: "${{ inputs.mechanism }}", wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  - id: wrapper
    do: cluster.import-public-key
    with: { public-key: "${{ steps.parameters.public_key }}", label: kms-import, purpose: wrapping }
  - id: wrapped
    do: cluster.wrap-key
    with: { key: "${{ steps.generation.key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: "${{ inputs.mechanism }}" }
  # KMS does not use the new material yet. If a step fails before the rotation, the run deletes it again.
  - id: imported
    do: account.import-new-material
    with:
      key: "${{ key }}"
      like: "${{ steps.generation.key }}"
      wrapped-key: "${{ steps.wrapped.data }}"
      parameters: "${{ steps.parameters.parameters }}"
      expires: "${{ inputs.expires }}"

  # KMS compares the key on the HSM with the new material, by a second import.
  - id: parameters_again
    do: account.get-import-parameters
    with: { key: "${{ key }}", like: "${{ key }}", mechanism: "${{ inputs.mechanism }}", wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  - id: wrapper_again
    do: cluster.import-public-key
    with: { public-key: "${{ steps.parameters_again.public_key }}", label: kms-import, purpose: wrapping }
  - id: wrapped_again
    do: cluster.wrap-key
    with: { key: "${{ steps.generation.key }}", wrapping-key: "${{ steps.wrapper_again.key }}", mechanism: "${{ inputs.mechanism }}" }
  - do: account.confirm-material
    with:
      key: "${{ key }}"
      wrapped-key: "${{ steps.wrapped_again.data }}"
      parameters: "${{ steps.parameters_again.parameters }}"
      key-material-id: "${{ steps.imported.key_material_id }}"

  # KMS rotates multi-Region keys together with their replicas, after each replica has the new material too.
  - id: replica_parameters
    do: account.get-replica-parameters
    when: key.id.startsWith("mrk-")
    with:
      key: "${{ key }}"
      key-material-id: "${{ steps.imported.key_material_id }}"
      mechanism: "${{ inputs.mechanism }}"
      wrapping-key-spec: "${{ inputs.wrapping_key }}"
  - id: copies
    do: cluster.wrap-copies
    when: key.id.startsWith("mrk-")
    with: { key: "${{ steps.generation.key }}", public-keys: "${{ steps.replica_parameters.public_keys }}", mechanism: "${{ inputs.mechanism }}" }
  - do: account.import-into-replicas
    when: key.id.startsWith("mrk-")
    with:
      key: "${{ key }}"
      key-material-id: "${{ steps.imported.key_material_id }}"
      wrapped-keys: "${{ steps.copies.data }}"
      parameters: "${{ steps.replica_parameters.parameters }}"
      expires: "${{ inputs.expires }}"

  # Nobody can take this back.
  - id: rotate
    do: account.rotate-key
    with: { key: "${{ key }}", key-material-id: "${{ steps.imported.key_material_id }}" }
    timeout: 1h # KMS rotates in the background
  - do: account.check-usable
    with: { key: "${{ key }}" }

after-each:
  - do: cluster.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: cluster.delete-key
    with: { key: "${{ steps.wrapper_again.key }}" }

policy:
  concurrency: 16 # KMS gives out at most one import token per second, so more keys would only wait
  ramp: [1, 10, 100%]
  stop-when: failed > 0
