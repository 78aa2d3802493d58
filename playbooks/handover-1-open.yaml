# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves keys to or from an air-gapped HSM by an offline transfer. People carry a folder between the two HSMs: on a stick, by mail or
# with scp.
# Four short runs at two places move the keys:
#
#   1. where the keys go    handover-1-open     makes a key pair on the HSM, and writes the recipient's wrapping key, to.pem, into the folder
#   2. where the keys are   handover-2-pack     wraps each key for this one HSM
#   3. where the keys go    handover-3-unpack   unwraps the keys, compares them and writes receipts
#   4. where the keys go    handover-4-close    deletes the key pair. After that, nobody can open the folder any more
#
# Three more runs are needed only to retire the old keys:
#
#   5. where the keys are   handover-5-accept   reads the receipts
#   6. where the keys are   handover-6-ask      asks whether the copies still exist
#   7. where the keys go    handover-7-answer   confirms that they do
#
#   keyferry run playbooks/handover-1-open.yaml -i name=berlin-2026 -i folder=/media/stick/keys
#
# At its end, the run shows the fingerprint of to.pem. Somebody who replaces to.pem on the way would get every key, so read the
# fingerprint to the other place on the phone.
keyferry: 1
playbook: handover-1-open
title: Handover, step 1 of 7. Prepare the HSM that receives the keys

devices:
  target: pkcs11

inputs:
  name: { type: string, minimum: 1, description: "a name for this handover; the key pair gets it as its label" }
  folder: { type: path, description: "the folder that will be carried to the other place" }
  purpose: { type: string, enum: [handover, backup], default: handover, description: "backup: marks the key pair on the HSM, because it must stay as long as the backup" }

prepare:
  - do: file.check-folder
    with: { path: "${{ inputs.folder }}", without: to.pem }
  # Nobody can export the private key. It stays on this HSM until handover-4-close.
  - id: pair
    do: target.generate-rsa-key-pair
    with: { purpose: wrapping, label: "${{ inputs.name }}", modulus-bits: 3072, opens-backup: "${{ inputs.purpose == 'backup' }}" }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }
  - do: file.write
    with: { path: "${{ inputs.folder + '/to.pem' }}", data: "${{ steps.public.pem }}" }
  - do: file.show-address
    with:
      public-key: "${{ steps.public.pem }}"
      private-key: "${{ steps.pair.private_key }}"
      generated: "${{ steps.pair.spki_sha256 }}"
