# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Creates a user on a cluster where an M-of-N quorum of officers must approve this. A quorum token is valid only in the session of
# cloudhsm-cli that requested it, so one officer keeps such a session open. The run shows the commands for it, and waits three times: for
# the token, for the signatures of the officers, and for the new user. If the token ends before that, the run asks for another one.
#
#   keyferry run playbooks/quorum-create-user.yaml -d devices.yaml -i username=auditor -i password=prompt --wait
#
# Without --wait, the run stops with exit code 4 each time. Then continue with: keyferry resume
keyferry: 1
playbook: quorum-create-user
title: Create a cluster user with the approval of an M-of-N quorum

devices:
  cluster: cloudhsm

inputs:
  username: { type: string, description: name of the new user }
  role: { type: string, enum: [crypto-user, admin], default: crypto-user }
  password: { type: secret, description: "the new password, 8 to 32 characters; the officer types it in the session" }
  token_file: { type: path, default: quorum/user.token, description: the file for the quorum token; the signatures are in the same folder }
  officers: { type: path, default: quorum/officers, description: "a folder with the public key of each officer who may sign, as NAME.pem" }
  officer1_key: { type: path, default: quorum/officer1.pem, description: "public key of officer1, if that folder has none" }
  officer2_key: { type: path, default: quorum/officer2.pem, description: "public key of officer2, if that folder has none" }

prepare:
  - id: token
    do: cluster.get-quorum-token
    with: { service: user, file: "${{ inputs.token_file }}" }
  - id: approved
    do: cluster.approve-quorum-token
    with:
      service: user
      token: "${{ steps.token.token }}"
      officers-folder: "${{ inputs.officers }}" # the cluster checks the signatures with the keys that are registered there
      officers:
        officer1: "${{ inputs.officer1_key }}"
        officer2: "${{ inputs.officer2_key }}"
  - id: user
    do: cluster.create-user
    with:
      username: "${{ inputs.username }}"
      role: "${{ inputs.role }}"
      password: "${{ inputs.password }}"
      approval: "${{ steps.approved.approval }}"
  - do: cluster.sync-check
