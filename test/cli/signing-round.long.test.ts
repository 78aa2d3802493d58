/** A round of signatures takes two commands: the one that stops, and the one that takes the signatures and goes on. */
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { runCli } from '../support/cli/cli-in-process.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { nextOn } from '../support/migration/screen-follower.ts';
import { setClock } from '../support/migration/set-clock.ts';
import { signFile } from '../support/migration/sign-file.ts';
import { everyNth, soakGroup, soakTest } from '../support/runner/sizes.ts';

class Office extends MigrationFixture {
  static async withWaves(): Promise<Office> {
    const office = new Office();
    await office.fill('app-', 3);
    office.write('keys.csv', 'label,wave\napp-0001,pilot\napp-0002,1\napp-0003,1\n');
    office.describe('keys: keys.csv\napproval: { quorum: 2 }\ninputs: { wrapping_bits: 2048, extractable: false }');
    return office;
  }

  /** Returns all that the command has printed. */
  async type(code: number, command: string | undefined): Promise<string> {
    const answer = /^(migrate|retire|run) /.test(command ?? '') ? ['--yes'] : [];
    const said = await this.keyferry(...(command ?? '').split(' '), ...answer);
    expect(said.code, `${command}\n${said.stdout}${said.stderr}`).toBe(code);
    return said.stderr + said.stdout;
  }

  signIn(folder: string, name: string, key = name): void {
    signFile(this.dir, { key: `${key}.key`, file: `${folder}/${name}.txt`, signature: `${folder}/${name}.sig` });
  }

  /** Both approvers sign the texts that the screen names. Returns the screen of the command that it suggests. */
  async signRound(screen: string, code = 0): Promise<string> {
    for (const name of ['admin1', 'admin2']) this.signIn(folderOn(screen), name);
    return await this.type(code, nextOn(screen));
  }

  textOn(screen: string): string {
    return readFileSync(join(this.dir, folderOn(screen), 'admin1.txt'), 'utf8').replaceAll(/\s+/g, ' ');
  }
}

const folderOn = (screen: string): string => dirname(/-out (\S+\.sig) /.exec(screen)?.[1] ?? '');

const STARTS = [
  { subject: 'a saved plan', code: 0, command: 'migrate --wave pilot --out pilot.plan', days: 8 },
  { subject: 'a run of a migration', code: 4, command: 'migrate --wave pilot', days: 2 },
];

