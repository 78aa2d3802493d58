# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Puts files that reencrypt-data.yaml has re-encrypted in the place of the old ones. Run it when your applications change to the new keys:
# stop them, run this playbook, give them the new keys and IVs, and start them again.
#
#   keyferry run playbooks/reencrypt-data.yaml -d playbooks/devices.pkcs11.yaml -i manifest=files.csv --allow-plaintext
#   keyferry run playbooks/commit-data.yaml    -d playbooks/devices.pkcs11.yaml -i manifest=files.csv
#
# keyferry first proves that each new file can be read with the key that is on its HSM now. It finds this HSM in the devices file.
#
# The old file stays beside the new one as NAME.original. Delete it when nobody needs it any more. Until then, `keyferry rollback` takes
# everything back. The new keys and IVs of all files are in files.csv.new, which has the same columns as the manifest.
keyferry: 1
playbook: commit-data
title: Put re-encrypted files in the place of the old ones

devices: {}

inputs:
  manifest: { type: path, description: "the same list of files as for reencrypt-data" }
  allow_lost: { type: string, default: "", description: "iv:HEX for each IV that several files share, if their applications take the new IVs" }

items:
  manifest: "${{ inputs.manifest }}"

each:
  - do: file.commit
    timeout: 24h # for one file; those of earlier releases are decrypted once more
    with: { path: "${{ item.path }}", sha256: "${{ item.sha256 }}" }
    # approval: { quorum: 2 }    # waits until two approvers of the devices file have signed

finally:
  - do: file.write-manifest
    timeout: 24h # files that have changed since an earlier commit are decrypted
    with:
      manifest: "${{ inputs.manifest }}"
      path: "${{ inputs.manifest }}.new"

policy:
  concurrency: 64
