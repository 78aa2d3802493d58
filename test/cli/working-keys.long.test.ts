/** `retire` on a YubiHSM, whose keys nobody can disable. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { decodeDeviceLog } from '../../src/adapters/yubihsm/commands/audit-log.ts';
import { OPTION } from '../../src/adapters/yubihsm/commands/device.ts';
import { ByteWriter } from '../../src/adapters/yubihsm/wire/bytes.ts';
import { CAPABILITY_NAMES } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { COMMAND } from '../../src/adapters/yubihsm/wire/frame.ts';
import { OBJECT_TYPE } from '../../src/adapters/yubihsm/wire/objects.ts';
import type { CheckDocument, MigrationDocument } from '../../src/operations/report/documents.ts';
import { lastBlockOn, pasted, withStatement } from '../support/cli/pasted-block.ts';
import { filmed, imageSampler, restore } from '../support/engine/crash-images.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, preparedOnce, simulated, trusting, waits } from '../support/migration/migration-fixture.ts';
import { everyNth, sized, soakGroup, soakTest } from '../support/runner/sizes.ts';
import {
  aSigner,
  asAdministrator,
  asApplication,
  type NewKey,
  prepareYubiHsm,
  SIGNER_ID,
  setAudit,
  sign,
  UNUSED,
  WITHOUT_SWITCH_OFF,
} from '../support/yubihsm/working-keys.ts';
import { loginAs, withId } from '../support/yubihsm/yubihsm-device-client.ts';
import { putLoginKey } from '../support/yubihsm/yubihsm-login-key.ts';

const DAY_MS = 86_400_000;
const KMS = simulated('target', 'kms', `, quotas: ${JSON.stringify(NO_QUOTAS)}`);
const OTHER_ID = 0x0101;
const STEP_2 = 'retire-keys-2-stop-decrypting.yaml';
const shipped = (name: string): string => readFileSync(new URL(`../../playbooks/${name}`, import.meta.url), 'utf8');
const REWORDED = WITHOUT_SWITCH_OFF.replace(UNUSED, 'the quarterly job is stopped, says Treasury');
const UNSTATED = WITHOUT_SWITCH_OFF.replace(UNUSED, 'tbd');
const FORBIDDEN = `without-switch-off: false\n${WITHOUT_SWITCH_OFF}`;
const LOGINS = 'key.is_login';
const SIGNERS = [aSigner('billing', SIGNER_ID), aSigner('mail', OTHER_ID)];
const aMacKey = (label: string, id: number, algorithm: 'hmac-sha256' | 'hmac-sha512', isExportable = true): NewKey => [
  'generate-hmac-key',
  { id, label, algorithm, can: ['sign-hmac', ...(isExportable ? (['exportable-under-wrap'] as const) : [])] },
];

async function migrated(keys: readonly NewKey[], lines = WITHOUT_SWITCH_OFF): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm'));
  await prepareYubiHsm(fixture, keys);
  fixture.describe(lines);
  await fixture.migrate(0, '--cut-over');
  return fixture;
}

const moved = preparedOnce(() => migrated(SIGNERS));
const stated = preparedOnce(async () => {
  const fixture = await moved();
  await fixture.retire(0, 2);
  return fixture;
});

function passDays(days: number): void {
  const now = Date.now() + days * DAY_MS;
  vi.useRealTimers();
  vi.useFakeTimers({ toFake: ['Date'], now, shouldAdvanceTime: true, advanceTimeDelta: 1 });
  onTestFinished(() => void vi.useRealTimers());
}

async function screenOf(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await fixture.keyferry(...args);
  return stdout + stderr;
}

const oldKeys = (fixture: MigrationFixture) => fixture.labels('source', `!${LOGINS}`);
const check = (fixture: MigrationFixture, code: number) => fixture.json<CheckDocument>(code, 'check');

async function destroy(fixture: MigrationFixture, code = 0): Promise<MigrationDocument> {
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  return await fixture.retire(code, 3, '--skip-wait');
}

/** Screens may say that a key cannot be disabled, and nothing else with these words. */
const CALLED_OFF = /(?<!cannot be )disabled|no longer decrypt|stopped encrypting/i;

