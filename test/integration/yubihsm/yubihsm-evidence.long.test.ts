/**
 * Tests the evidence from the device in a run's journal: its audit log, complete and in one chain, and the attestation
 * of each key before it moves. The test uses only the journal, SHA-256 and X.509, as an auditor would.
 */
import { createHash, X509Certificate } from 'node:crypto';
import { expect, it } from 'vitest';
import { openSimulatedYubiHsm } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import type { RunResult } from '../../../src/workflows/engine.ts';
import { journalOf } from '../../support/engine/engine-harness.ts';
import { DeviceClient } from '../../support/yubihsm/yubihsm-device-client.ts';
import {
  newYubiFixture,
  objectsOn,
  publicPrintOf,
  runYubiRoute,
  type YubiFixture,
  yubiPlaybook,
} from '../../support/yubihsm/yubihsm-route-fixture.ts';

const RECORDED = {
  '73': 'put-public-wrap-key',
  '74': 'get-rsa-wrapped-key',
  '64': 'sign-attestation-certificate',
  '58': 'delete-object',
};

interface LogLine {
  readonly number: number;
  readonly command: string;
  readonly target: string;
  readonly second: string;
  readonly result: string;
  readonly raw: string;
  readonly digest: string;
}

/** A device with some keys that logs the commands of a migration. */
async function recordingFixture(keys: number): Promise<YubiFixture> {
  const fixture = await newYubiFixture(async (token) => {
    for (let number = 1; number <= keys; number += 1) {
      const args = { purpose: 'signing', label: `payments-${number}`, curve: 'P-256', extractable: true };
      await token.perform({ action: 'generate-ec-key-pair', args });
    }
  });
  const device = await openSimulatedYubiHsm({ stateDir: fixture.state('token') });
  const client = await DeviceClient.open(device);
  const pairs = Buffer.from(
    Object.keys(RECORDED)
      .map((code) => `${code}01`)
      .join(''),
    'hex',
  );
  await client.call('set-option', Uint8Array.of(3, 0, pairs.length, ...pairs));
  await device.close();
  return fixture;
}

async function outputsOf(
  fixture: YubiFixture,
  { run }: RunResult,
  wanted: string,
): Promise<Readonly<Record<string, unknown>>[]> {
  const { entries } = await journalOf(fixture, run);
  return entries.flatMap(({ entry }) =>
    entry.kind === 'outcome' && entry.outputs !== null && wanted in entry.outputs ? [entry.outputs] : [],
  );
}

const moved = (count: number) => ({
  state: 'done',
  leftovers: [],
  counts: { total: count, migrated: count, failed: 0 },
});

it('the journal has every entry of the device’s log during the run, in one chain', async () => {
  const keys = 24;
  const fixture = await recordingFixture(keys);
  const objects = await objectsOn(fixture, 'token');
  const result = await runYubiRoute(fixture, yubiPlaybook('yubihsm-to-kms'));
  expect(result).toMatchObject(moved(keys));
  const reads = await outputsOf(fixture, result, 'last_digest');
  expect(reads).toHaveLength(1 + keys + 1);
  expect(reads.map(({ missing }) => missing)).toEqual(reads.map(() => 0));

  const lines = reads.flatMap(({ entries }) => entries as readonly LogLine[]);
  // These are more entries than the device can store, but each number appears once.
  expect(lines.length).toBeGreaterThan(62);
  for (const [at, line] of lines.entries()) {
    const previous = lines[at - 1];
    if (previous === undefined) continue;
    expect(line.number).toBe(previous.number + 1);
    const digest = createHash('sha256')
      .update(Buffer.from(line.raw + previous.digest, 'hex'))
      .digest('hex');
    expect(line.digest).toBe(digest.slice(0, 32));
    expect(Number.parseInt(line.raw.slice(0, 4), 16)).toBe(line.number);
  }
  for (const { id } of objects) {
    const key = `0x${id.toString(16).padStart(4, '0')}`;
    const about = lines.filter(({ target, second }) => target === key || second === key);
    expect(about.map(({ command, result: said }) => [command, said])).toEqual([
      ['sign-attestation-certificate', 'ok'],
      ['get-rsa-wrapped-key', 'ok'],
    ]);
  }
  const count = (command: string): number => lines.filter((line) => line.command === command).length;
  expect([count('put-public-wrap-key'), count('delete-object')]).toEqual([keys, keys]);
});

it('the journal has the device’s certificate for each key that was imported into KMS', async () => {
  const fixture = await recordingFixture(2);
  const objects = await objectsOn(fixture, 'token');
  const result = await runYubiRoute(fixture, yubiPlaybook('yubihsm-to-kms'));
  expect(result).toMatchObject(moved(2));
  const attested = await outputsOf(fixture, result, 'certificate');
  const prints = attested.map(({ certificate, issuer_certificate: issuer }) => {
    const own = new X509Certificate(String(certificate));
    expect(own.verify(new X509Certificate(String(issuer)).publicKey)).toBe(true);
    return createHash('sha256')
      .update(own.publicKey.export({ type: 'spki', format: 'der' }))
      .digest('hex');
  });
  expect(prints.sort()).toEqual(objects.map(publicPrintOf).sort());
  expect(attested.map(({ is_local: isLocal, origin }) => [isLocal, origin])).toEqual([
    [true, 'generated'],
    [true, 'generated'],
  ]);
});

it('the plan warns that the device records nothing, and the journal shows that no entry was lost', async () => {
  const fixture = await newYubiFixture(async (token) => {
    await token.perform({
      action: 'generate-ec-key-pair',
      args: { label: 'payments-1', curve: 'P-256', extractable: true },
    });
  });
  const result = await runYubiRoute(fixture, yubiPlaybook('yubihsm-to-kms'));
  expect(result).toMatchObject(moved(1));
  const { plan } = await journalOf(fixture, result.run);
  expect(plan.warnings.join('\n')).toMatch(/does not record commands that create, move/);
  const reads = await outputsOf(fixture, result, 'last_digest');
  expect(reads.map(({ count, missing }) => [Number(count) > 0, missing])).toEqual([
    [true, 0],
    [false, 0],
    [false, 0],
  ]);
});
