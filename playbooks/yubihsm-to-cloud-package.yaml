# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Writes BYOK packages for keys of a YubiHSM 2 (firmware 2.4 or later), for import into Azure, Google Cloud, HashiCorp Vault, OpenBao or Oracle
# Cloud. The YubiHSM wraps each key under the service's public key, so AES keys leave without being in plaintext on this computer. AWS KMS does not
# accept AES keys in this form.
#
#   keyferry run playbooks/yubihsm-to-cloud-package.yaml -i prefix=payments- -i service=google -i wrapping_key=job.pem -i folder=packages \
#     -i destination=projects/P/locations/L/keyRings/R/importJobs/J
#   sh packages/payments-1.upload.sh
keyferry: 1
playbook: yubihsm-to-cloud-package
title: Write BYOK packages that import exportable AES, RSA and EC keys of a YubiHSM into another cloud
devices:
  token: yubihsm

inputs:
  service: { type: string, enum: [azure, azure-managed-hsm, google, vault, openbao, oracle], description: the service that will import the keys }
  wrapping_key: { type: path, description: "the service's public wrapping key, a PEM file" }
  destination: { type: string, description: "the destination of the keys: id of the Azure key exchange key, Google import job, path of the transit engine, or Oracle COMPARTMENT@ENDPOINT" }
  folder: { type: path, description: "an empty folder for the packages" }
  prefix: { type: string, description: selects the keys whose label begins with this text }
  hash: { type: string, enum: [sha1, sha256], default: sha256, description: "the hash of RSA-OAEP. Azure accepts only sha1, and Oracle only sha256" }
  with_id: { type: boolean, default: false, description: "adds the id of each key to the name of its file, for keys with the same label" }
  signature: { type: string, enum: [auto, pss, pkcs1], default: auto, description: "the padding of signatures with RSA keys in Google Cloud, which nobody can change after the import. auto: pkcs1 for a key that allows only that, and otherwise pss" }
  raw_aes: { type: string, enum: [none, gcm, cbc, ctr], default: none, description: "imports AES keys into Google Cloud for raw encryption in this mode, which nobody can change later. With none, AES-256 keys cannot decrypt old data there" }
  allow_rotation: { type: boolean, default: true, description: "whether Vault or OpenBao may rotate the keys, which nobody can change after the import" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, such as purpose" }

keys:
  from: token
  # The device exports no HMAC keys for other devices. Wrap keys stay on it. Only Vault and OpenBao get Ed25519 keys.
  where: >-
    (key.type in ["aes", "rsa", "ec"] || key.curve == "Ed25519" && inputs.service in ["vault", "openbao"])
    && key.class != "public" && !key.wrap && !key.unwrap && key.label.startsWith(inputs.prefix)

prepare:
  # The plan blocks if the folder contains older packages. They may belong to another wrapping key.
  - do: file.check-folder
    with: { path: "${{ inputs.folder }}", without: "*.upload.sh" }
  - id: public
    do: file.read
    with: { path: "${{ inputs.wrapping_key }}", as: public-key }
  - id: log_before
    do: token.read-log
  - id: wrapper
    do: token.put-public-wrap-key
    with: { public-key: "${{ steps.public.data }}", label: cloud-import }

each:
  - do: token.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip
  - id: wrapped
    do: token.export-rsa-wrapped
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", as: key, mechanism: "rsa-aes-kwp-${{ inputs.hash }}" }
  - do: file.write-package
    with:
      path: "${{ inputs.folder }}/${{ inputs.with_id ? key.file_name_with_id : key.file_name }}"
      service: "${{ inputs.service }}"
      destination: "${{ inputs.destination }}"
      wrapping-key: "${{ inputs.wrapping_key }}"
      like: "${{ key }}"
      mechanism: "rsa-aes-kwp-${{ inputs.hash }}"
      data: "${{ steps.wrapped.data }}"
      signature-padding: "${{ inputs.signature }}"
      raw-aes: "${{ inputs.raw_aes }}"
      allow-rotation: "${{ inputs.allow_rotation }}"
      allow-lost: "${{ inputs.allow_lost }}"

finally:
  - do: token.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: token.read-log
    with: { only-new: true }

policy:
  concurrency: 1 # the device runs one command at a time
