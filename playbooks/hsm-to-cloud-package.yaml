# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Writes BYOK packages for keys of any PKCS#11 device, for import into Azure, Google Cloud, HashiCorp Vault, OpenBao or Oracle Cloud. keyferry
# does not talk to the service. It wraps each key inside the device under the service's public key, and writes a package and, next to it, the
# command that uploads it.
#
#   keyferry run playbooks/hsm-to-cloud-package.yaml -i prefix=payments- -i service=google -i wrapping_key=job.pem -i folder=packages \
#     -i destination=projects/P/locations/L/keyRings/R/importJobs/J
#   sh packages/payments-1.upload.sh
keyferry: 1
playbook: hsm-to-cloud-package
title: Write BYOK packages that import exportable keys of an HSM into another cloud
devices:
  source: pkcs11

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
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, because no cloud knows them" }

keys:
  from: source
  where: key.class != "public" && key.label.startsWith(inputs.prefix)

prepare:
  # The plan blocks if the folder contains older packages. They may belong to another wrapping key.
  - do: file.check-folder
    with: { path: "${{ inputs.folder }}", without: "*.upload.sh" }
  - id: public
    do: file.read
    with: { path: "${{ inputs.wrapping_key }}", as: public-key }
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "${{ steps.public.data }}", label: cloud-import, purpose: wrapping }

each:
  - do: source.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip
  - id: wrapped
    do: source.wrap-key
    with:
      key: "${{ key }}"
      wrapping-key: "${{ steps.wrapper.key }}"
      # Oracle documents plain RSA-OAEP for AES keys, and the RSA-AES key wrap only for private keys.
      mechanism: "${{ inputs.service == 'oracle' && key.class == 'secret' ? 'rsa-oaep-' : 'rsa-aes-kwp-' }}${{ inputs.hash }}"
      # Some devices add zero bytes after a private key. Vault and OpenBao ignore them.
      strict: "${{ !(inputs.service in ['vault', 'openbao']) }}"
  - do: file.write-package
    with:
      path: "${{ inputs.folder }}/${{ inputs.with_id ? key.file_name_with_id : key.file_name }}"
      service: "${{ inputs.service }}"
      destination: "${{ inputs.destination }}"
      wrapping-key: "${{ inputs.wrapping_key }}"
      like: "${{ key }}"
      mechanism: "${{ inputs.service == 'oracle' && key.class == 'secret' ? 'rsa-oaep-' : 'rsa-aes-kwp-' }}${{ inputs.hash }}"
      data: "${{ steps.wrapped.data }}"
      signature-padding: "${{ inputs.signature }}"
      raw-aes: "${{ inputs.raw_aes }}"
      allow-rotation: "${{ inputs.allow_rotation }}"
      allow-lost: "${{ inputs.allow_lost }}"

finally:
  - do: source.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
