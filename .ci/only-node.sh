#!/usr/bin/env bash
# Runs a line of shell as on a computer that has only Node.js: bash .ci/only-node.sh HOME LINE
# The folder HOME holds a clone in "my clone/" and a filled cache of npm in .npm/. The script prints which limits apply.
#
# As root, it runs the line as the user nobody, without a network, in an empty root folder. That folder gets only
# Node.js, npm, sh, env, their libraries and HOME, with /proc, /dev and /tmp.
#
# The line also meets what ordinary computers have: the umask 002 of Ubuntu, a space in the path of the clone, and as on
# macOS no /dev/shm and a temporary folder behind a link.
#
# The root folder gets copies, and no folder of this computer is mounted into it. So no clean-up can delete anything
# else through it.
set -euo pipefail
home=$(realpath "$1") line=$2
node=$(node -p process.execPath)
npm=$(realpath "$(command -v npm)")
nobody=65534
# The cache finds packages by the address of their registry.
settings=(
  CI=true NO_COLOR=1 npm_config_registry="$(npm config get registry)"
  npm_config_offline=true npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false
)

# Copies the program $1 and its libraries to their own paths in the root folder, and makes it available as $2.
copy_program() {
  local file
  for file in "$1" $(ldd "$1" | grep -o '/[^ ]*'); do
    install -D -m 755 "$file" "$root$file"
  done
  [ "$1" = "$2" ] || ln -s "$1" "$root$2"
}

fill_root() {
  chmod 755 "$root"
  mkdir -p "$root"/{bin,usr/bin,usr/lib,home,private,proc,dev}
  mkdir -m 1777 "$root/private/tmp"
  ln -s private/tmp "$root/tmp"
  copy_program "$node" /usr/bin/node
  copy_program /bin/sh /bin/sh
  copy_program /usr/bin/env /usr/bin/env
  # This file belongs to every glibc. Node.js does not link it, but native packages from npm do.
  local librt
  librt=$(dirname "$(ldd /bin/sh | grep -o '/[^ ]*/libc\.so[^ ]*')")/librt.so.1
  install -D -m 755 "$librt" "$root$librt"
  cp -RL "${npm%/bin/*}" "$root/usr/lib/npm"
  ln -s /usr/lib/npm/bin/npm-cli.js "$root/usr/bin/npm"
  cp -a "$home" "$root/home/nobody"
  chown -R "$nobody:$nobody" "$root/home/nobody"
}

# These mounts exist only in the namespace of this process, and end with it.
mount_system_folders() {
  local device
  mount -t proc proc "$root/proc"
  mount -t tmpfs -o mode=755 tmpfs "$root/dev"
  ln -s /proc/self/fd "$root/dev/fd"
  for device in null zero full random urandom tty; do
    cp -a "/dev/$device" "$root/dev/"
  done
}

if [ "${3:-}" = --in-namespaces ]; then
  root=$4
  ip link set lo up
  mount_system_folders
  echo 'The user is nobody, the network has only loopback, and the root folder has only node, npm, sh and env.'
  exec chroot --userspec="$nobody:$nobody" --groups="$nobody" "$root" \
    /usr/bin/env -i HOME=/home/nobody PATH=/usr/bin:/bin "${settings[@]}" sh -c "umask 002 && cd ~/'my clone' && $line"
fi

if [ "$(id -u)" -eq 0 ] && unshare --mount --net ip link set lo up 2>/dev/null; then
  umask 022
  root=$(mktemp -d "$home-root.XXXXXX")
  trap 'rm -rf --one-file-system "$root"' EXIT
  fill_root
  unshare --mount --net --propagation private bash "${BASH_SOURCE[0]}" "$home" "$line" --in-namespaces "$root"
  exit
fi

echo 'NOT ENFORCED: the network and the files of other programs stay in reach. That needs root, namespaces and ip.'
# npm needs sh for its scripts.
mkdir -p "$home/bin"
ln -sf "$node" "$home/bin/node"
ln -sf "$(command -v npm)" "$(command -v sh)" "$home/bin/"

user=()
if [ "$(id -u)" -eq 0 ]; then
  as_nobody=("$(command -v setpriv || echo setpriv)" --reuid="$nobody" --regid="$nobody" --clear-groups)
  chmod 755 "$home" "$home/bin"
  if "${as_nobody[@]}" env PATH="$home/bin" HOME="$home" sh -c 'cd && npm --version' >/dev/null 2>&1; then
    chown -R "$nobody:$nobody" "$home"
    user=("${as_nobody[@]}")
  else
    echo "NOT ENFORCED: the line runs as root, because the user nobody cannot run npm in $home."
  fi
fi

echo "The user is $("${user[@]}" id -un), and the PATH has only node, npm and sh."
umask 002
cd "$home/my clone"
exec "${user[@]}" env -i HOME="$home" PATH="$home/bin" "${settings[@]}" sh -c "$line"
