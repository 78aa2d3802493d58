/**
 * How much longer a migration takes if its source is on another host. A real ssh server plays this host, and all bytes
 * to it and from it pass through a relay that holds them back, as a network does.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { SshHosts } from '../test/support/hosts/sshd.ts';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { meteredModule, meterSettings } from './metered-module.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';

const MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const HOST = 'source-client';
/** Timers of Node.js take up to a millisecond longer. */
const DELAY_MS = { there: 2, back: 2 };

/** Passes connections on to another loopback port, with a delay in both directions. */
async function startRelay(port: number): Promise<Server> {
  const pass = (from: Socket, to: Socket, delayMs: number): void => {
    from.setNoDelay(true);
    from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs));
    from.on('close', () => setTimeout(() => to.destroy(), delayMs));
    from.on('error', () => undefined);
  };
  const server = createServer((local) => {
    const remote = connect(port, '127.0.0.1');
    pass(local, remote, DELAY_MS.there);
    pass(remote, local, DELAY_MS.back);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

const portOf = (server: Server): number => (server.address() as AddressInfo).port;

/** The median time in milliseconds until a byte comes back through the relay. */
async function roundTrip(): Promise<number> {
  const echo = createServer((socket) => socket.setNoDelay(true).pipe(socket)).listen(0, '127.0.0.1');
  await once(echo, 'listening');
  const relay = await startRelay(portOf(echo));
  const client = connect(portOf(relay), '127.0.0.1').setNoDelay(true);
  const times: number[] = [];
  for (let number = 0; number < 100; number += 1) {
    const start = performance.now();
    client.write('.');
    await once(client, 'data');
    times.push(performance.now() - start);
  }
  client.destroy();
  relay.close();
  echo.close();
  return median(times);
}

/** Returns the seconds that the whole command takes. */
async function timedRun(keys: number, isRemote: boolean, parentDir: string): Promise<number> {
  const dir = mkdtempSync(join(parentDir, 'other-host-'));
  const conf = makeSoftHsmTokens(join(dir, 'softhsm'), keys);
  const hosts = await SshHosts.start({ [HOST]: { SOFTHSM2_CONF: conf } });
  const relay = await startRelay(hosts.port(HOST));
  try {
    const bin = join(dir, 'bin');
    mkdirSync(bin);
    const [folder = ''] = hosts.path.split(delimiter);
    const program = (name: string, command: string): void =>
      writeFileSync(join(bin, name), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
    program('ssh', `${folder}/ssh -p ${portOf(relay)}`);
    program('keyferry', `${process.execPath} ${MAIN}`);
    const device = { adapter: 'pkcs11', driver: 'pkcs11', module: SOFTHSM_MODULE, pin: { env: 'PIN' } };
    const there = isRemote ? { host: HOST, command: join(bin, 'keyferry') } : {};
    const devices = {
      source: { ...device, ...there, token: 'source' },
      target: { ...device, module: meteredModule(parentDir), token: 'target' },
    };
    writeFileSync(join(dir, 'devices.yaml'), JSON.stringify({ devices }), { mode: 0o600 });
    const meter = meterSettings(join(dir, 'calls'));
    const env = { ...process.env, ...meter, PATH: `${bin}${delimiter}${process.env.PATH}`, PIN: BENCH_PIN };
    const start = performance.now();
    const child = spawn(process.execPath, [MAIN, 'run', 'hsm-to-hsm', '--yes'], { cwd: dir, env, stdio: 'ignore' });
    const [code] = await once(child, 'exit');
    if (code !== 0) throw new Error(`keyferry ended with ${code}`);
    return (performance.now() - start) / 1000;
  } finally {
    relay.close();
    hosts.close();
    rmSync(dir, { recursive: true, force: true });
  }
}

/**
 * The time with the source on another host, as a multiple of the time with both devices here. The runs alternate,
 * because the machine's own speed changes.
 */
export async function otherHostCase({ keys, rounds, dir, progress }: CaseOptions): Promise<CaseResult> {
  const pairs: { readonly local: number; readonly remote: number }[] = [];
  for (let number = 1; number <= rounds; number += 1) {
    progress(`other-host: round ${number} of ${rounds}, ${keys} keys`);
    pairs.push({ local: await timedRun(keys, false, dir), remote: await timedRun(keys, true, dir) });
  }
  const ratios = pairs.map(({ local, remote }) => remote / local);
  const seconds = [median(pairs.map(({ local }) => local)), median(pairs.map(({ remote }) => remote))] as const;
  return caseResult({
    name: 'other-host',
    keysPerSecond: round(keys / seconds[1]),
    ratio: median(ratios),
    goal: 1.3,
    better: 'lower',
    unit: 'times',
    detail: {
      keys,
      roundTripMs: round(await roundTrip(), 1),
      ratios: ratios.map((ratio) => round(ratio, 2)),
      seconds: seconds.map((value) => round(value, 2)),
    },
  });
}
