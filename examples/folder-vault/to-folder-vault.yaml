keyferry: 1
playbook: to-folder-vault
title: Move AES keys from a PKCS#11 device into the folder vault

devices:
  source: pkcs11
  target: folder-vault

keys:
  from: source
  where: key.type == "aes"

prepare:
  - id: pair
    do: target.generate-rsa-key-pair
    with: { purpose: wrapping, label: transit_wrap }
  - id: public
    do: target.export-public-key
    with: { key: "${{ steps.pair.public_key }}" }
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "${{ steps.public.pem }}", label: transit_wrap, purpose: wrapping }

canary:
  do: source.generate-key
  with: { type: aes, bits: 256, label: keyferry-canary, extractable: true }

each:
  - do: source.require-attribute
    with: { key: "${{ key }}", name: extractable, value: true }
    otherwise: skip
  - id: wrapped
    do: source.wrap-key
    with: { key: "${{ key }}", wrapping-key: "${{ steps.wrapper.key }}", mechanism: rsa-oaep-sha1 }
  - id: copy
    do: target.unwrap-key
    with:
      { wrapped-key: "${{ steps.wrapped.data }}", unwrapping-key: "${{ steps.pair.private_key }}", like: "${{ key }}" }
  - do: verify.same-key
    with: { source: "${{ key }}", target: "${{ steps.copy.key }}" }

finally:
  - do: source.delete-key
    with: { key: "${{ steps.wrapper.key }}" }
  - do: target.delete-key
    with: { key: "${{ steps.pair.private_key }}" }
