# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves symmetric keys from a CloudHSM Classic partition to a CloudHSM cluster. The cluster generates an RSA key pair. The partition
# wraps each key under the public key, and only the cluster can unwrap it. No key is ever in plaintext outside an HSM.
#
#   keyferry plan playbooks/classic-to-cloudhsm.yaml -d playbooks/devices.simulated.yaml -i prefix=payments-
#   keyferry run  playbooks/classic-to-cloudhsm.yaml -d playbooks/devices.simulated.yaml -i prefix=payments-
keyferry: 1
playbook: classic-to-cloudhsm
title: Move exportable symmetric keys from CloudHSM Classic to CloudHSM under RSA-OAEP

# The devices that this playbook needs, each with its adapter. The devices file contains a device with each of these names.
devices:
  classic: luna-classic
  cluster: cloudhsm

inputs:
  prefix: { type: string, description: moves the keys whose label begins with this text }
  wrapping_bits: { type: integer, enum: [2048, 3072, 4096], default: 2048, description: size of the RSA wrapping key }
  extractable:
    type: string
    enum: [same, "true", "false"]
    default: same
    description: "same: the copy of an HSM's key is as exportable and readable as that key; true: every copy is exportable; false: no copy can ever be exported or read"
  keep: { type: string, default: "", description: "attributes that keep the value of the source, with commas between them: private, sensitive, sign-recover" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as end-date" }
  allow_undeletable: { type: boolean, default: false, description: "also copies keys that nobody can delete; nobody can delete the copy either" }

keys:
  from: classic
  where: key.class == "secret" && key.label.startsWith(inputs.prefix)

# Runs once: the cluster generates the wrapping key pair, and the partition gets the public key. Before the first key is wrapped,
# keyferry reads the public key back and compares it. If somebody had replaced it, that person could read every key.
prepare:
  - id: pair
    do: cluster.generate-rsa-key-pair
    with: { purpose: wrapping, label: classic_wrap, modulus-bits: "${{ inputs.wrapping_bits }}" }
  - id: public
    do: cluster.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }
  - id: wrapper
    do: classic.import-public-key
    with: { public-key: "${{ steps.public.pem }}", label: classic_wrap, purpose: wrapping }

# Before the first real key, a throw-away key goes the whole way. It is compared, and deleted on both sides. This finds HSMs that
# understand the mechanism differently.
canary:
  do: classic.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

# Runs for each key. If one key fails, the others continue.
each:
  # A non-exportable key is skipped, with this reason.
  - do: classic.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip
  # The partition supports OAEP only with SHA-1. This is safe, because OAEP does not need a hash that resists collisions.
  - id: wrapped
    do: classic.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: rsa-oaep-sha1, wrapping-bits: "${{ inputs.wrapping_bits }}" }
  - id: arrived
    do: cluster.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped.data }}"
      unwrapping-key: "${{ steps.pair.private_key }}"
      like: "${{ key }}" # label, id, type and usage of the source key
      attributes: { extractable: "${{ inputs.extractable == 'true' }}" }
      keep-protection: "${{ inputs.extractable != 'false' }}"
      keep: "${{ inputs.keep }}"
      allow-lost: "${{ inputs.allow_lost }}"
      allow-undeletable: "${{ inputs.allow_undeletable }}"
    # An HSM of the cluster may be unavailable for a moment. If the outcome of a call is unknown, keyferry asks the cluster before it
    # tries again.
    retry: { attempts: 5, backoff: exponential }
  - do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.arrived.key }}" }

# Runs at the end, also after failures and a cancel. Without these keys, nobody can unwrap a recorded wrapped key. The source keys
# stay until you retire them: keyferry retire
finally:
  - do: classic.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: cluster.delete-key
    with: { key: "${{ steps.pair.private_key }}" }
  - do: cluster.delete-key
    with: { key: "${{ steps.pair.public_key }}" }

policy:
  concurrency: 64
  ramp: [1, 10, 100%] # one key, then ten, then the rest, so that a mistake affects few keys
  stop-when: failed > 10 || failed_share > 0.05
