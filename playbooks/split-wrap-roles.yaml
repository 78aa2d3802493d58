# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Creates two copies of a wrapping key. One user can only wrap with the first copy, and another user can only unwrap with the second.
# Sharing a single key would let both users do both. Tests prove that the device refuses the other operation.
#
#   keyferry plan playbooks/split-wrap-roles.yaml -d playbooks/devices.cluster.yaml
#   keyferry run  playbooks/split-wrap-roles.yaml -d playbooks/devices.cluster.yaml
keyferry: 1
playbook: split-wrap-roles
title: Split a wrapping key between a user who wraps and a user who unwraps

# Three crypto users of one cluster. Attributes and sharing cannot be changed through PKCS#11, so keyferry uses the tool of the vendor
# for the owner.
devices:
  owner: cloudhsm
  wrapper: cloudhsm
  unwrapper: cloudhsm

inputs:
  label: { type: string, default: split, description: the beginning of all labels }
  wrap_user: { type: string, default: crypto_user5, description: crypto user of the device wrapper }
  unwrap_user: { type: string, default: crypto_user4, description: crypto user of the device unwrapper }
  keep_master: { type: boolean, default: false, description: whether the owner keeps the key that can do both }

prepare:
  - id: master
    do: owner.generate-key
    with:
      type: aes
      bits: 256
      label: "${{ inputs.label }}-master"
      extractable: true # needed to create the copies, which are not extractable
      attributes: { encrypt: false, decrypt: false, wrap: true, unwrap: true }

  # A temporary wrapping key creates the copies, so that nothing is ever in plaintext.
  - id: transit
    do: owner.generate-key
    with: { type: aes, bits: 256, label: "${{ inputs.label }}-transit", purpose: wrapping }
  - id: wrapped
    do: owner.wrap-key
    with: { key: "${{ steps.master.key }}", wrapping-key: "${{ steps.transit.key }}", mechanism: aes-kwp }
  - id: copy_one
    do: owner.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped.data }}"
      unwrapping-key: "${{ steps.transit.key }}"
      like: "${{ steps.master.key }}"
      label: "${{ inputs.label }}-wrap-only"
      new-id: true
  - id: copy_two
    do: owner.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped.data }}"
      unwrapping-key: "${{ steps.transit.key }}"
      like: "${{ steps.master.key }}"
      label: "${{ inputs.label }}-unwrap-only"
      new-id: true
  - do: verify.same-key
    with: { source: "${{ steps.master.key }}", target: "${{ steps.copy_one.key }}" }
  - do: verify.same-key
    with: { source: "${{ steps.master.key }}", target: "${{ steps.copy_two.key }}" }

  # Each copy loses one right before another user can use it.
  - id: wrap_only
    do: owner.set-attribute
    with: { key: "${{ steps.copy_one.key }}", name: unwrap, value: false }
  - id: unwrap_only
    do: owner.set-attribute
    with: { key: "${{ steps.copy_two.key }}", name: wrap, value: false }
  - do: owner.share-key
    with: { key: "${{ steps.wrap_only.key }}", username: "${{ inputs.wrap_user }}" }
  - do: owner.share-key
    with: { key: "${{ steps.unwrap_only.key }}", username: "${{ inputs.unwrap_user }}" }

  # Tests with a throw-away key that the device refuses the other operation for each user.
  - do: wrapper.expect-refusal
    with: { key: "${{ steps.wrap_only.key }}", operation: unwrap, mechanism: aes-kwp }
  - do: unwrapper.expect-refusal
    with: { key: "${{ steps.unwrap_only.key }}", operation: wrap, mechanism: aes-kwp }

  # Tests that the second user can unwrap what the first user has wrapped.
  - id: proof
    do: wrapper.generate-key
    with: { type: aes, bits: 256, label: "${{ inputs.label }}-proof", extractable: true }
  - id: proof_wrapped
    do: wrapper.wrap-key
    with: { key: "${{ steps.proof.key }}", wrapping-key: "${{ steps.wrap_only.key }}", mechanism: aes-kwp }
  - id: proof_arrived
    do: unwrapper.unwrap-key
    with:
      wrapped-key: "${{ steps.proof_wrapped.data }}"
      unwrapping-key: "${{ steps.unwrap_only.key }}"
      like: "${{ steps.proof.key }}"
      new-id: true
  - do: verify.same-key
    with: { source: "${{ steps.proof.key }}", target: "${{ steps.proof_arrived.key }}" }
  - do: owner.sync-check

# Deletes everything except the two copies.
finally:
  - do: unwrapper.delete-key
    with: { key: "${{ steps.proof_arrived.key }}" }
  - do: wrapper.delete-key
    with: { key: "${{ steps.proof.key }}" }
  - do: owner.delete-key
    with: { key: "${{ steps.transit.key }}" }
  - do: owner.delete-key
    when: "!inputs.keep_master"
    with: { key: "${{ steps.master.key }}" }
