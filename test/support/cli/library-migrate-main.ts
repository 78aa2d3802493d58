/** Migrates with the library in a process of its own, which a test can kill. */
import { migrateByLibrary } from './library-migrate.ts';

const { code, stdout, stderr } = await migrateByLibrary(process.argv.slice(2), { cwd: process.cwd() });
process.stdout.write(stdout);
process.stderr.write(stderr);
process.exitCode = code ?? 1;
