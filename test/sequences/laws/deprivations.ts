/** The ways in which the first law takes knowledge away from keyferry. */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import type { Fixture } from '../fixture.ts';
import { DEK_MANIFEST, MANIFEST } from '../listed-files.ts';
import { filesIn } from '../papers.ts';
import type { StoreKind } from '../stores.ts';

export interface Deprivation {
  readonly name: string;
  readonly apply: (fixture: Fixture) => void;
}

export const LOST_HOME = 'the state directory is deleted';

const TOKEN_READS = ['C_FindObjects', 'C_GetAttributeValue', 'C_Encrypt', 'C_Decrypt', 'C_Sign'];
// keyferry repeats a refused reading of attributes for seconds, but gives up at once on a device that is gone.
const TOKEN_FAULTS = TOKEN_READS.map((call) => ({ call, kind: call === 'C_GetAttributeValue' ? 'gone' : 'full' }));
const KMS_READS = ['ListKeys', 'ListAliases', 'DescribeKey', 'ListResourceTags', 'GetPublicKey', 'ReEncrypt'];
const YUBIHSM_READS = ['list-objects', 'get-object-info', 'get-public-key', 'get-opaque', 'encrypt-ecb', 'decrypt-cbc'];
const LOG_READS = ['get-log-entries', 'get-option'];
const INSUFFICIENT_PERMISSIONS = 9;

/** Each fault hits every such call. The simulated Vault has no fault for the calls of a check. */
const FAILING_CALLS: Readonly<Record<StoreKind, readonly Readonly<Record<string, string | number>>[]>> = {
  pkcs11: TOKEN_FAULTS,
  cloudhsm: TOKEN_FAULTS,
  kms: KMS_READS.map((operation) => ({ operation, kind: 'access-denied' })),
  yubihsm: [...YUBIHSM_READS, ...LOG_READS].map((command) => ({
    command,
    kind: 'outer-error',
    error: INSUFFICIENT_PERMISSIONS,
  })),
  vault: [],
  keystore: [],
};

const recordsOf = (fixture: Fixture): readonly string[] =>
  filesIn(fixture.history.papers)
    .map((name) => `${name}.reencrypted.json`)
    .filter((name) => existsSync(fixture.path(name)));

/** Returns the loss of the state directory, of each other device, and of each file's record. */
export function lossesAt(fixture: Fixture): readonly Deprivation[] {
  const losses: Deprivation[] = [{ name: LOST_HOME, apply: (at) => rmSync(at.path('home'), { recursive: true }) }];
  for (const device of fixture.devices.filter((each) => each !== 'source'))
    losses.push({
      name: `the devices file lacks the ${device}`,
      apply: (at) => at.writeDevices(at.devices.filter((each) => each !== device)),
    });
  for (const record of recordsOf(fixture))
    losses.push({ name: `${record} is deleted`, apply: (at) => rmSync(at.path(record)) });
  return losses;
}

/** Returns the reads of devices and files that can fail for good. */
export function failingReadsAt(fixture: Fixture): readonly Deprivation[] {
  const { papers } = fixture.history;
  const reads: Deprivation[] = [];
  for (const device of fixture.devices)
    for (const fault of FAILING_CALLS[fixture.kindOf(device)])
      reads.push({
        name: `the ${device} has the fault ${JSON.stringify(fault)}`,
        apply: (at) => at.setFault({ device, ...fault }),
      });
  const files = [...recordsOf(fixture), ...filesIn(papers)];
  if (papers?.files) files.push(MANIFEST);
  if (papers?.deks) files.push(DEK_MANIFEST);
  if (papers?.keys) files.push('keys.csv');
  for (const file of files)
    reads.push({ name: `${file} cannot be read`, apply: (at) => makeUnreadable(at.path(file)) });
  return reads;
}

/** Permissions do not stop root, but nobody can read a folder as a file. */
function makeUnreadable(path: string): void {
  rmSync(path);
  mkdirSync(path);
}
