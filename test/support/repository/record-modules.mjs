/**
 * Appends a line to the file in LOADED_MODULES for each module that a process or one of its threads loads: the process
 * id and the URL. The line is written at once, because device hosts may end with SIGKILL.
 */
import { appendFileSync } from 'node:fs';
import { Session } from 'node:inspector';

const file = process.env.LOADED_MODULES;
const session = new Session();
session.connect();
session.on('Debugger.scriptParsed', ({ params: { url } }) => {
  if (url.startsWith('file:')) appendFileSync(file, `${process.pid} ${url}\n`);
});
session.post('Debugger.enable');
