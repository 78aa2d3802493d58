# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Shares keys of a CloudHSM cluster with another crypto user. That user can then use the keys, but cannot export, change or delete them.
# keyferry migrate runs this playbook for each user with whom the keys of the old cluster are shared.
#
#   keyferry plan playbooks/share-keys.yaml -d playbooks/devices.cluster.yaml -i user=crypto_user4
#   keyferry run  playbooks/share-keys.yaml -d playbooks/devices.cluster.yaml -i user=crypto_user4
keyferry: 1
playbook: share-keys
title: Share keys with another crypto user

devices:
  cluster: cloudhsm # logged in as the owner of the keys

inputs:
  user: { type: string, description: the crypto user who may use the keys }
  prefix: { type: string, default: "", description: shares the keys whose label begins with this text }

# Every crypto user may use a public key.
keys:
  from: cluster
  where: key.class != "public" && key.label.startsWith(inputs.prefix)

each:
  - do: cluster.share-key
    with: { key: "${{ key }}", username: "${{ inputs.user }}" }

policy:
  concurrency: 4
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
