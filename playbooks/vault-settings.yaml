# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Gives the copies in a new Vault the settings that cannot travel with the material. keyferry migrate runs this playbook by itself.
# limits raises min_decryption_version and min_encryption_version to those of the old key. rotation sets auto_rotate_period, so run it only when
# the applications use the new Vault. A rollback takes back neither.
#
#   keyferry plan playbooks/vault-settings.yaml -d playbooks/devices.vault.yaml --device source=vault --device target=other-vault
#   keyferry run  playbooks/vault-settings.yaml -d playbooks/devices.vault.yaml --device source=vault --device target=other-vault
keyferry: 1
playbook: vault-settings
title: Give copies in Vault the limits or the rotation of their keys

devices:
  source: vault
  target: vault

inputs:
  prefix: { type: string, default: "", description: changes the copies of the keys whose name begins with this text }
  settings: { type: string, enum: [limits, rotation], default: limits, description: "the limits on old versions, or the automatic rotation" }

keys:
  from: source
  where: key.class != "public" && key.extractable && !key.is_later_version && key.label.startsWith(inputs.prefix)

each:
  - id: old
    do: source.export-settings
    with: { key: "${{ key }}" }
  - do: target.copy-settings
    with: { like: "${{ key }}", settings: "${{ steps.old.data }}", part: "${{ inputs.settings }}" }

policy:
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
