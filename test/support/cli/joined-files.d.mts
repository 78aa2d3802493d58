export function modulesIn(url: URL): string[];
export function joinedFileOf(module: string): URL;