describe.each(everyNth(2, STARTS))('the round for $subject', ({ code, command, days }) => {
  async function begin() {
    const office = await Office.withWaves();
    const screen = await office.type(code, command);
    return { office, screen, folder: folderOn(screen), approve: 'approve' };
  }

  test('takes two commands, and its text names the wave and what cannot be undone', async () => {
    const { office, screen, folder } = await begin();
    expect(readdirSync(join(office.dir, folder))).toEqual(['admin1.txt', 'admin2.txt']);
    expect(office.textOn(screen)).toMatch(/leave, wave pilot.* 1 (key|of 1) will move/);
    expect(office.textOn(screen)).toContain('Cannot be undone: The copy of 1 key can never be exported again.');
    expect(office.textOn(screen)).not.toMatch(/report-certificates|-i extractable/);
    expect(nextOn(await office.type(0, 'survey'))).toBe(nextOn(screen));
    office.signIn(folder, 'admin1');
    office.signIn(folder, 'admin2', 'admin1');
    const partly = await office.type(4, nextOn(screen));
    expect(partly).toMatch(/admin2.sig: The approval of admin2 was refused.*admin1 has signed/s);
    expect(await office.signRound(partly)).toContain('Recorded: admin2');
    expect(await office.labels('target')).toEqual(['app-0001']);
  });

  test('waits while a signature is missing, and may be repeated at any time', async () => {
    const { office, folder, approve } = await begin();
    rmSync(join(office.dir, 'to-sign'), { recursive: true });
    expect(folderOn(await office.type(4, approve))).toBe(folder);
    office.signIn(folder, 'admin1');
    for (const _time of [1, 2]) {
      const screen = await office.type(4, approve);
      expect(screen).toMatch(/1 more approver must sign by .* admin1 has signed\./);
      expect(screen).not.toContain('admin1.key');
    }
    office.signIn(folder, 'admin2');
    const next = nextOn(await office.type(0, `approve ${folder}`));
    expect(nextOn(await office.type(0, approve))).toBe(next);
    expect(await office.labels('target')).toEqual([]);
    await office.type(0, next);
  });

  test('refuses a wrong signature, keeps the good one, and takes the corrected one', async () => {
    const { office, folder, approve } = await begin();
    office.signIn(folder, 'admin2');
    const text = readFileSync(join(office.dir, folder, 'admin1.txt'), 'utf8');
    const mistakes = [
      () => office.signIn(folder, 'admin1', 'admin2'),
      () => office.write(`${folder}/admin1.sig`, ''),
      () => copyFileSync(join(office.dir, folder, 'admin2.sig'), join(office.dir, folder, 'admin1.sig')),
      () => {
        office.write(`${folder}/admin1.txt`, text.replace('pilot', 'other'));
        office.signIn(folder, 'admin1');
      },
    ];
    office.write(`${folder}/carl.sig`, 'x');
    for (const mistake of mistakes) {
      mistake();
      const screen = await office.type(2, approve);
      expect(screen).toContain(`${folder}/admin1.sig: The approval of admin1 was refused`);
      expect(screen).toContain('admin2 has signed.');
      expect(screen).toContain('carl.sig was not used');
    }
    // The altered text has been replaced by the true one.
    office.signIn(folder, 'admin1');
    await office.type(0, nextOn(await office.type(0, approve)));
  });

  test('gets a new folder when its request has expired, and the old signatures do not count there', async () => {
    const { office, folder, approve } = await begin();
    for (const name of ['admin1', 'admin2']) office.signIn(folder, name);
    setClock(days);
    const screen = await office.type(4, approve);
    expect(screen).toContain('This is a new request');
    expect(folderOn(screen)).not.toBe(folder);
    copyFileSync(join(office.dir, folder, 'admin1.sig'), join(office.dir, folderOn(screen), 'admin1.sig'));
    expect(await office.type(2, approve)).toMatch(/refused: .*expired/);
    await office.signRound(screen);
  });

  soakTest('accepts the texts of approval-request, and single signatures', async () => {
    const { office, screen, folder, approve } = await begin();
    const { requests } = await office.json<{ requests: { file: string }[] }>(0, 'approval-request', '--out', 'mail');
    const [{ file = '' } = {}] = requests;
    signFile(office.dir, { key: 'admin1.key', file, signature: `${file}.sig` });
    expect(await office.type(4, `${approve} --signature mail`)).toContain('admin1 has signed.');
    office.signIn(folderOn(screen), 'admin2');
    await office.type(2, `${approve} --as admin2`);
    await office.type(0, nextOn(await office.type(0, `${approve} --as admin2 --signature ${folder}/admin2.sig`)));
  });

  soakTest('keeps its exit code if the folder cannot be written', async () => {
    const office = await Office.withWaves();
    office.write('to-sign', '');
    const screen = await office.type(code, command);
    expect(screen).toContain('The texts for the approvers were not written.');
    rmSync(join(office.dir, 'to-sign'));
    await office.signRound(await office.type(4, nextOn(screen)));
  });
});

test('the second wave has its own plan and folder, and takes no signature of the first', async () => {
  const office = await Office.withWaves();
  const first = await office.type(0, nextOn(await office.type(0, 'migrate --dry-run')));
  const next = nextOn(await office.signRound(first));
  expect(next).toBe('migrate --wave 1 --out 1.plan');
  const second = await office.type(0, next);
  expect(await office.type(4, 'approve')).toContain('2 approvers must sign');
  expect(await office.type(2, `approve ${folderOn(first)}`)).toContain('it matches no request to admin1 for this plan');
  expect(await office.type(4, 'migrate 1.plan')).toContain(folderOn(second));
  await office.signRound(second);
  expect(await office.labels('target')).toEqual(['app-0001', 'app-0002', 'app-0003']);
});

