# yaml-language-server: $schema=../schema/playbook.schema.json
#
# Moves secret keys and key pairs from any source into the transit engine of HashiCorp Vault or OpenBao (BYOK). The source wraps each key under the
# wrapping key of the mount. The label of a key becomes its name. Between two Vaults, use vault-to-vault, which keeps the versions of a key together.
#
#   keyferry plan playbooks/to-vault.yaml -d playbooks/devices.vault.yaml --device source=hsm --device target=vault
#   keyferry run  playbooks/to-vault.yaml -d playbooks/devices.vault.yaml --device source=hsm --device target=vault
keyferry: 1
playbook: to-vault
title: Move keys from any source into Vault

devices:
  source: key-source
  target: vault

inputs:
  prefix: { type: string, default: "", description: moves the keys whose label begins with this text }
  exportable: { type: boolean, default: false, description: "with true, Vault can export the new keys, also in plaintext; this cannot be undone" }
  allow_lost: { type: string, default: "", description: "restrictions that the new keys may lack, with commas between them, because Vault knows none" }
  without_certificates: { type: boolean, default: false, description: "leaves out the certificates of the keys, for those that Vault refuses" }

# Of a key pair, only the private key moves, because Vault computes the public key from it.
keys:
  from: source
  where: key.class != "public" && !key.is_login && key.label.startsWith(inputs.prefix)

prepare:
  - do: source.report-certificates
  - id: pair
    do: target.get-wrapping-key
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "${{ steps.public.pem }}", label: transit_wrap, purpose: wrapping }

# Before the first real key, a throw-away key of each kind goes the whole way. It is compared, and deleted on both sides.
canary:
  do: source.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

each:
  - name: Skip the key if it is not exportable
    do: source.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip

  - id: wrapped
    do: source.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: auto }
  - id: copy
    do: target.unwrap-key
    with:
      wrapped-key: "${{ steps.wrapped.data }}"
      unwrapping-key: "${{ steps.pair.private_key }}"
      like: "${{ key }}"
      mechanism: auto
      attributes: { extractable: "${{ inputs.exportable }}" }
      allow-lost: "${{ inputs.allow_lost }}"
  - do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.copy.key }}" }

  # Vault stores one chain for a key: its newest certificate, and those of the issuers.
  - when: key.class == "private" && !inputs.without_certificates
    steps:
      - id: certificates
        do: source.export-certificates
        with: { key: "${{ key }}" }
      - do: target.set-certificates
        with: { key: "${{ steps.copy.key }}", certificates: "${{ steps.certificates.data }}" }

finally:
  - do: source.delete-key
    with: { key: "${{ steps.wrapper.key }}" }

policy:
  concurrency: 16
  ramp: [1, 10, 100%]
  stop-when: failed > 10 || failed_share > 0.05
