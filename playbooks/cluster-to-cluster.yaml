# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves symmetric keys from one CloudHSM cluster to another. The old cluster generates an AES transit key, which moves once, wrapped
# with RSA-OAEP. All other keys move under the transit key (AES key wrap with padding, RFC 5649), which is much faster than RSA. No
# key is ever in plaintext outside an HSM.
#
#   keyferry plan playbooks/cluster-to-cluster.yaml -d devices.yaml -i prefix=payments-
#   keyferry run  playbooks/cluster-to-cluster.yaml -d devices.yaml -i prefix=payments-
keyferry: 1
playbook: cluster-to-cluster
title: Move exportable symmetric keys between CloudHSM clusters under a transit key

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
  # This key pair protects the transit key on its way. Only the new cluster can unwrap with it.
  - id: pair
    do: new.generate-rsa-key-pair
    with: { purpose: wrapping, label: transit_wrap, modulus-bits: 3072 }
  - id: public
    do: new.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }
  - id: wrapper
    do: old.import-public-key
    with: { public-key: "${{ steps.public.pem }}", label: transit_wrap, purpose: wrapping }
  # The transit key can only wrap and unwrap. It is extractable, because it has to move once. It is deleted when the run ends.
  - id: kek
    do: old.generate-key
    with: { type: aes, bits: 256, purpose: wrapping, label: transit_kek, attributes: { extractable: true } }
  - id: crossing
    do: old.wrap-key
    with: { key: "${{ steps.kek.key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: rsa-oaep-sha256 }
  # The copy on the new cluster is non-exportable.
  - id: twin
    do: new.unwrap-key
    with:
      wrapped-key: "${{ steps.crossing.data }}"
      unwrapping-key: "${{ steps.pair.private_key }}"
      like: "${{ steps.kek.key }}"
  - do: verify.same-key
    with: { source: "${{ steps.kek.key }}", target: "${{ steps.twin.key }}" }

# Before the first real key, a throw-away key goes the whole way. It is compared, and deleted on both sides.
canary:
  do: old.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

each:
  # A non-exportable key is skipped, with this reason.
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

# Runs at the end, also after failures and a cancel. Without these keys, nobody can unwrap a recorded wrapped key.
finally:
  - do: old.delete-key
    with: { key: "${{ steps.kek.key }}" }
  - do: new.delete-key
    with: { key: "${{ steps.twin.key }}" }
  - do: old.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: new.delete-key
    with: { key: "${{ steps.pair.private_key }}" }
  - do: new.delete-key
    with: { key: "${{ steps.pair.public_key }}" }

policy:
  concurrency: 64
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
