#!/usr/bin/env bash
# Tests the fleet at full size on a real Temporal server: npm run test:soak -- --shard fleet
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
work=$(mktemp -d "${TMPDIR:-/tmp}/keyferry-fleet.XXXXXX")
trap 'rm -rf "$work"' EXIT
source .ci/require-program.sh
require_program temporal temporalio-cli

# The fleet uses the built files of this checkout.
npm run build
cd integrations/temporal
npm ci
npm run types
KEYFERRY_TEST_SIZE=full npm test
