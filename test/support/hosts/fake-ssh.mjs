#!/usr/bin/env node
/**
 * Stands for ssh in tests. It runs the command on this computer, with the environment of a login on another host.
 * FAKE_SSH names a folder: `home` in it is the home directory there, and `log` gets the arguments and the environment
 * of each call. A destination "refused" ends like ssh with an unknown host. With FAKE_SSH_FREEZE=N, nothing arrives
 * there from the Nth call of `unwrap-key` on, until the file `thaw` exists, as if the network held it back. The file
 * `frozen` then has the process id of the remote side. With FAKE_SSH_DIE=N, this process is killed soon after that
 * call. With FAKE_SSH_SILENT=N, the network is silent from that call on, and this program gives up like ssh, only
 * sooner. New connections then fail too.
 */
import { spawn } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';

const folder = process.env.FAKE_SSH;
const args = process.argv.slice(2);
const [host, command] = args.slice(args.indexOf('--') + 1);
appendFileSync(`${folder}/log`, `${JSON.stringify({ args, env: process.env, pid: process.pid })}\n`);
const fail = (words) => {
  process.stderr.write(`${words}\r\n`);
  process.exit(255);
};
if (host === 'refused') fail('Host key verification failed.');
if (existsSync(`${folder}/silent`)) fail('Connection timed out during banner exchange');
const home = `${folder}/home`;
mkdirSync(home, { recursive: true, mode: 0o700 });
const { PATH, NODE_OPTIONS = '' } = process.env;
const child = spawn('/bin/sh', ['-c', `printf 'Welcome to this host\\n'; exec ${command}`], {
  cwd: home,
  env: { HOME: home, PATH, NODE_OPTIONS },
  stdio: ['pipe', 'inherit', 'inherit'],
});

/** Counts the calls that create a key, in the format of v8.serialize. */
const performs = (chunk) => chunk.toString('latin1').match(/perform.{0,40}unwrap-key/gs)?.length ?? 0;

// Ends what a failed test left behind.
setTimeout(() => process.exit(255), 300_000).unref();

let calls = 0;
let isFrozen = false;
const held = [];
const freezeAt = Number(process.env.FAKE_SSH_FREEZE ?? Number.POSITIVE_INFINITY);
const dieAt = Number(process.env.FAKE_SSH_DIE ?? Number.POSITIVE_INFINITY);
const silentAt = Number(process.env.FAKE_SSH_SILENT ?? Number.POSITIVE_INFINITY);
const deliver = (chunk) => {
  // The calls have time to begin before the end of the connection arrives.
  if (chunk === null) setTimeout(() => child.stdin.end(), isFrozen ? 2_000 : 0);
  else child.stdin.write(chunk);
};
const take = (chunk) => {
  calls += chunk === null ? 0 : performs(chunk);
  if (calls >= silentAt && !existsSync(`${folder}/silent`)) {
    writeFileSync(`${folder}/silent`, '');
    isFrozen = true;
    setTimeout(() => fail(`Timeout, server ${host} not responding.`), 300);
  }
  if (!isFrozen && calls >= freezeAt) {
    isFrozen = true;
    writeFileSync(`${folder}/frozen`, String(child.pid));
    const watch = setInterval(() => {
      if (!existsSync(`${folder}/thaw`)) return;
      clearInterval(watch);
      for (const each of held) deliver(each);
      writeFileSync(
        `${folder}/delivered`,
        String(held.reduce((sum, each) => sum + (each === null ? 0 : performs(each)), 0)),
      );
      isFrozen = false;
    }, 20);
  }
  if (isFrozen) held.push(chunk);
  else deliver(chunk);
  if (calls >= dieAt) setTimeout(() => process.kill(process.pid, 'SIGKILL'), 5);
};
process.stdin.on('data', take);
process.stdin.on('end', () => take(null));
child.stdin.on('error', () => undefined);
child.on('exit', (code, signal) => {
  if (!isFrozen) process.exit(signal === null ? code : 255);
});
