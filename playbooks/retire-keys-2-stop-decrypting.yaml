# yaml-language-server: $schema=../schema/playbook.schema.json
#
# The second of three steps that retire old keys. The old keys can no longer decrypt, unwrap or derive, so nobody can use them any more. If
# some data still needs them, enable everything again exactly as it was: keyferry rollback
#
#   keyferry plan playbooks/retire-keys-2-stop-decrypting.yaml -d playbooks/devices.pkcs11.yaml -i prefix=payments-
#   keyferry run  playbooks/retire-keys-2-stop-decrypting.yaml -d playbooks/devices.pkcs11.yaml -i prefix=payments-
#
# For keys that were replaced and not moved, say what else is encrypted under them: -i elsewhere="nothing, see ticket 4711"
#
# Keep the state directory of this run. It proves since when the keys are unused. At least 30 days later: retire-keys-3-destroy.yaml
keyferry: 1
playbook: retire-keys-2-stop-decrypting
title: Retire old keys, step 2 of 3. They can no longer decrypt

devices:
  source: pkcs11 # the old device, whose keys are retired
  target: key-holder # the device that the applications use now

inputs:
  prefix: { type: string, description: retires the keys whose label begins with this text }
  elsewhere: { type: string, default: "", description: "none if no unlisted data needs these keys, or expendable if it may be lost; keyferry overview asks for this" }
  trust: { type: string, default: "", description: "for replaced signing keys: confirmed if nobody needs their signatures any more" }
  unused: { type: string, default: "", description: "for keys that cannot be disabled: confirmed if no application uses them; keyferry retire asks for this" }
  hmac_hash:
    type: string
    enum: [none, sha224, sha256, sha384, sha512]
    default: none
    description: "for HMAC keys in AWS KMS: the hash that the applications use; keyferry check asks for this"
  allow_lost: { type: string, default: "", description: "uses that the copies may lack, with commas between them; keyferry check names them" }
  without_successor: { type: boolean, default: false, description: also retires keys that have no copy or successor on the target }

# Public keys keep verifying old signatures.
keys:
  from: source
  where: key.class != "public" && key.label.startsWith(inputs.prefix)

# Devices may refuse to change the usage of a key, or to change it back. A throw-away key shows both before the first real key.
canary:
  do: source.generate-key
  with:
    type: aes
    bits: 256
    label: keyferry-canary
    attributes: { encrypt: false, decrypt: true, unwrap: true }

each:
  - do: target.require-successor
    when: "!inputs.without_successor"
    with: { like: "${{ key }}" }
    otherwise: skip
  # The plan blocks keys that can still encrypt.
  - do: source.stop-decrypting
    when: inputs.unused == "" || !key.has_fixed_uses
    with: { key: "${{ key }}" }
  # A key that cannot be disabled keeps working. Its migration must consent to that.
  - do: source.record-unused
    when: inputs.unused != "" && key.has_fixed_uses
    with: { key: "${{ key }}", statement: "${{ inputs.unused }}" }

policy:
  concurrency: 64
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
