keyferry: 1
migration: source-to-target
from: source
to: target

# Both devices are in devices.yaml. These fields are optional:
# keys: keys.xlsx                        # which keys, new names, waves
# data: data/files.csv                   # files under non-exportable keys
# leave: leave.csv                       # what stays, who decided, and why
# escrow: spare                          # a second HSM for exportable copies; a key service needs one
# inputs:                                # inputs of the playbooks
#   elsewhere: "nothing, says NAME"      # what else is encrypted under the old keys; replaced keys and the destruction need it
#   subject: "CN={label}, O=Example"     # the subject in the CSR of a replaced key pair that has no certificate
# trust:                                 # replaced signing keys whose signatures nobody needs any more
#   - keys: [web-0001]
#     statement: "REASON, says NAME"
# approval: { quorum: 2 }                # before each run that changes a device
# playbooks: { move: ./our-move.yaml }   # in place of a shipped playbook
playbooks: { move: ./mine.yaml }
