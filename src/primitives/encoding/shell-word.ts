/** Quotes a word for a POSIX shell, so that an operator can copy a suggested command. */
export const quoted = (word: string): string =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/** A program would take a path that begins with a hyphen for an option. */
export const quotedPath = (path: string): string => quoted(path.startsWith('-') ? `./${path}` : path);

/** Adds the options that a suggested command repeats. One that names a migration of its own gets no second one. */
export const withCarriedOptions = (command: string, carried: string): string =>
  command + (/ -m \S/.test(command) ? carried.replace(/^ -m (?:'[^']*'|\\'|[^\s'])+/, '') : carried);

/** Turns a name into a part of a file name. It keeps the letters and digits of every script. */
export const plainFileName = (name: string): string => name.normalize('NFC').replaceAll(/[^\p{L}\p{M}\p{N}_-]+/gu, '-');
