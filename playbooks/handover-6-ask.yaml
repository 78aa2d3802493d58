# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Before retire-keys-3-destroy destroys old keys whose copies are at another place, somebody has to look whether the copies still exist. This
# run puts a question into the folder. Carry the folder to the other place, run handover-7-answer there, and bring it back.
#
#   keyferry run playbooks/handover-6-ask.yaml -d playbooks/devices.handover.yaml
keyferry: 1
playbook: handover-6-ask
title: Handover, step 6 of 7. Before old keys are destroyed, ask the other place whether it still has its copies

devices:
  parcel: parcel

prepare:
  - do: parcel.ask
  - do: parcel.write-list
