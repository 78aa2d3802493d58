# yaml-language-server: $schema=../schema/playbook.schema.json
#
# ######################################################################################################
# ##  THE KEY PASSES THROUGH THIS COMPUTER IN PLAINTEXT, in memory only: KMS takes AES keys in no     ##
# ##  form that a YubiHSM can make (yubihsm-to-kms-symmetric.yaml says why).                          ##
# ######################################################################################################
#
# Creates a KMS key from random bytes of a YubiHSM, which keeps a copy. This replaces the instructions "Generating an AWS CMK with
# external key material (YubiHSM)" of September 2018, which had these mistakes:
#
#   - `get random 0 16` writes hex text. Its 32 characters were used as 32 bytes, so the key had only 128 random bits.
#   - The key stayed on disk in key.bin, and the copy on the device was created last, so a crash could lose the key.
#   - The copy was an opaque object without exportable-under-wrap, so it could not be backed up.
#   - The key was tested only by creating a volume. This playbook tests it with a grant and a data key, as EBS does.
#
#   keyferry plan playbooks/external-cmk.yaml -d playbooks/devices.yubihsm.yaml -i domains=1
#   keyferry run  playbooks/external-cmk.yaml -d playbooks/devices.yubihsm.yaml -i domains=1 --allow-plaintext
keyferry: 1
playbook: external-cmk
title: Make a KMS key from a YubiHSM's random bytes, escrowed there; IN PLAINTEXT through this computer
devices:
  token: yubihsm
  account: kms

inputs:
  label: { type: string, default: aws-cmk, description: label of the escrowed key on the YubiHSM and of the KMS key }
  domains: { type: string, default: "", description: "the domains of the escrowed key, such as 1,3; empty: the only domain of the login" }
  alias: { type: string, default: alias/aws-cmk, description: alias of the KMS key }
  replace_alias: { type: boolean, default: false, description: allows the alias to be taken from another KMS key }
  description: { type: string, default: EBS volumes; material escrowed on a YubiHSM, description: description of the KMS key }
  administrators: { type: string, default: "", description: "ARNs that may administer the key, separated by commas; empty: the IAM policies of the account decide" }
  users: { type: string, default: "", description: "ARNs or AWS services that may use the key, separated by commas; empty: the IAM policies of the account decide" }
  tags: { type: string, default: "purpose=ebs, escrow=yubihsm", description: "tags for the KMS key" }
  wrapping_key: { type: string, enum: [RSA_2048, RSA_3072, RSA_4096], default: RSA_2048, description: the size of the wrapping keys of KMS }
  expires:
    type: string
    default: keep
    description: "when KMS deletes the material: 90d, 12h, a date with time zone, or never; keep: new keys never expire, and others keep their expiry"

prepare:
  - id: log_before
    do: token.read-log

  # IN PLAINTEXT from here ... The device stores the key first. If the run is killed after that, it continues with the copy on the device.
  - id: random
    do: token.get-random
    exposes: plaintext
    with: { bytes: 32 }
  - id: escrow
    do: token.put-symmetric-key
    exposes: plaintext
    with: { material: "${{ steps.random.material }}", label: "${{ inputs.label }}", domains: "${{ inputs.domains }}", attributes: { extractable: true } }

  # Creates an empty KMS key.
  - id: kms_key
    do: account.create-key
    with:
      spec: SYMMETRIC_DEFAULT
      usage: ENCRYPT_DECRYPT
      label: "${{ inputs.label }}"
      description: "${{ inputs.description }}"
      administrators: "${{ inputs.administrators }}"
      users: "${{ inputs.users }}"
      tags: "${{ inputs.tags }}"
  - id: parameters
    do: account.get-import-parameters
    with: { key: "${{ steps.kms_key.key }}", mechanism: rsa-oaep-sha256, wrapping-key-spec: "${{ inputs.wrapping_key }}" }

  # Reads the key from the device, so that KMS gets exactly the copy, also after a crash.
  - id: clear
    do: token.export-key
    exposes: plaintext
    with: { key: "${{ steps.escrow.key }}" }
  - id: imported
    do: account.import-clear-material
    exposes: plaintext
    with:
      key: "${{ steps.kms_key.key }}"
      material: "${{ steps.clear.material }}"
      parameters: "${{ steps.parameters.parameters }}"
      public-key: "${{ steps.parameters.public_key }}"
      expires: "${{ inputs.expires }}"

  # KMS cannot show whether the key is the right one. But it only accepts the material that it had before. So it must refuse random
  # bytes, and then accept the copy on the device a second time.
  - id: control
    do: account.refuse-other-material
    with: { key: "${{ steps.imported.key }}", wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  - id: parameters_again
    do: account.get-import-parameters
    with: { key: "${{ steps.imported.key }}", mechanism: rsa-oaep-sha256, wrapping-key-spec: "${{ inputs.wrapping_key }}" }
  # ... to here. keyferry wipes the bytes after these steps.
  - do: account.confirm-clear-material
    exposes: plaintext
    with:
      key: "${{ steps.imported.key }}"
      material: "${{ steps.clear.material }}"
      parameters: "${{ steps.parameters_again.parameters }}"
      public-key: "${{ steps.parameters_again.public_key }}"
      control: "${{ steps.control.refusal }}"

  - do: account.check-envelope-use
    with: { key: "${{ steps.imported.key }}" }

  # The alias comes last, so that a key without material never gets it. It is not taken from another key unless replace_alias is true.
  - do: account.point-alias
    with: { alias: "${{ inputs.alias }}", key: "${{ steps.imported.key }}", replace: "${{ inputs.replace_alias }}" }

finally:
  - do: token.read-log
    with: { only-new: true }
