# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Writes each exportable object of a YubiHSM to a file, wrapped under an AES key that the custodians hold. Only a YubiHSM can read the
# files. yubihsm-restore.yaml restores them. If an object cannot be exported, the run names it, and the exit code is 1.
#
#   openssl rand -hex 32     # the wrap key: store it safely, because the files are useless without it
#   mkdir backup
#   keyferry plan playbooks/yubihsm-backup.yaml -d playbooks/devices.yubihsm.yaml -i folder=backup
#   keyferry run  playbooks/yubihsm-backup.yaml -d playbooks/devices.yubihsm.yaml -i folder=backup -i wrap_key=prompt
keyferry: 1
playbook: yubihsm-backup
title: Back up the objects of a YubiHSM under a wrap key
devices:
  token: yubihsm

inputs:
  folder: { type: path, description: "an existing folder for the files, one for each object: TYPE-ID.wrapped" }
  wrap_key: { type: secret, description: "the wrap key, 64 hex digits (also 48 or 32)" }

# An authentication key protects no data, and its owner can create it again. So the backup is complete without it.
keys:
  from: token
  where: "key.extractable || !key.is_login"

prepare:
  # The plan blocks if the folder contains an older backup.
  - do: file.check-folder
    with: { path: "${{ inputs.folder }}", without: "*.wrapped" }
  - id: log_before
    do: token.read-log
  # The wrap key can only wrap and unwrap. It may pass on all capabilities, because the device exports only objects whose capabilities
  # the wrap key may pass on.
  - id: wrapper
    do: token.put-wrap-key
    with: { secret: "${{ inputs.wrap_key }}", label: keyferry-backup, delegated: [all] }

each:
  - do: token.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip
  - id: wrapped
    do: token.export-wrapped
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}" }
  - do: file.write
    with: { path: "${{ inputs.folder }}/${{ steps.wrapped.name }}.wrapped", data: "${{ steps.wrapped.data }}" }

# Deletes the wrap key from the device. Otherwise, anybody who may use it could export every object.
finally:
  - do: token.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: token.read-log
    with: { only-new: true }

policy:
  not-empty: true
  complete: true
  concurrency: 1 # the device runs one command at a time
