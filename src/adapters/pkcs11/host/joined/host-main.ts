/** Starts the program of a device host from the joined files. */
import { importJoined } from '../../../../primitives/storage/joined.ts';

await importJoined(new URL('../host-main.ts', import.meta.url));
