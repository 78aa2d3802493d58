# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Deletes a wrapping key that your own playbook has left on a device. As long as that key exists, it can unwrap every key that was
# wrapped for it. The end of the run and "keyferry overview" show this command with the label and the id.
#
#   keyferry run delete-wrapping-key --device holder=target -i label=transit -i id=6b66…
keyferry: 1
playbook: delete-wrapping-key
title: Delete a wrapping key that a playbook has left behind

devices:
  holder: key-target

inputs:
  label: { type: string, description: the label of the wrapping key }
  id: { type: string, description: "the id of the wrapping key, in hex" }
  without_successor: { type: boolean, default: false, description: "also deletes a key that this state directory does not know as keyferry's own" }

# Both keys of a pair have this label and id. A key that can do more than to wrap and unwrap is never selected.
keys:
  from: holder
  where: >-
    key.label == inputs.label && key.id == inputs.id && (key.wrap || key.unwrap)
    && !key.sign && !key.verify && !key.encrypt && !key.decrypt && !key.derive

each:
  - do: holder.delete-key
    with: { key: "${{ key }}" }
