#!/usr/bin/env bash
# Repeats tests on the current Node.js, which the release archive brings: npm run test:soak -- --shard current-node
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
work=$(mktemp -d "${TMPDIR:-/tmp}/keyferry-current-node.XXXXXX")
trap 'rm -rf "$work"' EXIT
source .ci/require-program.sh
require_program vault vault
require_current_node

npm test
npm run test:programs

# These long suites test what differs between versions of Node: SQLite, crypto, files, signals, child processes and the
# native module. Each word selects the files whose path contains it.
npm run test:long -- test/conformance/ test/cli/{lost-output,incomplete-package,overlapping-runs} \
  test/library/{session,key-service,migration,faulty-adapter} test/unit/{device,primitives/storage}/ \
  test/integration/device-hosts/{host-parent,remote-devices} test/integration/several-computers/second-computer

# The built command does its main job without the modules that the tests load into each process.
mkdir "$work/demo"
(cd "$work/demo" && node "$OLDPWD/dist/main.js" demo --yes --json) >"$work/demo.out"
tail -n 1 "$work/demo.out"
tail -n 1 "$work/demo.out" | node -e '
  const { summary } = JSON.parse(require("node:fs").readFileSync(0, "utf8"));
  const { total, migrated, skipped, failed, pending, needsAttention } = summary;
  const isGood = migrated > 0 && failed + pending + needsAttention === 0 && migrated + skipped === total;
  process.exitCode = isGood ? 0 : 1;
'
