# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Restores the objects that yubihsm-backup.yaml wrote, on the same or another YubiHSM, with their ids, labels, domains and
# capabilities. If an object with the same type and id exists, it is not replaced: this file fails, and the others continue.
#
#   keyferry plan playbooks/yubihsm-restore.yaml -d playbooks/devices.yubihsm.yaml -i files='backup/*.wrapped'
#   keyferry run  playbooks/yubihsm-restore.yaml -d playbooks/devices.yubihsm.yaml -i files='backup/*.wrapped' -i wrap_key=prompt
keyferry: 1
playbook: yubihsm-restore
title: Restore the objects of a YubiHSM from a backup
devices:
  spare: yubihsm

inputs:
  files: { type: path, description: "the files with one object each; the file name may contain * and ?" }
  wrap_key: { type: secret, description: "the wrap key that they were wrapped under, 64 hex digits (also 48 or 32)" }
  allow_lost: { type: string, default: "", description: "objects may lose domains that the login lacks (domains), or a PKCS#11 name (name)" }

items:
  files: "${{ inputs.files }}"

prepare:
  - id: log_before
    do: spare.read-log
  # New objects can only have the capabilities that this wrap key may pass on.
  - id: wrapper
    do: spare.put-wrap-key
    with: { secret: "${{ inputs.wrap_key }}", label: keyferry-restore, delegated: [all] }

each:
  - id: blob
    do: file.read
    with: { path: "${{ item.path }}", as: wrapped-key, mechanism: aes-ccm-yubihsm }
  # The file contains id, label and rights of the object. If anything in it was changed, the device refuses it.
  - do: spare.import-wrapped
    # With the name, the plan reports objects that exist already.
    with:
      wrapped-key: "${{ steps.blob.data }}"
      unwrapping-key: "${{ steps.wrapper.key }}"
      name: "${{ item.name }}"
      allow-lost: "${{ inputs.allow_lost }}"

finally:
  - do: spare.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: spare.read-log
    with: { only-new: true }

policy:
  not-empty: true
  concurrency: 1 # the device runs one command at a time