test('a wave keeps its letters in its files and texts, and a round keeps the folder that it has', async () => {
  const office = await Office.withWaves();
  office.write('keys.csv', 'label,wave\napp-0001,Étape\napp-0002,Étape\napp-0003,Étape\n');
  const next = nextOn(await office.type(0, 'migrate --dry-run'))?.replaceAll("'", '');
  expect(next).toBe('migrate --wave Étape --out Étape.plan');
  const screen = (await office.type(0, next)).replaceAll("'", '');
  expect(office.textOn(screen)).toContain('wave Étape');
  const folder = folderOn(screen);
  for (const name of ['admin1', 'admin2']) office.signIn(folder, name);
  renameSync(join(office.dir, folder), join(office.dir, folder.replace('/É', '/-')));
  await office.type(0, 'migrate Étape.plan');
  await office.type(0, 'evidence --all --key admin1.key --out evidence');
  expect(await office.type(0, 'evidence verify evidence --key admin1.pem')).toMatch(/with \d valid approvals/);
});

soakTest('approval-request still gives a plan the days that people ask for', async () => {
  const office = await Office.withWaves();
  await office.type(0, 'migrate --wave pilot --out pilot.plan');
  await office.type(0, 'approval-request pilot.plan --days 30');
  await office.sign('pilot.plan');
  setClock(20);
  await office.type(0, 'migrate pilot.plan');
});

soakTest('a single playbook writes its texts too', async () => {
  const office = await Office.withWaves();
  await office.type(0, 'run to-hsm -i prefix=app- -i wrapping_bits=2048');
  for (const playbook of ['1-stop-encrypting', '2-stop-decrypting'])
    await office.type(0, `run retire-keys-${playbook} -i prefix=app-`);
  setClock(31);
  const args = [
    'run',
    'retire-keys-3-destroy',
    '-i',
    'prefix=app-',
    '-i',
    'elsewhere=nothing, says Operations',
    '--yes',
  ];
  const { code, stdout, stderr } = await office.keyferry(...args);
  expect([code, stderr.includes('approval-request')]).toEqual([4, false]);
  await office.type(0, nextOn(await office.signRound(stdout)));
  expect(await office.labels('source')).toEqual([]);
});

soakGroup('the signed plan of a wave', () => {
  async function withPairs(inputs: string): Promise<Office> {
    const office = new Office();
    await office.fill('web-', 3, { type: 'ec-p256', isExportable: false });
    office.write('keys.csv', 'label,wave\nweb-0001,1\nweb-0002,1\nweb-0003,2\n');
    office.describe(`keys: keys.csv\napproval: { quorum: 2 }\n${inputs}`);
    return office;
  }

  test('stores its certificates whenever they arrive, and none of another wave', async () => {
    const office = await withPairs('');
    for (const wave of [2, 1]) {
      const screen = await office.type(0, `migrate --wave ${wave} --out ${wave}.plan`);
      expect(office.textOn(screen)).toMatch(/The certificates of \d successors? are still to be issued/);
      expect(nextOn(await office.signRound(screen, 4))).toBe(`migrate ${wave}.plan`);
    }
    expect(nextOn(await office.type(0, 'overview'))).toBe('migrate 1.plan');
    const task = expect.objectContaining({ what: 'certificates', command: 'keyferry migrate 1.plan' });
    expect((await office.migrate(4, '1.plan')).openWork).toContainEqual(task);
    expect((await office.json(0, 'overview')).openWork).toContainEqual(task);
    office.certify();
    const late = join(office.dir, 'late');
    mkdirSync(late);
    const move = (name: string, from: string, to: string): void => {
      copyFileSync(join(office.dir, from, name), join(office.dir, to, name));
      rmSync(join(office.dir, from, name));
    };
    move('web-0002.csr.pem', 'certificates', 'late');
    const stored = async (code: number, plan: string) =>
      (await office.migrate(code, plan)).stages.flatMap(({ run, summary }) => (run ? summary.move : []));
    expect(await stored(4, '1.plan')).toEqual([1]);
    move('web-0002.csr.pem', 'late', 'certificates');
    expect(await stored(4, '1.plan')).toEqual([1]);
    expect(await stored(4, '2.plan')).toEqual([1]);
    expect(readdirSync(join(office.dir, 'to-sign'))).toHaveLength(2);
    expect(existsSync(join(office.dir, '1-2.plan'))).toBe(false);
  });
});

