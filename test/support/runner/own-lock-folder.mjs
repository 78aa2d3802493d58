/**
 * Lets the folder in KEYFERRY_TEST_LOCKS take the place of /run/lock. The claims of killed runs would stay there for 30
 * days, and slow down every keyferry on this computer. keyferry has no setting for this, because all its processes must
 * choose the same folder. These three functions are the ones that get the path in src/primitives/storage/claims.ts.
 */

// An `import` would load more of Node.js than a command does, and the benchmark would measure that.
const [fs, path, { syncBuiltinESMExports }] = ['fs', 'path', 'module'].map(process.getBuiltinModule);
const firstFolder = process.env.KEYFERRY_TEST_LOCKS;
/** In a worker of the test runner, each file sets the variable again (file-setup.ts). */
const folder = () => process.env.KEYFERRY_TEST_LOCKS ?? firstFolder;

function redirect(module, name) {
  const original = module[name];
  module[name] = (...args) => (args[0] === '/run/lock' ? original(folder(), ...args.slice(1)) : original(...args));
}

if (firstFolder !== undefined) {
  redirect(fs, 'statSync');
  redirect(fs, 'readdirSync');
  redirect(path, 'join');
  syncBuiltinESMExports();
}
