# yaml-language-server: $schema=../schema/playbook.schema.json
#
# ######################################################################################################
# ##  A KEY PASSES THROUGH THIS COMPUTER IN PLAINTEXT. Prefer cluster-to-cluster.yaml, which needs no ##
# ##  such thing. Use this one only where the clusters have no RSA-OAEP wrapping, on a computer that  ##
# ##  you would trust with every key moved: whoever reads the transit key can open them all.          ##
# ######################################################################################################
#
# Does the same as exSymKey and imSymKey of the old tools. One AES key moves in plaintext from one cluster to the other and then wraps all
# other keys. It is only in the memory of this process, never on disk. It can only wrap and unwrap, and it is deleted at the end.
# `keyferry run` refuses this playbook without --allow-plaintext.
#
#   keyferry plan playbooks/cluster-to-cluster-plaintext.yaml -d devices.yaml -i prefix=payments-
#   keyferry run  playbooks/cluster-to-cluster-plaintext.yaml -d devices.yaml -i prefix=payments- --allow-plaintext
keyferry: 1
playbook: cluster-to-cluster-plaintext
title: Move symmetric keys between CloudHSM clusters under a transit key that CROSSES IN PLAINTEXT

devices:
  old: cloudhsm
  new: cloudhsm

inputs:
  prefix: { type: string, description: moves the keys whose label begins with this text }
  extractable:
    type: string
    enum: [same, "true", "false"]
    default: same
    description: "same: the copy of an HSM's key is as exportable and readable as that key; true: every copy is exportable; false: no copy can ever be exported or read"
  keep: { type: string, default: "", description: "attributes that keep the value of the source, with commas between them: private, sensitive, sign-recover" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as end-date" }
  allow_undeletable: { type: boolean, default: false, description: "also copies keys that nobody can delete; nobody can delete the copy either" }

keys:
  from: old
  where: key.class == "secret" && key.type in ["aes", "des3"] && key.label.startsWith(inputs.prefix)

prepare:
  - id: kek
    do: old.generate-key
    with: { type: aes, bits: 256, purpose: wrapping, label: transit_kek, attributes: { extractable: true } }
  # IN PLAINTEXT from here ...
  - id: clear
    do: old.export-key
    exposes: plaintext
    with: { key: "${{ steps.kek.key }}" }
  # ... to here. keyferry wipes the bytes when the new cluster has the key and the comparison has succeeded.
  - id: twin
    do: new.import-key
    exposes: plaintext
    with: { material: "${{ steps.clear.material }}", type: aes, bits: 256, label: transit_kek, purpose: wrapping }
  - do: verify.same-key
    with: { source: "${{ steps.kek.key }}", target: "${{ steps.twin.key }}" }

# Before the first real key, a throw-away key goes the whole way. It is compared, and deleted on both sides.
canary:
  do: old.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

each:
  - do: old.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip
  - id: wrapped
    do: old.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.kek.key }}", mechanism: aes-kwp }
  - id: arrived
    do: new.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped.data }}"
      unwrapping-key: "${{ steps.twin.key }}"
      like: "${{ key }}" # label, id, type and usage of the source key
      attributes: { extractable: "${{ inputs.extractable == 'true' }}" }
      keep-protection: "${{ inputs.extractable != 'false' }}"
      keep: "${{ inputs.keep }}"
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
    retry: { attempts: 5, backoff: exponential }
  - do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.arrived.key }}" }

# Deletes both copies of the transit key. Somebody who copied it from the memory of this computer could still unwrap recorded keys.
finally:
  - do: old.delete-key
    with: { key: "${{ steps.kek.key }}" }
  - do: new.delete-key
    with: { key: "${{ steps.twin.key }}" }

policy:
  concurrency: 64
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