test('the texts show each decision beside its keys, and name the keys with destroy separately', async () => {
  const office = await Office.withWaves();
  await office.fill('tmp-', 2);
  office.write(
    'keys.csv',
    'label,wave,owner\napp-0001,1,Web\napp-0002,1,Web\napp-0003,1,HR\ntmp-0001,1,\ntmp-0002,,\n',
  );
  office.describe(`keys: keys.csv
approval: { quorum: 2 }
inputs: { wrapping_bits: 2048 }
decisions:
  - { owner: Web, allow-lost: wrap, elsewhere: "no archives, says Web" }
  - { keys: [tmp-0001, tmp-0002], disposition: destroy, decided-by: Security, decision-reason: tests, elsewhere: "no data, says Operations" }`);
  const plan = await office.type(0, 'migrate --wave 1 --out 1.plan');
  expect(office.textOn(plan)).toContain('- For 2 keys ("app-0001", "app-0002"): allow-lost: wrap -');
  expect(office.textOn(plan)).toContain('- For 1 key ("tmp-0001"): destroy, decided by Security: tests -');
  expect(await office.type(0, 'plan show 1.plan --format html')).toContain('gets no copy, and retire destroys it');
  await office.signRound(plan);

  const waiting = await office.type(4, 'retire --step 1');
  const text = office.textOn(waiting);
  for (const name of ['admin1', 'admin2']) office.signIn(folderOn(waiting), name);
  await office.keyferry('retire', '--step', '1', '--dry-run');
  // Neither the dry run nor the unanswered question records the signatures, so the command asks each time.
  for (const _time of [1, 2]) {
    const { code, stderr } = await office.keyferry('retire', '--step', '1');
    expect([code, stderr]).toEqual([2, expect.stringContaining('The approvers have signed.')]);
  }
  expect(await office.signRound(waiting)).toContain('Recorded: admin1, admin2');
  expect(text).toContain('migration: leave, wave 1, stage retire-1');
  expect(text).toMatch(
    /WITHOUT ANY COPY OR SUCCESSOR: [^-]* 2 keys [^-]*- For 2 keys \("tmp-0001", "tmp-0002"\): destroy/,
  );
  expect(text).toContain('- For 2 keys ("app-0001", "app-0002"): elsewhere: no archives, says Web');
});

test('nobody is asked to sign a plan while a question keeps keys out of it', async () => {
  const office = new Office(simulated('source', 'pkcs11') + simulated('target', 'yubihsm'));
  await office.fill('app-', 1);
  office.describe('approval: { quorum: 2 }\ninputs: { domains: "" }');
  const screen = await office.type(3, 'migrate --out all.plan');
  expect([nextOn(screen), existsSync(join(office.dir, 'to-sign'))]).toEqual(['migrate --out all.plan --force', false]);
  office.describe('approval: { quorum: 2 }\ninputs: { domains: "1" }');
  expect(nextOn(await office.type(0, 'survey'))).toBe('migrate --out migration.plan');
  expect(nextOn(await office.type(0, nextOn(screen)))).toBe('migrate all.plan');
});

soakTest('a wave that lacks only a statement needs a check, and no further plan', async () => {
  const office = new Office();
  await office.fill('app-', 1, { isExportable: false });
  office.write('keys.csv', 'label,wave\napp-0001,pilot\n');
  office.describe('keys: keys.csv\napproval: { quorum: 2 }');
  await office.signRound(await office.type(0, 'migrate --wave pilot --out pilot.plan'), 4);
  expect(nextOn(await office.type(0, 'overview'))).toBe('check');
});

soakTest('retire without a step asks before it takes the signatures, and takes no further step', async () => {
  const office = new Office();
  await office.fill('app-', 1);
  await office.migrate(0, '-i', 'wrapping_bits=2048');
  office.describe('approval: { quorum: 2 }');
  const round = folderOn(await office.type(4, 'retire --step 1'));
  for (const name of ['admin1', 'admin2']) office.signIn(round, name);
  const answering = (answer: string) => runCli(['retire'], { cwd: office.dir, isOnScreen: true, answer });
  expect((await answering('n')).stdout).toContain('The approvers have signed.');
  expect(await office.labels('source', 'key.encrypt')).toEqual(['app-0001']);
  expect((await answering('y')).stdout.match(/\[y\/N\]/g)).toHaveLength(1);
  expect(await office.labels('source', 'key.decrypt && !key.encrypt')).toEqual(['app-0001']);
});
