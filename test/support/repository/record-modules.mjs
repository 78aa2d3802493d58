/**
 * Appends a line to the file in LOADED_MODULES for each module that a process or one of its threads loads: the process
 * id and the URL. The line is written at once, because device hosts may end with SIGKILL.
 */
import { appendFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { Script } from 'node:vm';

const file = process.env.LOADED_MODULES;
const session = new Session();
session.connect();
session.on('Debugger.scriptParsed', ({ params: { url } }) => {
  if (url.startsWith('file:')) appendFileSync(file, `${process.pid} ${url}\n`);
});
session.post('Debugger.enable');

// A joined file also holds modules that never run. Each module that does gets a line, with its name after a "#".
const { runInThisContext } = Script.prototype;
Script.prototype.runInThisContext = function runAndRecord(...args) {
  const definitions = runInThisContext.apply(this, args);
  for (const [name, definition] of Object.entries(definitions)) {
    const [, run] = definition;
    definition[1] = (...imported) => {
      appendFileSync(file, `${process.pid} #${name}\n`);
      return run(...imported);
    };
  }
  return definitions;
};