// CI has this protection in "a use while the run waits for signatures keeps the key, and all screens lead to step 2".
soakTest(
  'a YubiHSM goes to AWS KMS by following the screens, and an application that signs keeps its key',
  async () => {
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + KMS + simulated('spare', 'yubihsm'));
    await prepareYubiHsm(fixture, [...SIGNERS, aSigner('releases', 0x0102, false)]);
    const screens: string[] = [];
    const type = async (...args: readonly string[]): Promise<string> => {
      screens.push(await screenOf(fixture, ...args));
      return screens.at(-1) ?? '';
    };
    const paste = (screen: string): void => {
      const block = lastBlockOn(screen);
      if (block === undefined) return;
      const lines = block.lines.map((line) =>
        withStatement(line)
          .replace(/^# (escrow)/, '$1')
          .replace('DEVICE', 'spare'),
      );
      fixture.write(
        'migration.yaml',
        pasted(readFileSync(join(fixture.dir, 'migration.yaml'), 'utf8'), { ...block, lines }),
      );
    };
    const warning = /cannot disable 3 keys .* no failing application will warn of a forgotten user/;
    expect(await type('survey')).toMatch(warning);
    expect(await type('migrate', '--dry-run', '--verbose')).toMatch(warning);
    let screen = await type('migrate', '--dry-run');

    const typed: string[] = [];
    let survivors: readonly string[] = [];
    for (;;) {
      paste(screen);
      const afterSigning = /have signed, go on with: keyferry (.*)/.exec(screen)?.[1];
      const next = afterSigning ?? [...screen.matchAll(/Next: keyferry (.*)/g)].at(-1)?.[1] ?? '';
      if (next.startsWith('evidence')) break;
      typed.push(next);
      expect(typed.length, typed.join('\n')).toBeLessThan(12);
      if (screen.includes('waits for signatures')) await fixture.sign();
      else if (next.includes('--skip-wait') && survivors.length === 0) {
        passDays(20);
        await asApplication(fixture, (application) => sign(application, SIGNER_ID));
        passDays(11);
        expect(await type('retire', '--step', '3', '--yes')).toMatch(/destroy +2 keys/);
        await fixture.sign();
        screen = await type('retire', '--step', '3', '--yes');
        survivors = await oldKeys(fixture);
        await asApplication(fixture, (application) => sign(application, SIGNER_ID));
        expect(screen).toMatch(
          /billing: the audit log shows that the authentication key 0x0009 has used it \(sign-ecdsa/,
        );
        continue;
      }
      screen = await type(...next.split(' '), '--yes');
    }
    expect(survivors).toEqual(['billing']);
    expect(typed.filter((command) => command.startsWith('retire'))).toEqual([
      'retire --step 2',
      'retire --step 3 --skip-wait',
      // The application has signed once more, which the first new statement could not know.
      'retire --step 2',
      'retire --step 2',
      'retire --step 3 --skip-wait',
      'retire --step 3',
    ]);
    expect(await oldKeys(fixture)).toEqual([]);
    expect(await fixture.labels('source', LOGINS)).toHaveLength(2);

    execFileSync('openssl', ['ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', 'operator.pem'], {
      cwd: fixture.dir,
    });
    await fixture.json(0, 'evidence', '--all', '--key', 'operator.pem', '--out', 'evidence');
    expect(await type('overview', '--items')).toMatch(/3 old keys were destroyed/);
    expect(readdirSync(join(fixture.dir, 'evidence'))).toContain('SHA256SUMS.sig');
    const page = readFileSync(join(fixture.dir, 'evidence/report.html'), 'utf8');
    expect(page).toMatch(/Disabled<\/b> <strong>0<.*Stated to be unused<\/b> <strong>3</s);
    expect(page).toMatch(/statement that keys are unused(?:(?!<\/table>).)*>confirmed</s);
    expect(screens.filter((each) => CALLED_OFF.test(each))).toEqual([]);
  },
);

soakGroup('narrow capabilities and domains', () => {
  /** Gives the device a second login that has only domain 1, and uses that login from now on. */
  async function narrowLogin(fixture: MigrationFixture, device: string): Promise<void> {
    const rights = { capabilities: CAPABILITY_NAMES, delegated: CAPABILITY_NAMES, domains: 1 };
    await putLoginKey(join(fixture.dir, 'simulated', device), rights);
    const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
    fixture.write('devices.yaml', devices.replace(`simulated/${device}`, '$&, authentication-key: "0002"'));
  }

  test('a copy that arrived without a restriction gets the offer of a consent, with its lost uses', async () => {
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + KMS + simulated('spare', 'yubihsm'));
    const [command, key] = aSigner('attest', SIGNER_ID);
    const can = ['sign-attestation-certificate', 'exportable-under-wrap'] as const;
    await prepareYubiHsm(fixture, [
      [command, { ...key, can }],
      [command, { ...key, id: OTHER_ID, label: 'agree', can: [...can, 'derive-ecdh'] }],
    ]);
    await fixture.json(
      0,
      'run',
      'to-kms',
      '--yes',
      '--home',
      'other',
      '-i',
      'allow_lost=purpose',
      '-i',
      'usage=SIGN_VERIFY',
    );
    fixture.describe('escrow: spare');
    await fixture.keyferry('migrate', '--yes');
    const screen = await screenOf(fixture, 'check');
    expect(screen).toMatch(/keys: \[agree\]\s+# allow-lost: "derive,purpose"/);
    expect(screen).toMatch(/keys: \[attest\]\s+# allow-lost: "purpose"/);
    expect(screen).not.toContain('disposition: destroy');
  });

  test('the plan does not say that the domains of an escrow copy keep the old key', async () => {
    const devices = simulated('source', 'yubihsm') + KMS + simulated('spare', 'yubihsm');
    const fixture = new MigrationFixture(devices);
    const [command, key] = aSigner('web', SIGNER_ID);
    await prepareYubiHsm(fixture, [[command, { ...key, domains: 0b101 }]]);
    await narrowLogin(fixture, 'spare');
    fixture.describe('escrow: spare');
    const screen = await screenOf(fixture, 'migrate', '--dry-run');
    expect(screen).toMatch(/copy +1 key +web +to the escrow device spare/);
    expect(screen).not.toMatch(/names\s+domains/);
  });

  test('a key that the login of step 3 cannot see is not reported as missing on the target', async () => {
    const [command, key] = aSigner('web', SIGNER_ID);
    const fixture = await migrated([[command, { ...key, domains: 0b10 }]]);
    await fixture.retire(0, 2);
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await narrowLogin(fixture, 'source');
    await fixture.retire(1, 3);
    expect(await screenOf(fixture, 'overview')).toContain('1 key could not be destroyed.');
  });
});

describe('the consent and the statement', () => {
  test('with without-switch-off: false, retire changes nothing and names that line', async () => {
    const fixture = await moved();
    fixture.describe(FORBIDDEN);
    const { code, stderr } = await fixture.keyferry('retire', '--step', '2', '--yes');
    expect([code, stderr]).toEqual([2, expect.stringContaining('without-switch-off: false')]);
    expect((await fixture.migrate(0)).next).toMatch(/^keyferry evidence/);
  });

  test('step 1 has nothing to do, and step 2 waits for a real statement', async () => {
    const fixture = await moved();
    fixture.describe('');
    expect(await fixture.retire(0, 1)).toMatchObject({ runs: [], standing: { inUse: 0, working: 2 } });
    const result = await fixture.retire(4, 2);
    expect([result.runs, result.openWork?.map(({ what }) => what)]).toEqual([[], ['unused']]);
    for (const text of ['since DATE, says NAME', 'no']) await fixture.retire(2, 2, '-i', `unused=${text}`);
    expect((await fixture.retire(4, 3, '-i', 'elsewhere=nothing')).runs).toEqual([]);
  });

  test('step 3 waits for its time, and a repeated step 2 does not start that time again', async () => {
    const fixture = await stated();
    const { waitingTimeEnds } = await fixture.retire(4, 3);
    passDays(29);
    expect(await fixture.retire(0, 2)).toMatchObject({ runs: [], waitingTimeEnds, standing: { statedUnused: 2 } });
    expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
    passDays(2);
    expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
  });

  test('a key that is left behind after step 2 has no end of its waiting time', async () => {
    const fixture = await stated();
    expect(await fixture.json(0, 'overview')).toHaveProperty('waitingTimeEnds');
    fixture.write(
      'leave.csv',
      'label,by,reason\nbilling,Operations,it stays for the audit\nmail,Operations,it stays for the audit\n',
    );
    fixture.describe(`leave: leave.csv\n${WITHOUT_SWITCH_OFF}`);
    expect(await fixture.json(0, 'overview')).not.toHaveProperty('waitingTimeEnds');
  });

  test('the approvers sign that the keys have worked until now', async () => {
    const fixture = await stated();
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.json(0, 'approval-request', '--out', 'texts');
    const [name = ''] = readdirSync(join(fixture.dir, 'texts'));
    const text = readFileSync(join(fixture.dir, 'texts', name), 'utf8').replaceAll('\n  ', ' ');
    expect(text).toContain('2 keys (billing, mail) cannot be disabled, and have worked until now.');
    expect(text).toContain(UNUSED);
    expect(text).toContain('Silence in the audit log of source proves nothing');
  });

  test('a statement that was removed from the migration needs new words, and step 2 again', async () => {
    const fixture = await stated();
    fixture.describe(UNSTATED);
    await check(fixture, 0);
    fixture.describe(WITHOUT_SWITCH_OFF);
    await check(fixture, 0);
    passDays(31);
    expect(await fixture.retire(4, 3)).toMatchObject({ runs: [], next: 'keyferry retire --step 2' });
    await fixture.retire(4, 2);
    fixture.describe(WITHOUT_SWITCH_OFF.replace(UNUSED, 'confirmed'));
    await fixture.retire(0, 2);
    await destroy(fixture);
    fixture.describe(UNSTATED);
    expect(await screenOf(fixture, 'overview')).not.toMatch(CALLED_OFF);
  });

  soakTest('a statement that was typed, or that is only reworded, stays in force', async () => {
    const [typed, reworded] = [await moved(), await stated()];
    typed.describe(UNSTATED);
    await typed.retire(0, 2, '-i', `unused=${UNUSED}`);
    reworded.describe(REWORDED);
    for (const fixture of [typed, reworded])
      expect(waits(await fixture.retire(4, 3, '--skip-wait'))).toEqual(['signatures']);
  });

  test('a rollback withdraws the statement', async () => {
    const fixture = await moved();
    const { runs } = await fixture.retire(0, 2);
    const run = runs[0]?.run ?? '';
    const screens = [await screenOf(fixture, 'status', '--items'), await screenOf(fixture, 'report')];
    screens.push(await screenOf(fixture, 'rollback', run, '--yes'), await screenOf(fixture, 'status', '--items'));
    expect(screens.join('\n')).toMatch(/withdraw +2 keys .* the statement that they are unused/);
    expect(
      screens.filter((screen) => CALLED_OFF.test(screen) || /enabled again|enables? [a-z ]*again/.test(screen)),
    ).toEqual([]);
    const result = await fixture.retire(4, 3, '--skip-wait');
    expect(result).toMatchObject({ runs: [], next: 'keyferry retire --step 2' });
  });

  test.each(
    everyNth(2, [
      ['the consent is taken back', (fixture: MigrationFixture) => fixture.describe(FORBIDDEN)],
      ['the statement is removed', (fixture: MigrationFixture) => fixture.describe(UNSTATED)],
      ['step 2 is rolled back', (fixture: MigrationFixture, run: string) => fixture.json(0, 'rollback', run, '--yes')],
    ]),
  )('a signed run destroys nothing after %s', async (_name, change) => {
    const fixture = await moved();
    const stating = (await fixture.retire(0, 2)).runs[0]?.run ?? '';
    const destroying = (await fixture.retire(4, 3, '--skip-wait')).runs[0]?.run ?? '';
    await fixture.sign();
    await change(fixture, stating);
    expect(await screenOf(fixture, 'resume', destroying)).toMatch(/billing stays: /);
    expect(await oldKeys(fixture)).toEqual(['billing', 'mail']);
  });

  test("an edited step 2 keeps its approval, and a copy without the statement's step is refused", async () => {
    const fixture = await moved();
    fixture.write(STEP_2, shipped(STEP_2).replace(/ {2}- do: source.record-unused\n.*\n.*\n/, ''));
    expect(await screenOf(fixture, 'retire', '--step', '2', '--yes')).toMatch(/has no step record-unused/);
    fixture.write(STEP_2, shipped(STEP_2).replace('source.stop-decrypting\n', '$&    approval: { quorum: 2 }\n'));
    expect(waits(await fixture.retire(4, 2))).toEqual(['signatures']);
  });
});

describe('the identity of a key', () => {
  const spaced = async (): Promise<MigrationFixture> => {
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm'));
    await prepareYubiHsm(fixture, [aSigner('mail ', SIGNER_ID), aSigner('mail', OTHER_ID), aSigner('a\tb', 0x0102)]);
    return fixture;
  };

  soakTest('the list of a survey serves as it is, with login keys and labels that a cell cannot hold', async () => {
    const fixture = await spaced();
    await fixture.keyferry('survey', '--out', 'keys.csv');
    fixture.describe(`keys: keys.csv\n${WITHOUT_SWITCH_OFF}`);
    await fixture.migrate(0);
    await fixture.retire(0, 2);
    await destroy(fixture);
    expect(await oldKeys(fixture)).toEqual([]);
  });

  test('a row under leave finds a label with a space at its end by its id', async () => {
    const fixture = await spaced();
    fixture.write(
      'leave.csv',
      `label,id,by,reason\nmail ,${SIGNER_ID.toString(16).padStart(4, '0')},Security office,a test\n`,
    );
    fixture.describe('leave: leave.csv');
    const { items } = await fixture.json<CheckDocument>(5, 'check', '--items');
    expect(items.filter(({ mayGo }) => mayGo).map(({ label }) => label)).toEqual(['mail ']);
  });

  test('another key with the same name needs its own statement and waiting time', async () => {
    const fixture = await stated();
    await asAdministrator(fixture, async (client) => {
      await client.remove('asymmetric-key', SIGNER_ID);
      await client.create(...aSigner('billing', SIGNER_ID));
    });
    fixture.write('keys.csv', 'label,new-label,new-id\nbilling,billing-2,0200\nmail,,\n');
    fixture.describe(`keys: keys.csv\n${WITHOUT_SWITCH_OFF}`);
    await fixture.migrate(0);
    const result = await destroy(fixture, 4);
    expect([await oldKeys(fixture), result.next]).toEqual([['billing'], 'keyferry retire --step 2']);
  });

  test('a key that is exchanged after the signatures stays', async () => {
    const fixture = await stated();
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await asAdministrator(fixture, async (client) => {
      await client.remove('asymmetric-key', SIGNER_ID);
      await client.create(...aSigner('billing', SIGNER_ID));
    });
    await fixture.keyferry('retire', '--step', '3', '--yes');
    expect(await oldKeys(fixture)).toContain('billing');
  });

  test('a key without a fingerprint stays, and a decision lets the migration end', async () => {
    const fixture = await migrated([aSigner('billing', SIGNER_ID), aMacKey('tokens', 7, 'hmac-sha512', false)]);
    const { openWork } = await fixture.retire(4, 2);
    expect(openWork).toContainEqual(expect.objectContaining({ what: 'unidentified', objects: ['tokens'] }));
    await destroy(fixture, 4);
    expect(await oldKeys(fixture)).toEqual(['tokens']);
    fixture.write('leave.csv', 'label,by,reason\ntokens,Operations,it is deleted by hand\n');
    fixture.describe(`leave: leave.csv\n${WITHOUT_SWITCH_OFF}`);
    expect((await fixture.retire(0, 3)).next).toMatch(/^keyferry evidence/);
  });

  soakTest('the certificate of a destroyed key does not keep the device', async () => {
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm'));
    await prepareYubiHsm(fixture, [aSigner('releases', SIGNER_ID, false)]);
    await asAdministrator(fixture, async (client) => {
      const certificate = await client.call('sign-attestation-certificate', withId(SIGNER_ID, new Uint8Array(2)));
      const header = { id: SIGNER_ID, label: 'releases', algorithm: 'opaque-x509-certificate' } as const;
      await client.create('put-opaque', header, certificate);
    });
    fixture.describe(
      `${trusting('releases')}\n${WITHOUT_SWITCH_OFF}\n  allow_changed: "subject,issuer,names,uses,restrictions,unknown"`,
    );
    await fixture.migrate(4, '--cut-over');
    fixture.certify();
    await fixture.migrate(0);
    await fixture.retire(0, 2);
    expect((await destroy(fixture)).next).toMatch(/^keyferry evidence/);
    expect(await fixture.migrate(0)).toMatchObject({ check: { canGo: true }, runs: [] });
    expect(await fixture.json(0, 'overview')).toMatchObject({ total: 1, counts: { destroyed: 1 } });
  });
});

describe('the audit log', () => {
  const findings = async (fixture: MigrationFixture) =>
    Object.fromEntries((await check(fixture, 5)).items.map(({ label, finding }) => [label, finding]));
  const notes = async (fixture: MigrationFixture) => (await check(fixture, 0)).notes.join('\n');
  const logOf = (fixture: MigrationFixture) =>
    asAdministrator(fixture, async (client) => decodeDeviceLog(await client.call('get-log-entries')).entries);

  soakTest('a use before step 2 and a look at a key do not count', async () => {
    const fixture = await moved();
    await asApplication(fixture, (application) => sign(application, SIGNER_ID));
    await fixture.retire(0, 2);
    await asApplication(fixture, async (application) => {
      await application.info('asymmetric-key', SIGNER_ID);
      await application.call('get-public-key', withId(SIGNER_ID));
    });
    expect(await notes(fixture)).toMatch(/^Silence in the audit log of source proves nothing[^\n]*$/);
  });

  soakTest('a command counts only for the key whose type it fits', async () => {
    const fixture = await migrated([aSigner('billing', SIGNER_ID), aMacKey('tokens', SIGNER_ID, 'hmac-sha256', false)]);
    await fixture.retire(0, 2);
    await asApplication(fixture, (application) => application.call('sign-hmac', withId(SIGNER_ID, Buffer.alloc(8))));
    expect(await findings(fixture)).toEqual({ tokens: 'in-use' });
  });

  test("a use with keyferry's own login counts, and keyferry's own uses do not", async () => {
    const can = ['encrypt-ecb', 'decrypt-ecb', 'exportable-under-wrap'] as const;
    const aes: NewKey = ['generate-symmetric-key', { id: 6, label: 'orders', algorithm: 'aes256', can }];
    const fixture = await migrated([aes, aMacKey('tokens', 7, 'hmac-sha256', false)]);
    await fixture.retire(0, 2);
    await check(fixture, 0);
    expect(await notes(fixture)).not.toMatch(/gap/);
    await asAdministrator(fixture, (client) => client.call('encrypt-ecb', withId(6, Buffer.alloc(16))));
    expect(await findings(fixture)).toEqual({ orders: 'in-use' });
  });

  test('an export counts', async () => {
    const fixture = await stated();
    const delegates = ['sign-ecdsa', 'exportable-under-wrap'] as const;
    const wrapKey = { id: 5, algorithm: 'aes256-ccm-wrap', can: ['export-wrapped'], delegates } as const;
    await asAdministrator(fixture, (client) => client.create('generate-wrap-key', wrapKey));
    const request = new ByteWriter().u16(5).u8(OBJECT_TYPE['asymmetric-key']).u16(OTHER_ID).toBytes();
    await asApplication(fixture, (application) => application.call('export-wrapped', request));
    expect(await findings(fixture)).toEqual({ mail: 'in-use', 'a test object': 'only-here' });
  });

  test("any command keeps a use before keyferry's own calls overwrite it, and those calls leave no gap", async () => {
    const fixture = await migrated(Array.from({ length: 24 }, (_, at) => aSigner(`key-${at}`, SIGNER_ID + at)));
    await fixture.retire(0, 2);
    await asApplication(fixture, (application) => sign(application, SIGNER_ID));
    await fixture.json(0, 'survey');
    expect((await logOf(fixture)).filter(({ sessionKey }) => sessionKey === 9)).toEqual([]);
    const { items, notes: said } = await check(fixture, 5);
    expect(items.filter(({ finding }) => finding === 'in-use').map(({ label }) => label)).toEqual(['key-0']);
    expect(said.join('\n')).not.toMatch(/gap/);
  });

  test('a use while the run waits for signatures keeps the key, and all screens lead to step 2', async () => {
    const fixture = await stated();
    const run = (await fixture.retire(4, 3, '--skip-wait')).runs[0]?.run ?? '';
    await fixture.sign();
    await asApplication(fixture, (application) => sign(application, SIGNER_ID));
    expect(await screenOf(fixture, 'resume', run)).toMatch(/billing stays: the audit log shows/);
    expect(await oldKeys(fixture)).toEqual(['billing']);
    for (const command of [['check'], ['migrate', '--yes'], ['retire'], ['overview']])
      expect(await screenOf(fixture, ...command), command[0]).toMatch(
        /may still use 1 key \(billing\)[\s\S]*Next: keyferry retire --step 2\n/,
      );
    passDays(10);
    fixture.describe(REWORDED);
    await fixture.retire(0, 2);
    passDays(25);
    expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
  });

  test('only a statement that is newer than the report of a use settles it, and the approvers read of it', async () => {
    const fixture = await moved();
    const run = (await fixture.retire(0, 2)).runs[0]?.run ?? '';
    await asApplication(fixture, (application) => sign(application, SIGNER_ID));
    fixture.describe(WITHOUT_SWITCH_OFF.replace(UNUSED, 'nobody uses them, says Operations'));
    expect(await screenOf(fixture, 'retire', '--step', '2', '--yes')).toMatch(/billing: the audit log shows/);
    expect((await fixture.retire(4, 2)).runs).toEqual([]);
    await fixture.json(0, 'rollback', run, '--yes');
    fixture.describe(WITHOUT_SWITCH_OFF);
    await fixture.retire(4, 2);
    expect(await findings(fixture)).toEqual({ billing: 'in-use' });

    fixture.describe(REWORDED);
    await fixture.retire(0, 2);
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.json(0, 'approval-request', '--out', 'texts');
    const [name = ''] = readdirSync(join(fixture.dir, 'texts'));
    expect(readFileSync(join(fixture.dir, 'texts', name), 'utf8')).toMatch(
      /billing was in use after an earlier step 2/,
    );
  });

  test('a use keeps a wrap key, which no statement covers', async () => {
    const kek: NewKey = [
      'generate-wrap-key',
      { id: 5, label: 'kek', algorithm: 'aes256-ccm-wrap', can: ['wrap-data', 'unwrap-data'], delegates: [] },
    ];
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
    await prepareYubiHsm(fixture, [aMacKey('tokens', 7, 'hmac-sha256', false), kek]);
    fixture.describe(WITHOUT_SWITCH_OFF);
    await fixture.migrate(0, '--cut-over');
    await fixture.retire(4, 2);
    await asApplication(fixture, (application) => application.call('wrap-data', withId(5, Buffer.alloc(16))));
    expect(await findings(fixture)).toEqual({ kek: 'in-use' });
    expect(await screenOf(fixture, 'check')).not.toMatch(/delete it with the tools/);
    fixture.describe(REWORDED);
    await check(fixture, 0);
  });

  test('a missing record keeps all keys until step 2 is repeated', async () => {
    const fixture = await stated();
    rmSync(recordOf(fixture));
    passDays(31);
    expect(await findings(fixture)).toEqual({ billing: 'in-use', mail: 'in-use' });
    expect(await fixture.retire(4, 3)).toMatchObject({ runs: [], next: 'keyferry retire --step 2' });
    await fixture.retire(0, 2);
    await check(fixture, 0);
    expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
  });

  test('a use counts although the clock has been set back', async () => {
    const fixture = await moved();
    passDays(3);
    await fixture.retire(0, 2);
    passDays(-3);
    await asApplication(fixture, (application) => sign(application, SIGNER_ID));
    expect(await findings(fixture)).toEqual({ billing: 'in-use' });
  });

  test.each(
    everyNth(2, [
      [
        'is overwritten',
        (fixture: MigrationFixture) =>
          asApplication(fixture, async (application) => {
            for (let turn = 0; turn < 70; turn += 1) await application.info('asymmetric-key', SIGNER_ID);
          }),
        /has a gap since step 2/,
      ],
      [
        'is acknowledged by a collector',
        async (fixture: MigrationFixture) => {
          const last = (await logOf(fixture)).at(-1)?.number ?? 0;
          await asAdministrator(fixture, (client) => client.call('set-log-index', withId(last)));
        },
        /has a gap since step 2/,
      ],
      [
        'is off',
        (fixture: MigrationFixture) => asAdministrator(fixture, (client) => setAudit(client, false)),
        /is off for all commands that use keys/,
      ],
      [
        'is off for one command',
        (fixture: MigrationFixture) => asAdministrator(fixture, (client) => setAudit(client, false, ['sign-ecdsa'])),
        /is off for sign-ecdsa/,
      ],
    ]),
  )('check and the plan of step 3 say so if the log %s', async (_name, spoil, sentence) => {
    const fixture = await stated();
    await spoil(fixture);
    expect(await notes(fixture)).toMatch(sentence);
    expect(await screenOf(fixture, 'retire', '--step', '3', '--skip-wait', '--dry-run')).toMatch(sentence);
  });

  // CI has this protection in "check and the plan of step 3 say so if the log …".
  soakTest('a log that was off at step 2 is named later too', async () => {
    const fixture = await moved();
    await asAdministrator(fixture, (client) => setAudit(client, false));
    await fixture.retire(0, 2);
    await asAdministrator(fixture, (client) => setAudit(client, true));
    expect(await notes(fixture)).toMatch(/An earlier reading since step 2 says: the audit log of source is off/);
  });

  soakTest('a login that may not read the log is told so', async () => {
    const fixture = await stated();
    await asAdministrator(fixture, (client) => loginAs(client, { id: 2, can: ['sign-ecdsa'] }, 'password'));
    const file = join(fixture.dir, 'devices.yaml');
    writeFileSync(file, readFileSync(file, 'utf8').replace('simulated/source', '$&, authentication-key: "0002"'));
    expect(await notes(fixture)).toMatch(
      /cannot be read, because the authentication key 0x0002 of source lacks get-log-entries/,
    );
  });

  test('a damaged record stops the destruction, and names the way on', async () => {
    const fixture = await stated();
    writeFileSync(recordOf(fixture), '{"format":1');
    const { code, stderr } = await fixture.keyferry('retire', '--step', '3', '--skip-wait', '--yes');
    expect([code, stderr]).toEqual([8, expect.stringMatching(/is damaged[\s\S]*roll back step 2/)]);
  });

  soakTest(
    'keyferry acknowledges no entry and changes no option, and names acknowledge-log for a full log',
    async () => {
      const fixture = await stated();
      const changing = [COMMAND['set-log-index'], COMMAND['set-option'], COMMAND['reset-device']];
      await asAdministrator(fixture, async (client) => {
        await setAudit(client, false);
        await setAudit(client, true, ['set-log-index', 'set-option', 'delete-object']);
      });
      const before = (await logOf(fixture)).at(-1)?.number ?? 0;
      await destroy(fixture);
      const own = (await logOf(fixture)).filter(({ number }) => number > before).map(({ command }) => command);
      expect(own.filter((command) => changing.some((each) => each === command))).toEqual([]);
      expect(own.filter((command) => command === COMMAND['delete-object'])).toHaveLength(2);

      const full = await stated();
      await asAdministrator(full, (client) =>
        client.call('set-option', new ByteWriter().u8(OPTION.forceAudit).u16(1).u8(1).toBytes()),
      );
      expect(await screenOf(full, 'retire', '--step', '3', '--skip-wait', '--yes')).toMatch(
        /log is full[\s\S]*acknowledge-log/,
      );
    },
  );
});

function recordOf({ dir }: MigrationFixture): string {
  const folder = join(dir, '.keyferry/ledger');
  return join(folder, readdirSync(folder).find((name) => /^usage-.*\.jsonl$/.test(name)) ?? '');
}

describe('a kill at every write', () => {
  /** With one key at a time, each entry of the journal has a commit of its own. */
  const oneByOne = (fixture: MigrationFixture, name: string): void =>
    fixture.write(name, shipped(name).replace(/concurrency: \d+/, 'concurrency: 1'));
  const standingOf = async (fixture: MigrationFixture) => (await fixture.json<MigrationDocument>(0, 'retire')).standing;

  // CI has this protection in "of step 3 destroys both keys, and records that".
  soakTest('of step 2 leaves both keys stated after the command is repeated', async () => {
    const fixture = await moved();
    oneByOne(fixture, STEP_2);
    const images = await filmed(fixture, () => fixture.retire(0, 2));
    expect(images.length).toBeGreaterThan(5);
    for (const image of sized(everyNth(3, imageSampler()(images)), images)) {
      restore(fixture, image);
      await fixture.retire(0, 2);
      await asApplication(fixture, (application) => sign(application, OTHER_ID));
      expect(await standingOf(fixture), image.name).toMatchObject({ statedUnused: 1, working: 1 });
    }
  });

  // CI has this protection in "of step 3 destroys both keys, and records that".
  soakTest('of its rollback leaves no key stated after the command is repeated', async () => {
    const fixture = await moved();
    oneByOne(fixture, STEP_2);
    const run = (await fixture.retire(0, 2)).runs[0]?.run ?? '';
    const images = await filmed(fixture, () => fixture.json(0, 'rollback', run, '--yes'));
    for (const image of sized(everyNth(3, imageSampler()(images)), images)) {
      restore(fixture, image);
      await fixture.keyferry('rollback', run, '--yes');
      expect(await standingOf(fixture), image.name).toMatchObject({ statedUnused: 0, working: 2 });
    }
  });

  test('of step 3 destroys both keys, and records that', async () => {
    const fixture = await stated();
    oneByOne(fixture, 'retire-keys-3-destroy.yaml');
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    const images = await filmed(fixture, () => fixture.retire(0, 3));
    for (const image of sized(everyNth(3, imageSampler()(images)), images)) {
      restore(fixture, image);
      await fixture.retire(0, 3);
      expect([await oldKeys(fixture), await standingOf(fixture)], image.name).toMatchObject([[], { destroyed: 2 }]);
    }
  });
});
