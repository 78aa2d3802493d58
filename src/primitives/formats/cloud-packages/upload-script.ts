/**
 * The frame of every upload script. A script looks before it changes anything, waits for the result, and ends with 0
 * only if the service has the key of this package. It can be run again after any failure. It needs a POSIX shell and
 * the program of the service.
 */
import { quoted } from '../../encoding/shell-word.ts';

/** The tag or label by which a script recognises its own key. Its value is the id of the run. */
export const RUN_TAG = 'keyferry-run';

/** Writes a command with one group of options on each line. */
export const command = (indent: string, ...groups: readonly string[]): string => groups.join(` \\\n${indent}  `);

const FUNCTIONS = `errors=$(mktemp)
trap 'rm -f "$errors"' EXIT

stop() {
  printf '%s: %s\\n' "$name" "$1" >&2
  exit 1
}

# exists PATTERN COMMAND...: puts the output of the command into $answer. The key counts as absent only if the error
# message matches the pattern, because a failed call says nothing about the key.
exists() {
  pattern=$1
  shift
  answer=$("$@" 2>"$errors") && return 0
  grep -Eq "$pattern" "$errors" && return 1
  cat "$errors" >&2
  stop 'The key could not be read. Fix the error above, then run this script again.'
}

taken() {
  stop "A key with this name exists, and $1. Nothing was changed. Compare the two keys, or pack this key under another name."
}

# pause: waits before the next look at the key, for about ten minutes in all.
pauses=0
pause() {
  pauses=$((pauses + 1))
  [ "$pauses" -le 300 ] || stop 'The import has not finished yet. Run this script again to wait longer.'
  sleep 2
}`;

export const uploadScript = (title: string, name: string, commands: string): string => `#!/bin/sh
# Imports one key into ${title}. You can run this script again: it never imports the key twice.
set -eu
CDPATH= cd -- "$(dirname -- "$0")"
name=${quoted(name)}
${FUNCTIONS}

${commands}
printf '%s is in ${title}.\\n' "$name"
`;
