# yaml-language-server: $schema=../schema/playbook.schema.json
#
# ######################################################################################################
# ##  THE KEYS ARE IN PLAINTEXT FILES, and pass through this computer in plaintext. For keys that     ##
# ##  were made outside of an HSM and have to get into one. `keyferry run` refuses without            ##
# ##  --allow-plaintext.                                                                              ##
# ######################################################################################################
#
# Does the same as imSymKey of the old tools, with more checks. keyferry refuses files with a wrong length or with hex or base64 in them,
# and the plan marks keys that look like a password. It does not import a key that the device has already. It compares each new key with
# its file, and then shreds or renames the file. For PKCS#12, JKS, PEM and JWK files, use to-hsm.yaml with the adapter keystore.
#
#   keyferry plan playbooks/import-plaintext-key.yaml -d devices.yaml -i files='keys/*.key'
#   keyferry run  playbooks/import-plaintext-key.yaml -d devices.yaml -i files='keys/*.key' -i after=shred --allow-plaintext
keyferry: 1
playbook: import-plaintext-key
title: Import symmetric keys IN PLAINTEXT from files

devices:
  cluster: pkcs11 # any PKCS#11 device; choose one with another name by --device cluster=NAME

inputs:
  files: { type: string, description: "the files with one key each; the file name may contain * and ?" }
  type: { type: string, enum: [aes, des3], default: aes, description: "aes: 16, 24 or 32 bytes; des3: 24 bytes" }
  prefix: { type: string, default: "", description: "the label of each key is this text and the name of its file" }
  extractable: { type: boolean, default: false, description: "with false, the new keys can never be exported again" }
  id: { type: string, default: "", description: "the id of the new key in hex, for one file; by default keyferry chooses a unique one" }
  share_with: { type: string, default: "", description: "on CloudHSM: the crypto users who may use the keys, with commas between them" }
  allow_lost: { type: string, default: "", description: "with the word name, a key may get a label that another key has" }
  after: { type: string, enum: [shred, mark, keep], default: mark, description: what happens to the file of an imported key }

items:
  files: "${{ inputs.files }}"

each:
  - id: arrived
    do: cluster.import-key
    exposes: plaintext
    with:
      path: "${{ item.path }}"
      type: "${{ inputs.type }}"
      label: "${{ inputs.prefix }}${{ item.name }}"
      id: "${{ inputs.id }}"
      attributes: { extractable: "${{ inputs.extractable }}" }
  - do: cluster.share-key
    when: inputs.share_with != ""
    with: { key: "${{ steps.arrived.key }}", username: "${{ inputs.share_with }}" }

# These steps run only for keys that were imported and compared. Before that, keyferry checks again that the file holds this key and
# that the device has it.
after-each:
  # Overwrites the file once and deletes it. Journaling file systems, SSDs, snapshots and backups may still keep older copies.
  - do: file.shred
    when: inputs.after == "shred"
    with: { path: "${{ item.path }}", key: "${{ steps.arrived.key }}" }
  # Renames the file to NAME.imported, so that the next run does not import it again. The file still contains the key.
  - do: file.mark
    when: inputs.after == "mark"
    with: { path: "${{ item.path }}", key: "${{ steps.arrived.key }}" }

policy:
  concurrency: 8
  stop-when: failed > 3
