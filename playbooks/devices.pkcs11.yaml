# yaml-language-server: $schema=../schema/devices.schema.json
#
# Two simulated PKCS#11 devices. No real HSM is used, and every plan, run and report says so. For a real device, use the PKCS#11
# module of its vendor:
#
#   source:
#     adapter: pkcs11
#     driver: pkcs11
#     module: /usr/lib/softhsm/libsofthsm2.so
#     token: old-token
#     pin: { env: SOURCE_PIN }      # never the PIN itself, but where to find it: env, file, command or prompt
devices:
  source:
    adapter: pkcs11
    driver: simulated
    state: simulated/source
  target:
    adapter: pkcs11
    driver: simulated
    state: simulated/target
