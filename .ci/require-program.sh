# For bash to source, after it has set $work to a temporary folder.

# Fetches the package $2 from conda-forge, and puts its program $1 on the PATH.
fetch_program() {
  if ! command -v micromamba >/dev/null; then
    echo "The tests need the program $1 ($2). Put it on the PATH, or install micromamba, which fetches it." >&2
    exit 1
  fi
  micromamba create --yes --quiet --prefix "$work/$1" --override-channels --channel conda-forge "$2"
  # Only this program goes on the PATH, so that the tools of its environment replace none of the system.
  ln -s "$work/$1/bin/$1" "$work/bin/$1"
}

# Fetches the package $2, unless its program $1 is on the PATH.
require_program() {
  command -v "$1" >/dev/null || fetch_program "$1" "$2"
}

# Fetches the current Node.js, unless the one on the PATH has its version.
require_current_node() {
  local major=24
  [[ $(node --version) == "v$major."* ]] || fetch_program node "nodejs=$major"
  # The shell remembers where it has found the other node.
  hash -r
  node --version | grep "^v$major\\."
}

mkdir "$work/bin"
export PATH="$work/bin:$PATH"
