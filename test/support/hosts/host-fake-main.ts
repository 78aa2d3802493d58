/** The program of a device host with a fake device. With it, device hosts can be tested without a PKCS#11 module. */
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { HostSetup } from '../../../src/adapters/pkcs11/host/host-setup.ts';
import { serveParent } from '../../../src/adapters/pkcs11/host/serve-parent.ts';
import type { KeyDevice } from '../../../src/device/adapter.ts';
import type { OpenDevice } from '../../../src/device/hosting/device-server.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';

/** `wait` and `function` return when this file appears beside the log. */
const isReleased = async (log: string): Promise<void> => {
  while (!existsSync(`${log}.release`)) await sleep(5);
};

/** Stands for the module function that runs. */
let running: Promise<void> = Promise.resolve();

/** What the fake does is said by the action's name; `modulePath` is a file that every perform is noted in. */
const open: OpenDevice<HostSetup> = async (setup, secretOf) => {
  if (setup.modulePath === '') throw new KeyferryError('module-not-loaded', 'no module');
  const secret = (await secretOf('pin')).reveal();
  const description = {
    name: setup.name,
    manufacturer: 'Fake',
    serial: setup.selector.serial ?? 'S1',
    label: secret.length.toString(),
    pid: process.pid,
    threads: process.env.UV_THREADPOOL_SIZE,
    argv: process.argv.join(' '),
  };
  return {
    describe: async () => description,
    async *inventory() {
      for (let batch = 0; batch < 3; batch++) {
        appendFileSync(setup.modulePath, `batch ${batch}\n`);
        yield [{ handle: `${batch}` }];
      }
    },
    async perform({ action, args }: { action: string; args: Record<string, unknown> }) {
      appendFileSync(setup.modulePath, `${action}\n`);
      switch (action) {
        case 'crash':
          process.stderr.write(`about to \u001b[31mcrash\u001b[0m with PIN ${secret}\n`);
          await sleep(20);
          process.kill(process.pid, 'SIGSEGV');
          return new Promise(() => undefined);
        case 'exit':
          return process.exit(3);
        case 'hang':
          return new Promise(() => undefined);
        case 'block':
          for (;;);
        case 'sleep':
          await sleep(Number(args.ms));
          return { outputs: { slept: args.ms }, violations: [] };
        case 'wait':
          await isReleased(setup.modulePath);
          return { outputs: { waited: true }, violations: [] };
        case 'function':
          running = isReleased(setup.modulePath).then(() => appendFileSync(setup.modulePath, 'returned\n'));
          await running;
          return { outputs: {}, violations: [] };
        case 'refuse':
          throw new KeyferryError('key-not-extractable', 'no', {
            outcome: 'not-applied',
            native: { name: 'CKR_X', value: 1 },
          });
        case 'bug':
          throw new TypeError('a bug');
        default:
          process.stdout.write('noise\n');
          return { outputs: args, violations: [] };
      }
    },
    read: async (key: unknown) => key,
    /** Stands for an optional method that KeyDevice does not have yet. */
    later: async (text: string) => `later ${text}`,
    close: async () => {
      if (setup.selector.token === 'slow-close') await sleep(3_600_000);
      appendFileSync(setup.modulePath, 'closed\n');
    },
  } as unknown as KeyDevice;
};

serveParent(open, () => running, Number(process.env.LAST_CALL_MS ?? 600_000));
