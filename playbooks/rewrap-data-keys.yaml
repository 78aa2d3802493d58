# yaml-language-server: $schema=../schema/playbook.schema.json
#
# For data that is encrypted with data keys (DEKs), which a key-encryption key (KEK) in an HSM wraps. Only the data keys are rewrapped, and the
# data stays as it is. The old HSM unwraps each data key and wraps it for the new one, so it never appears in plaintext. The new keys come from
# replace-keys.yaml.
#
#   keyferry run playbooks/rewrap-data-keys.yaml -d playbooks/devices.pkcs11.yaml -i manifest=keys.csv
#   keyferry run playbooks/commit-data.yaml      -d playbooks/devices.pkcs11.yaml -i manifest=keys.csv      # when the applications change to the new keys
#
# A file holds an encrypted data key (as bytes, base64 or hex), or it is a CMS message in DER. The columns of the manifest: path, key (label or
# id in hex), algorithm (aes-kw, aes-kwp, aes-cbc, aes-gcm …, not for CMS), iv and aad (in hex), sha256 (of the data key, optional), new-key,
# new-algorithm (if the new key shall use another one), encoding (raw, hex, base64 or base64url, optional).
#
# Where an HSM cannot do this, for example with AES-GCM, the plan says for which files. Their data keys pass through the memory of this
# computer, and the run needs --allow-plaintext. If the only reason is that a key may decrypt data but not unwrap keys, -i allow_unwrap=KEY
# changes that until the end of the run, after somebody has approved it. -i allow_wrap=KEY does the same for a new key.
#
# The old KEKs can also be on a YubiHSM or in Vault, and the new ones in AWS KMS or Vault. Every data key then passes through this computer,
# and the steps of a rewrap inside the HSMs are left out. Under a KEK of a service, the new file is a ciphertext of that service.
keyferry: 1
playbook: rewrap-data-keys
title: Rewrap data keys (DEKs) under new key-encryption keys (KEKs)

devices:
  source: kek-holder
  target: kek-holder

inputs:
  manifest: { type: path, description: "the list of files, as CSV with a heading or as JSON lines" }
  allow_unwrap: { type: string, default: "", description: "an old key that gets the usage unwrap for this run, named as in the manifest" }
  allow_wrap: { type: string, default: "", description: "a new key that gets the usage wrap for this run, named as in the manifest" }
  allow_lost: { type: string, default: "", description: "aad, if the results may lack the additional authenticated data of their rows" }

items:
  manifest: "${{ inputs.manifest }}"

prepare:
  # The old HSM wraps the data keys for this pair, whose non-exportable private key is on the new HSM.
  - id: pair
    do: target.generate-rsa-key-pair
    with: { purpose: wrapping, label: transit_wrap, modulus-bits: 3072 }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }

  # A change of a key that is in production needs an approver of the devices file. The steps in finally take it back.
  - id: old_key
    when: inputs.allow_unwrap != ""
    do: source.find-key
    with: { name: "${{ inputs.allow_unwrap }}" }
  - id: unwrapping
    when: inputs.allow_unwrap != ""
    do: source.set-attribute
    with: { key: "${{ steps.old_key.key }}", name: unwrap, from: false, value: true }
    approval: { quorum: 1 }
  - id: new_key
    when: inputs.allow_wrap != ""
    do: target.find-key
    with: { name: "${{ inputs.allow_wrap }}" }
  - id: wrapping
    when: inputs.allow_wrap != ""
    do: target.set-attribute
    with: { key: "${{ steps.new_key.key }}", name: wrap, from: false, value: true }
    approval: { quorum: 1 }

