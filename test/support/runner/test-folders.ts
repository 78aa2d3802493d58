/** Temporary folders that are deleted as soon as their tests have ended. */
import { rmSync } from 'node:fs';
import { afterAll, onTestFinished } from 'vitest';
import { temporaryFolder } from './temporary-folder.ts';

function folderUntil(hook: (cleanUp: () => void) => void): string {
  const folder = temporaryFolder();
  hook(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Call this inside of a test. */
export const folderOfTest = (): string => folderUntil(onTestFinished);

/** Call this at the top of a test file. */
export const folderOfFile = (): string => folderUntil(afterAll);
