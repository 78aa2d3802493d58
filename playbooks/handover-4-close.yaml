# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Deletes the key pair of a handover (handover-1-open.yaml has the whole story). After that, nobody can unwrap the files of the folder any more.
# Run it as soon as all keys have arrived, and also if the folder never came back. A backup of this HSM from the time of the handover still
# contains the key pair: whoever restores it can open the folder again. So delete the copies of the folder too.
#
# If the devices file has the folder of this key pair, the plan names the keys that have not arrived, and blocks if the folder is a backup.
#
#   keyferry run playbooks/handover-4-close.yaml -i name=berlin-2026
keyferry: 1
playbook: handover-4-close
title: Handover, step 4 of 7. Delete the key pair. Only restored backups of the HSM can open the folder after that

devices:
  target: pkcs11

inputs:
  name: { type: string, minimum: 1, description: "the name of the handover, as in step 1" }
  without_successor: { type: boolean, default: false, description: "also deletes a key that this state directory does not know as keyferry's own" }

# Selects only pairs that can do nothing but wrap and unwrap, so that a wrong name never deletes a key of an application.
keys:
  from: target
  where: >-
    key.label == inputs.name && key.type == "rsa" && (key.wrap || key.unwrap)
    && !key.sign && !key.verify && !key.encrypt && !key.decrypt && !key.derive

each:
  - do: target.delete-key
    with: { key: "${{ key }}" }