each:
  - id: old
    do: source.find-key
    with: { name: "${{ item.key }}" }
  - id: new
    do: target.find-key
    with: { name: "${{ item.new_key != '' ? item.new_key : item.key }}" }
  - id: file
    do: file.read-data-key
    with:
      path: "${{ item.path }}"
      key: "${{ steps.old.key }}"
      algorithm: "${{ item.algorithm }}"
      iv: "${{ item.iv }}"
      encoding: "${{ item.encoding }}"
      new-algorithm: "${{ item.new_algorithm }}"
  # Both HSMs try the algorithm with a throw-away key.
  - id: opens
    do: source.check-rewrap
    with:
      key: "${{ steps.old.key }}"
      mechanism: "${{ steps.file.algorithm }}"
      direction: unwrap
      allowed: "${{ inputs.allow_unwrap == item.key }}"
      digests: "${{ item.sha256 != '' }}"
  - id: inside
    do: target.check-rewrap
    with:
      key: "${{ steps.new.key }}"
      mechanism: "${{ steps.file.new_algorithm != '' ? steps.file.new_algorithm : steps.file.algorithm }}"
      direction: wrap
      # If there is an earlier reason, the data key cannot stay inside either.
      earlier-reason: "${{ steps.opens.reason != '' ? steps.opens.reason : steps.file.obstacle }}"
      allowed: "${{ inputs.allow_wrap == (item.new_key != '' ? item.new_key : item.key) }}"

  # The data key stays inside the HSMs.
  - id: crossing
    when: steps.inside.possible
    do: source.rewrap-key
    with:
      wrapped-key: "${{ steps.file.data }}"
      unwrapping-key: "${{ steps.old.key }}"
      public-key: "${{ steps.public.pem }}"
      mechanism: rsa-oaep-sha1
      sha256: "${{ item.sha256 }}"
  - id: arrived
    when: steps.inside.possible
    do: target.rewrap-key
    with:
      wrapped-key: "${{ steps.crossing.data }}"
      unwrapping-key: "${{ steps.pair.private_key }}"
      wrapping-key: "${{ steps.new.key }}"
      mechanism: "${{ steps.file.new_algorithm != '' ? steps.file.new_algorithm : steps.file.algorithm }}"
      iv: "${{ steps.file.new_iv }}"
  - when: steps.inside.possible
    do: file.write-data-key
    with:
      path: "${{ item.path }}"
      from: "${{ steps.file.data }}"
      data: "${{ steps.arrived.data }}"
      old-key: "${{ steps.old.key }}"
      new-key: "${{ steps.new.key }}"
      sha256: "${{ item.sha256 }}"
      encoding: "${{ item.encoding }}"
      new-algorithm: "${{ steps.file.new_algorithm }}"
      manifest: "${{ inputs.manifest }}"
      modified: "${{ item.modified }}" # refuses a file that has changed since the plan

  # IN PLAINTEXT: the data key passes through the memory of this computer.
  - when: "!steps.inside.possible"
    do: file.rewrap-in-clear
    exposes: plaintext
    with:
      path: "${{ item.path }}"
      because: "${{ steps.inside.reason }}"
      can-unwrap: "${{ steps.opens.possible }}"
      from: "${{ steps.file.data }}"
      old-key: "${{ steps.old.key }}"
      new-key: "${{ steps.new.key }}"
      aad: "${{ item.aad }}"
      allow-lost: "${{ inputs.allow_lost }}"
      sha256: "${{ item.sha256 }}"
      encoding: "${{ item.encoding }}"
      new-algorithm: "${{ steps.file.new_algorithm }}"
      manifest: "${{ inputs.manifest }}"
      modified: "${{ item.modified }}"

finally:
  - when: inputs.allow_unwrap != ""
    do: source.set-attribute
    with: { key: "${{ steps.unwrapping.key }}", name: unwrap, value: false }
  - when: inputs.allow_wrap != ""
    do: target.set-attribute
    with: { key: "${{ steps.wrapping.key }}", name: wrap, value: false }
  - do: target.delete-key
    with: { key: "${{ steps.pair.private_key }}" }
  - do: target.delete-key
    with: { key: "${{ steps.pair.public_key }}" }

policy:
  concurrency: 64
  ramp: [1, 10, 100%]
  stop-when: failed > 10 && failed_share > 0.05
