/**
 * Returns the copy of a module that this process runs, so that a test can change it. The command line and the device
 * hosts run the joined files, and other programs the single modules.
 */
import { importJoined } from '../../../dist/primitives/storage/joined/load-joined.js';

const isJoined = /\/(?:dist\/main|joined\/host-main)\.js$/.test(process.argv[1] ?? '');

/** `path` is relative to this folder. */
export async function runningModule(path) {
  const url = new URL(path, import.meta.url);
  return await (isJoined ? importJoined(url) : import(url.href));
}
