# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Deletes a user on a cluster where an M-of-N quorum of officers must approve this. As in quorum-create-user.yaml,
# one officer keeps a session of cloudhsm-cli open, and the run shows the commands for it.
# The cluster refuses to delete a crypto user who owns keys.
#
#   keyferry run playbooks/quorum-delete-user.yaml -d devices.yaml -i username=auditor --wait
keyferry: 1
playbook: quorum-delete-user
title: Delete a cluster user with the approval of an M-of-N quorum

devices:
  cluster: cloudhsm

inputs:
  username: { type: string, description: name of the user }
  role: { type: string, enum: [crypto-user, admin], default: crypto-user }
  token_file: { type: path, default: quorum/user.token, description: the file for the quorum token; the signatures are in the same folder }
  officers: { type: path, default: quorum/officers, description: "a folder with the public key of each officer who may sign, as NAME.pem" }

prepare:
  - id: token
    do: cluster.get-quorum-token
    with: { service: user, file: "${{ inputs.token_file }}" }
  - id: approved
    do: cluster.approve-quorum-token
    with: { service: user, token: "${{ steps.token.token }}", officers-folder: "${{ inputs.officers }}" }
  - do: cluster.delete-user
    with: { username: "${{ inputs.username }}", role: "${{ inputs.role }}", approval: "${{ steps.approved.approval }}" }
  - do: cluster.sync-check
