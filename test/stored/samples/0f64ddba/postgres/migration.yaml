keyferry: 1
migration: shared
from: source
to: target
leave: leave.csv
inputs: { elsewhere: "no other data, says Anna Berg" }
