/**
 * An administrator migrates the HSM of five teams in four waves, with two approvers, and goes by the screens alone. CI
 * has these protections in main-job-softhsm and cli/decisions.
 */

import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { withStatement } from '../../support/cli/pasted-block.ts';
import { EncryptedFiles } from '../../support/files/encrypted-files.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { ScreenFollower } from '../../support/migration/screen-follower.ts';
import { aPair, aSecret, type PairKind, type SecretKind, write } from '../../support/modules/object-kinds.ts';
import { CK, CLASS, KEY, PlainModule } from '../../support/modules/plain-module.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../../support/modules/softhsm.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const PIN = 'pin-of-both-tokens';

/** The label of each object begins with the name of its team. */
const WAVES: Readonly<Record<string, string>> = { intranet: 'pilot', payments: '1', archive: '2', web: '3', hr: '3' };

const numbered = (name: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, at) => `${name}-${at + 1}`);

const MOVED_SECRETS = [...numbered('intranet-aes', 2), ...numbered('payments-aes', 8), ...numbered('hr-aes', 3)];
const MAC_KEYS = numbered('intranet-mac', 2);
const MASTER_KEYS = numbered('archive-master', 3);
const MOVED_PAIRS = ['payments-sign', 'hr-sign'];
const REPLACED_PAIRS = ['intranet-tls', ...numbered('web-tls', 2)];
const JUNK = numbered('tmp', 4);
const LOCKED = [...MAC_KEYS, ...MASTER_KEYS, ...REPLACED_PAIRS, ...JUNK.slice(0, 2)];

function fillOldToken(files: EncryptedFiles): void {
  const module = PlainModule.load(SOFTHSM_MODULE);
  const session = module.open('old', PIN);
  const put = (object: SecretKind | PairKind): void =>
    write(module, session, { ...object, isLocked: LOCKED.includes(object.label) });
  for (const label of [...MOVED_SECRETS, ...JUNK]) put(aSecret(label, KEY.AES, 32));
  for (const label of MAC_KEYS) put(aSecret(label, KEY.GENERIC_SECRET, 32));
  for (const label of [...MOVED_PAIRS, ...REPLACED_PAIRS]) put(aPair(label, 'P-256', { certificates: 1 }));
  for (const label of MASTER_KEYS) {
    const key = aSecret(label, KEY.AES, 32);
    put(key);
    files.keys.set(label, { old: key.value, new: key.value });
    for (const name of numbered(label, 2)) files.add(`${name}.bin`, 'aes-gcm', randomBytes(500), { key: label });
  }
  module.close(session);
}

function labelsOn(token: string, ...classes: readonly number[]): readonly string[] {
  const module = PlainModule.load(SOFTHSM_MODULE);
  const session = module.open(token, PIN);
  const handles = classes.flatMap((each) => module.objects(session, [[CK.CLASS, each]]));
  const labels = handles.map((handle) => module.read(session, handle, CK.LABEL).toString());
  module.close(session);
  return labels.sort();
}

function answersFor({ label = '' }: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  if (JUNK.includes(label))
    return {
      disposition: 'destroy',
      'decided-by': 'Security office',
      'decision-reason': 'test keys from 2019',
      elsewhere: 'Nothing was ever encrypted with them, says the Security office',
    };
  const [team = ''] = label.split('-');
  return {
    owner: `${team} team`,
    wave: WAVES[team] ?? '',
    elsewhere: `We have no data besides the listed files, says the ${team} team`,
    ...(REPLACED_PAIRS.includes(label) && { 'trust-statement': `Clients trust our CA, says the ${team} team` }),
  };
}

test('five teams, four waves and two approvers take at most 26 commands and three edits', async () => {
  const tokens = join(folderOfTest(), 'softhsm');
  const old = makeSoftHsmToken({ dir: tokens, label: 'old', pin: PIN });
  makeSoftHsmToken({ dir: tokens, label: 'new', pin: PIN });
  useSoftHsm(old);
  const entry = (name: string, token: string): string =>
    `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${token}, pin: { env: PIN } }\n`;
  const fixture = new MigrationFixture(entry('source', 'old') + entry('target', 'new'));
  mkdirSync(join(fixture.dir, 'data'));
  const files = new EncryptedFiles(join(fixture.dir, 'data'));
  fillOldToken(files);
  fixture.describe(`approval: { quorum: 2 }\ndata: data/${files.writeManifest()}`);

  const administrator = new ScreenFollower(fixture, { SOFTHSM2_CONF: old.conf, PIN });
  const survey = await administrator.type('survey --out keys.csv');
  administrator.fillIn('keys.csv', answersFor);
  administrator.edit('migration.yaml', (text) => `${text}keys: keys.csv\n`);
  const last = await administrator.follow(survey, withStatement);
  const { commands, edits, signedTexts, transcript } = administrator;

  expect(last).toMatch(/^Valid: .* with 14 valid approvals/);
  expect(commands.length, transcript).toBeLessThanOrEqual(26);
  expect(edits.length, transcript).toBeLessThanOrEqual(3);
  const rounds = signedTexts.map((text) => /wave \w+$|stage retire-\d$/m.exec(text)?.[0]);
  expect(rounds).toEqual([
    ...['pilot', 1, 2, 3].map((wave) => `wave ${wave}`),
    ...[1, 2, 3].map((step) => `stage retire-${step}`),
  ]);
  expect(signedTexts.at(-1)?.replaceAll(/\s+/g, ' ')).toContain(
    'For 4 keys ("tmp-1", "tmp-2", "tmp-3", "tmp-4"): destroy, decided by Security office: test keys from 2019',
  );
  expect(signedTexts.at(-1)).toContain('This rests on 15 compared keys, 8 successors');

  expect(labelsOn('old', CLASS.SECRET_KEY, CLASS.PRIVATE_KEY)).toEqual([]);
  const pairs = [...MOVED_PAIRS, ...REPLACED_PAIRS];
  expect(labelsOn('new', CLASS.SECRET_KEY)).toEqual([...MOVED_SECRETS, ...MAC_KEYS, ...MASTER_KEYS].sort());
  expect(labelsOn('new', CLASS.PRIVATE_KEY)).toEqual(pairs.sort());
  expect(labelsOn('new', CLASS.CERTIFICATE)).toEqual(expect.arrayContaining(pairs));
  expect(readdirSync(files.dir).filter((name) => name.endsWith('.original'))).toHaveLength(6);
});
