import { expect, test } from 'vitest';
import { type DeviceHost, HostedDevice } from '../../../../src/device/hosting/hosted-device.ts';

interface Request {
  answer(value: unknown): void;
  fail(error: Error): void;
}

/** A device whose host answers each request only when the test says so. */
async function slowDevice() {
  const requests: Request[] = [];
  const host = {
    methods: ['perform'],
    request: () => new Promise((answer, fail) => requests.push({ answer, fail })),
  } as unknown as DeviceHost;
  const options = { name: 'hsm', readActions: ['find-key', 'wrap-key'], start: async () => host };
  const device = await new HostedDevice(options).open();
  return { requests, ask: (action: string, name: string) => device.perform({ action, args: { name } }) };
}

test('only equal lookups that overlap share a message', async () => {
  const { requests, ask } = await slowDevice();
  const answers = [ask('find-key', 'a'), ask('find-key', 'a'), ask('find-key', 'b')];
  answers.push(ask('wrap-key', 'a'), ask('wrap-key', 'a'));
  for (const [index, { answer }] of requests.entries()) answer(index);
  expect(await Promise.all(answers)).toEqual([0, 0, 1, 2, 3]);

  void ask('find-key', 'a');
  expect(requests).toHaveLength(5);
});

test('a lookup after a change does not get an answer from before it', async () => {
  const { requests, ask } = await slowDevice();
  const before = ask('find-key', 'a');
  const change = ask('delete-key', 'a');
  requests[1]?.answer('deleted');
  await change;
  const after = ask('find-key', 'a');
  requests[0]?.answer('found');
  requests[2]?.answer('gone');
  expect([await before, await after]).toEqual(['found', 'gone']);
});

test('a failed lookup is asked again', async () => {
  const { requests, ask } = await slowDevice();
  const first = ask('find-key', 'a');
  requests[0]?.fail(new Error('busy'));
  await expect(first).rejects.toThrow('busy');
  const second = ask('find-key', 'a');
  requests[1]?.answer('found');
  expect(await second).toBe('found');
});
