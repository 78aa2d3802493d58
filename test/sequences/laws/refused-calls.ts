/** Plays a small migration with an AES key, a certified pair and a successor, and judges the devices' bytes. */
import { createPublicKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CKA, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { requestIn } from '../../../src/device/certificate-files.ts';
import { MigrationFixture, simulated, trusting } from '../../support/migration/migration-fixture.ts';
import { objectsIn } from '../../support/secrets/canary-device-state.ts';
import { certificateFor } from '../certificates.ts';

const device = (name: string): string => simulated(name, 'pkcs11', `, token: ${name}, crypto-workers: 0`);

export async function smallMigration(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(device('source') + device('target'));
  await fixture.fill('data-', 1);
  await fixture.fill('web-', 1, { type: 'ec-p256' });
  await fixture.fill('fixed-', 1, { type: 'ec-p256', isExportable: false });
  const [replaced = ''] = await fixture.labels('source', '!key.extractable');
  fixture.describe(`inputs: { wrapping_bits: 2048, allow_changed: issuer }\n${trusting(replaced)}`);
  return fixture;
}

interface StoredObject {
  readonly label: string;
  readonly class: number;
  readonly material: string;
}

const objectsOn = ({ dir }: MigrationFixture, name: string): readonly StoredObject[] =>
  objectsIn(join(dir, 'simulated', name))
    .filter(({ isDeleted }) => !isDeleted)
    .map((object) => ({
      label: Buffer.from(object.values.get(CKA.LABEL) ?? []).toString(),
      class: object.class,
      material: Buffer.from(object.material ?? []).toString('hex'),
    }));

const isReplaced = ({ label }: StoredObject): boolean => label.startsWith('fixed-');

/** Returns false if there is no CSR. */
function certify(fixture: MigrationFixture, label: string): boolean {
  const path = join(fixture.dir, 'requests', `${label}.csr`);
  const request = existsSync(path) ? requestIn(path) : null;
  if (!request) return false;
  const publicKey = createPublicKey({ key: Buffer.from(request.spki), format: 'der', type: 'spki' });
  fixture.write(`certificates/${label}.pem`, certificateFor(label, publicKey, request));
  return true;
}

export interface Ending {
  /** finished: the old device can go. blocked: a plan or check objects. failed: a device or a run has failed. */
  readonly state: 'finished' | 'blocked' | 'failed';
  readonly screens: string;
  /** Everything that must never happen, whatever the devices refuse. */
  readonly wrongs: readonly string[];
}

const FAILED = [1, 7];
const EXPECTED_CODES = [0, 3, 4, 5, ...FAILED];

export async function play(fixture: MigrationFixture): Promise<Ending> {
  const before = objectsOn(fixture, 'source');
  const results = [await fixture.keyferry('migrate', '--yes')];
  if (certify(fixture, before.find(isReplaced)?.label ?? '')) results.push(await fixture.keyferry('migrate', '--yes'));
  // `migrate` ends with a check of its own, unless it has stopped before.
  if (results.at(-1)?.code !== 0) results.push(await fixture.keyferry('check'));
  const codes = results.map(({ code }) => code ?? -1);
  const screens = results.map(({ code, stdout, stderr }) => `${stdout}${stderr}(exit code ${code})\n`).join('');
  const isCleared = codes.includes(0);
  const wrongs = [...wrongObjects(fixture, before, { isCleared, screens })];
  if (codes.some((code) => !EXPECTED_CODES.includes(code))) wrongs.push(`the exit codes are ${codes}`);
  if (/ANOTHER KEY|other material|does not belong/.test(screens)) wrongs.push('a right key is called wrong');
  if (codes.at(-1) === 0) return { state: 'finished', screens, wrongs };
  return { state: codes.some((code) => FAILED.includes(code)) ? 'failed' : 'blocked', screens, wrongs };
}

function* wrongObjects(
  fixture: MigrationFixture,
  before: readonly StoredObject[],
  { isCleared, screens }: { readonly isCleared: boolean; readonly screens: string },
): Iterable<string> {
  const [source, target] = [objectsOn(fixture, 'source'), objectsOn(fixture, 'target')];
  for (const old of before) {
    const name = `${old.label} of class ${old.class}`;
    const arrived = target.filter((each) => each.label === old.label && each.class === old.class);
    if (!source.some(({ material }) => material === old.material)) yield `the source has lost ${name}`;
    if (arrived.length > 1) yield `the target has ${name} twice`;
    if (arrived.some(({ material }) => (material === old.material) === isReplaced(old)))
      yield `${name} has the wrong material`;
    // The file counts if the target stores no certificates.
    const isInFolder = old.class === CKO.CERTIFICATE && isReplaced(old);
    if (isCleared && arrived.length === 0 && !isInFolder) yield `the source is cleared without ${name}`;
  }
  for (const { label } of isCleared ? [...source, ...target] : [])
    if (!before.some((old) => old.label === label) && !screens.includes(label)) yield `${label} stays without a word`;
}
