# yaml-language-server: $schema=../schema/devices.schema.json
#
# A simulated CloudHSM Classic partition and cluster. No real HSM is used, and every plan, run and report says so. The state folders
# contain the keys in plaintext. For real devices, use `driver: pkcs11` with the module of the vendor:
#
#   classic:
#     adapter: luna-classic
#     driver: pkcs11
#     module: /usr/safenet/lunaclient/lib/libCryptoki2_64.so
#     token: classic-partition
#     pin: { env: CLASSIC_PIN }      # never the PIN itself, but where to find it: env, file, command or prompt
devices:
  classic:
    adapter: luna-classic
    driver: simulated
    state: simulated/classic
  cluster:
    adapter: cloudhsm
    driver: simulated
    state: simulated/cluster
