# For bash to source, after it has set $work to a temporary folder.

# Fetches the package $2 from conda-forge, unless its program $1 is on the PATH.
require_program() {
  command -v "$1" >/dev/null && return
  if ! command -v micromamba >/dev/null; then
    echo "The tests need the program $1. Put it on the PATH, or install micromamba, which fetches it." >&2
    exit 1
  fi
  micromamba create --yes --quiet --prefix "$work/$1" --override-channels --channel conda-forge "$2"
  # Only this program goes on the PATH, so that the tools of its environment replace none of the system.
  ln -s "$work/$1/bin/$1" "$work/bin/$1"
}
mkdir "$work/bin"
export PATH="$work/bin:$PATH"
