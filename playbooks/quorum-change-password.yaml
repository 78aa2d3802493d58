# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Changes the password of a user on a cluster where an M-of-N quorum of officers must approve this. As in quorum-create-user.yaml,
# one officer keeps a session of cloudhsm-cli open, and the run shows the commands for it.
# The officer types the new password there. The run then logs in once as the user, to see that this password is valid.
#
#   keyferry run playbooks/quorum-change-password.yaml -d devices.yaml -i username=auditor -i password=prompt --wait
keyferry: 1
playbook: quorum-change-password
title: Change the password of a cluster user with the approval of an M-of-N quorum

devices:
  cluster: cloudhsm

inputs:
  username: { type: string, description: name of the user }
  role: { type: string, enum: [crypto-user, admin], default: crypto-user }
  password: { type: secret, description: "the new password, 8 to 32 characters; the officer types it in the session" }
  token_file: { type: path, default: quorum/user.token, description: the file for the quorum token; the signatures are in the same folder }
  officers: { type: path, default: quorum/officers, description: "a folder with the public key of each officer who may sign, as NAME.pem" }

prepare:
  - id: token
    do: cluster.get-quorum-token
    with: { service: user, file: "${{ inputs.token_file }}" }
  - id: approved
    do: cluster.approve-quorum-token
    with: { service: user, token: "${{ steps.token.token }}", officers-folder: "${{ inputs.officers }}" }
  - do: cluster.change-password
    with:
      username: "${{ inputs.username }}"
      role: "${{ inputs.role }}"
      password: "${{ inputs.password }}"
      approval: "${{ steps.approved.approval }}"
      confirm: true
  - do: cluster.sync-check
