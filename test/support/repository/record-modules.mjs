/**
 * Appends a line to the file in LOADED_MODULES for each module that a process or one of its threads loads: the process
 * id and the URL. The line is written at once, because device hosts may end with SIGKILL.
 */
import { appendFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { modulesIn } from '../cli/joined-files.mjs';

const REPOSITORY = new URL('../../../', import.meta.url);

const file = process.env.LOADED_MODULES;
const session = new Session();
session.connect();
session.on('Debugger.scriptParsed', ({ params: { url } }) => {
  if (!url.startsWith('file:')) return;
  // A joined file stands for the modules in it.
  const urls = url.includes('/dist/joined/') ? modulesIn(new URL(url)).map((path) => new URL(path, REPOSITORY)) : [url];
  for (const each of urls) appendFileSync(file, `${process.pid} ${each}\n`);
});
session.post('Debugger.enable');
