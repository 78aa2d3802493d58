# For bash to source, after it has set $work to a temporary folder.

# Fetches the package $2 from conda-forge, and links its program $1 into the folder $3.
fetch_program() {
  if ! command -v micromamba >/dev/null; then
    echo "The tests need the program $1 ($2). Put it on the PATH, or install micromamba, which fetches it." >&2
    exit 1
  fi
  micromamba create --yes --quiet --prefix "$work/$1" --override-channels --channel conda-forge "$2"
  # Only this program goes on the PATH, so that the tools of its environment replace none of the system.
  ln -s "$work/$1/bin/$1" "$3/$1"
}

# Fetches the package $2, unless its program $1 is on the PATH.
require_program() {
  command -v "$1" >/dev/null || fetch_program "$1" "$2" "$work/bin"
}

# Fetches the current Node.js, unless the one on the PATH has its version.
require_current_node() {
  local major=24
  [[ $(node --version) == "v$major."* ]] || fetch_program node "nodejs=$major" "$work/current"
  on_current_node node --version | grep "^v$major\\."
}

# Runs a command with the current Node.js first on its PATH.
on_current_node() {
  PATH="$work/current:$PATH" "$@"
}

mkdir "$work/bin" "$work/current"
export PATH="$work/bin:$PATH"
