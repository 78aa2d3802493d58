#!/usr/bin/env bash
# Runs a line of shell as on a computer that has only Node.js: bash .ci/only-node.sh HOME LINE
# The folder HOME holds a clone in clone/ and a filled cache of npm in .npm/. The script prints which limits apply.
set -euo pipefail
home=$1 line=$2
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
as_nobody=("$(command -v setpriv || echo setpriv)" --reuid=65534 --regid=65534 --clear-groups)

# Some tests name a program by its path, so a short PATH alone does not put it out of reach.
hide_programs() {
  local places place
  places=$(cd "$repository" && node --input-type=module -e '
    import { MODULE_PLACES } from "./scripts/softhsm-places.mjs";
    import { PROGRAMS } from "./scripts/test-programs.mjs";
    console.log([...MODULE_PLACES, ...PROGRAMS.flatMap(({ places }) => places)].join("\n"));
  ')
  for place in $places /usr/bin/{softhsm2-util,python3,cc,git,ssh}; do
    [ ! -f "$place" ] || mount --bind /dev/null "$place"
  done
}

# npm needs sh for its scripts.
mkdir -p "$home/bin"
ln -sf "$(node -p process.execPath)" "$home/bin/node"
ln -sf "$(command -v npm)" "$(command -v sh)" "$home/bin/"

user=()
if [ "${3:-}" = --in-namespaces ]; then
  ip link set lo up
  hide_programs
  echo 'The network has only loopback, and the files of the other programs are hidden.'
elif [ "$(id -u)" -eq 0 ] && unshare --mount --net ip link set lo up 2>/dev/null; then
  exec unshare --mount --net bash "${BASH_SOURCE[0]}" "$home" "$line" --in-namespaces
else
  echo 'NOT ENFORCED: the network and the files of other programs stay in reach. That needs root, namespaces and ip.'
fi

if [ "$(id -u)" -eq 0 ]; then
  chmod 755 "$home" "$home/bin"
  if "${as_nobody[@]}" env PATH="$home/bin" HOME="$home" sh -c 'cd && npm --version' >/dev/null 2>&1; then
    chown -R 65534:65534 "$home"
    user=("${as_nobody[@]}")
  else
    echo "NOT ENFORCED: the line runs as root, because the user nobody cannot run npm in $home."
  fi
fi

echo "The user is $("${user[@]}" id -un), and the PATH has only node, npm and sh."
# The cache finds packages by the address of their registry.
registry=$(npm config get registry)
cd "$home/clone"
exec "${user[@]}" env -i HOME="$home" PATH="$home/bin" CI=true NO_COLOR=1 npm_config_registry="$registry" \
  npm_config_offline=true npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false sh -c "$line"
