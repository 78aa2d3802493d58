# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Answers the question of handover-6-ask: looks for each key of the folder on this HSM, compares it, and writes a new receipt. Changes no key.
# The answer for each key that the run skips or fails is "no", and replaces its earlier receipt.
# After handover-4-close, use the state directory in which handover-3-unpack ran.
#
#   keyferry run playbooks/handover-7-answer.yaml -d playbooks/devices.handover.yaml
keyferry: 1
playbook: handover-7-answer
title: Handover, step 7 of 7. Confirm that the copies of the old keys are still here

devices:
  parcel: parcel
  target: pkcs11

keys:
  from: parcel

each:
  - id: copy
    do: target.require-successor
    with: { like: "${{ key }}" }
    otherwise: skip
  - when: key.class == "private" || key.type == "aes" || key.type == "des3"
    do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.copy.key }}" }
  # Other secrets may be passwords, so the folder has their fingerprints only sealed. The state directory has recorded them when they arrived.
  - id: packed
    when: key.class == "secret" && key.type != "aes" && key.type != "des3"
    do: parcel.take-key
    with: { key: "${{ key }}", allow-lost: signature } # this playbook creates no lasting key
  - when: key.class == "secret" && key.type != "aes" && key.type != "des3"
    do: target.compare-sealed
    with: { key: "${{ steps.copy.key }}", like: "${{ key }}", fingerprint: "${{ steps.packed.fingerprint }}" }
  - do: parcel.confirm-key
    with: { key: "${{ key }}", arrived: "${{ steps.copy.key }}" }

finally:
  - do: parcel.write-list
