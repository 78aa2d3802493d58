# yaml-language-server: $schema=../schema/playbook.schema.json
#
# The first of three steps that retire old keys, after their applications have changed over. The old keys can no longer encrypt, wrap or
# sign, but they still decrypt. If an application complains, enable everything again exactly as it was: keyferry rollback
#
#   keyferry plan playbooks/retire-keys-1-stop-encrypting.yaml -d playbooks/devices.pkcs11.yaml -i prefix=payments-
#   keyferry run  playbooks/retire-keys-1-stop-encrypting.yaml -d playbooks/devices.pkcs11.yaml -i prefix=payments-
#
# Some weeks later: retire-keys-2-stop-decrypting.yaml
keyferry: 1
playbook: retire-keys-1-stop-encrypting
title: Retire old keys, step 1 of 3. They can no longer encrypt

devices:
  source: pkcs11 # the old device, whose keys are retired
  target: key-holder # the device that the applications use now

inputs:
  prefix: { type: string, description: retires the keys whose label begins with this text }
  elsewhere: { type: string, default: "", description: "none if no unlisted data needs these keys, or expendable if it may be lost; keyferry overview asks for this" }
  trust: { type: string, default: "", description: "for replaced signing keys: confirmed if nobody needs their signatures any more" }
  hmac_hash:
    type: string
    enum: [none, sha224, sha256, sha384, sha512]
    default: none
    description: "for HMAC keys in AWS KMS: the hash that the applications use; keyferry check asks for this"
  allow_lost: { type: string, default: "", description: "uses that the copies may lack, with commas between them; keyferry check names them" }
  without_successor: { type: boolean, default: false, description: also retires keys that have no copy or successor on the target }
  with_public_keys: { type: boolean, default: false, description: also stops the public keys of the selected pairs if their labels do not have the prefix }

# Public keys encrypt too. Copies of them outside the device, for example in certificates, still work.
keys:
  from: source
  where: key.label.startsWith(inputs.prefix)

# Devices may refuse to change the usage of a key, or to change it back. A throw-away key shows both before the first real key.
canary:
  do: source.generate-key
  with:
    type: aes
    bits: 256
    label: keyferry-canary
    attributes: { encrypt: true, decrypt: true, wrap: true, unwrap: true }

each:
  # If the old key has a certificate, its successor needs one too.
  - id: old
    do: source.export-certificates
    with: { key: "${{ key }}" }
  - do: target.require-successor
    when: "!inputs.without_successor"
    with: { like: "${{ key }}", certificates: "${{ steps.old.data }}" }
    otherwise: skip
  - do: source.stop-encrypting
    with: { key: "${{ key }}" }

policy:
  concurrency: 64
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
