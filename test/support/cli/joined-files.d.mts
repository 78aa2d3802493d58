/** The types of joined-files.mjs, which is JavaScript because Node.js loads it into the built command. */
export function modulesIn(url: URL): string[];
export function joinedFileOf(module: string): URL;
