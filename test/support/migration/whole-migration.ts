/**
 * Plays the whole job of an administrator: every key of an old HSM gets to a new one, or gets a successor, and the old
 * keys are retired. The commands are those that `keyferry overview` suggests. After every step, all screens and pages
 * must say the same, and none may promise too much.
 */
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { lastJson } from '../cli/built-cli.ts';
import { runCli } from '../cli/cli-in-process.ts';
import { commandsIn } from '../cli/folder-commands.ts';
import { atDay } from '../playbooks/playbook-fixture.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';
import { people } from './approval-people.ts';

interface Seen {
  readonly total: number;
  readonly counts: Readonly<Record<string, number>>;
  readonly sentence: string;
  readonly attention: readonly { readonly text: string; readonly keys: readonly string[] }[];
  readonly next: string | null;
}

export interface Job {
  readonly keys: number;
  /** The number of non-exportable keys on the old HSM. */
  readonly staying: number;
}

/** The operator puts a name into the statement that the overview suggests. */
const signed = (command: string | null): string | null => command?.replaceAll('NAME team', 'Operations team') ?? null;

export class WholeMigration {
  readonly dir = temporaryFolder();
  readonly #commands = commandsIn(this.dir);
  readonly #job: Job;
  readonly #people = people();
  /**
   * What the plan of the last run has said about old keys: how many of them data may still need after the run. Null for
   * other runs.
   */
  #expected: number | null = null;

  constructor(job: Job) {
    this.#job = job;
  }

  remove(): void {
    this.#people.remove();
    rmSync(this.dir, { recursive: true, force: true });
  }

  async keyferry(...args: readonly string[]): Promise<string> {
    return (await this.#commands.exitsWith(0, ...args)).stdout;
  }

  async begin(): Promise<void> {
    const { keys, staying } = this.#job;
    await this.keyferry('init', '--from', 'luna-classic', '--to', 'cloudhsm');
    // Without this file, the overview suggests single playbooks.
    rmSync(join(this.dir, 'migration.yaml'));
    const approvers = APPROVERS.map((name) => {
      writeFileSync(join(this.dir, `${name}.pem`), this.#people.person(name).pem);
      return `  ${name}: { public-key: ${name}.pem }\n`;
    });
    appendFileSync(join(this.dir, 'devices.yaml'), `approvers:\n${approvers.join('')}`);
    const fill = ['simulator', 'fill', 'classic', '--prefix', 'payments-', '--count'];
    await this.keyferry(...fill, String(keys), '--nonextractable-share', String(staying / keys));
  }

  /** Runs the command that the overview suggests. `changed`: maps words of the command to what the operator types. */
  async follow(next: string | null, changed: Readonly<Record<string, string>> = {}): Promise<string> {
    const [program, command = '', ...args] = wordsOf(signed(next)).map((word) => changed[word] ?? word);
    expect(program).toBe('keyferry');
    if (command !== 'run') return await this.keyferry(command, ...args);
    const planned = await this.#readPlan(args.filter((word) => word !== '--allow-plaintext'));
    const done = await this.keyferry(command, ...args, '--yes');
    expect(done).toContain(`: ${planned} `);
    return done;
  }

  /** Reads the page of a plan. Returns how many keys or files it promises to process. */
  async #readPlan(args: readonly string[]): Promise<string> {
    const page = textOf(await this.keyferry('plan', ...args, '--format', 'html'));
    const [, many = ''] = /([\d,]+) of [\d,]+ (?:keys|files) will (?:be|stop)/.exec(page) ?? [];
    const [, open = '0'] = /Data may still need ([\d,]+) /.exec(page) ?? [];
    const isAboutOldKeys = args.some((word) => /^(commit-data|retire-keys-)/.test(word));
    this.#expected = isAboutOldKeys ? Number(open.replaceAll(',', '')) : null;
    if (open !== '0') expect(page).not.toMatch(/What needs attention Nothing/);
    return many;
  }

  /** Destroys the old keys as soon as two people have signed. */
  async destroy(next: string | null): Promise<void> {
    const [, , ...args] = wordsOf(next);
    expect(await this.#readPlan(args)).toBe(String(this.#job.keys));
    await this.#commands.exitsWith(4, 'run', ...args, '--yes', '--json');
    const { run, requests } = lastJson(await this.#commands.run('approval-request', '--json'));
    for (const { approver, file } of requests as { approver: string; file: string }[]) {
      const path = join(this.dir, `${approver}.sig`);
      writeFileSync(path, this.#people.person(approver).sign(this.read(file)));
      await this.keyferry('approve', String(run), '--as', approver, '--signature', path);
    }
    await this.keyferry('resume');
  }

  /** Reads every screen and page, and compares them. Returns what the overview says. */
  async look(): Promise<Seen> {
    const seen = lastJson(await this.#commands.run('overview', '--json')) as unknown as Seen;
    const { total, counts, sentence, attention } = seen;
    expect(total).toBe(this.#job.keys);
    expect(Object.values(counts).reduce((sum, each) => sum + each, 0)).toBe(total);
    if (this.#expected !== null) expect(counts.openData).toBe(this.#expected);
    const screens = {
      overview: await this.keyferry('overview'),
      status: await this.keyferry('status'),
      'report --all': textOf(await this.keyferry('report', '--all', '--format', 'html')),
    };
    const report = textOf(await this.keyferry('report', '--format', 'html'));
    for (const [name, text] of Object.entries({ ...screens, report })) {
      for (const concern of attention) expect([name, text]).toEqual([name, expect.stringContaining(concern.text)]);
      if (name !== 'report') expect([name, text]).toEqual([name, expect.stringContaining(sentence)]);
      if (attention.length > 0)
        expect([name, /What needs attention\s+Nothing|Nothing needs attention/.test(text)]).toEqual([name, false]);
      expect([name, /\b0 of [\d,]+ keys (moved|were)/.test(text)]).toEqual([name, false]);
    }
    await this.#checkPaper(screens['report --all']);
    if (attention.length > 0) await this.#checkEarlyRetirement(counts);
    await this.#checkSurvey(counts);
    for (const columns of [80, 120]) await this.#checkWidth(columns);
    return seen;
  }

  /** Somebody may want to retire the old keys too early. The plan must then name the same keys as the overview. */
  async #checkEarlyRetirement({ openData = 0, cannotLeave = 0 }: Seen['counts']): Promise<void> {
    const devices = ['--device', 'source=classic', '--device', 'target=cluster'];
    const page = textOf(await this.keyferry('plan', 'retire-keys-1-stop-encrypting', ...devices, '--format', 'html'));
    expect(page.includes(`Data may still need ${openData} of these keys`)).toBe(openData > 0);
    expect(page.includes(`${cannotLeave} keys will not be limited to decrypting`)).toBe(cannotLeave > 0);
    expect(page).not.toMatch(/What needs attention Nothing/);
  }

  /**
   * People sign the page, so it names every key that has no copy on the target, with the token and the digest of the
   * full list.
   */
  async #checkPaper(page: string): Promise<void> {
    const printed = page.slice(0, page.indexOf('All keys'));
    const { stdout } = await this.#commands.run('overview', '--json', '--items');
    const { items } = JSON.parse(stdout) as { items: { label: string; place: string }[] };
    const exceptions = items.filter(({ place }) => ['cannotLeave', 'openData', 'replaced', 'toDo'].includes(place));
    for (const { label } of exceptions) expect(printed).toContain(label);
    expect(printed).toContain('classic-partition');
    expect(page).toMatch(/SHA-256 is [0-9a-f]{64}/);
  }

  /** The survey asks the devices. It must not call a key finished if the overview says that something is open. */
  async #checkSurvey(counts: Seen['counts']): Promise<void> {
    const { stdout } = await this.#commands.run('survey', 'classic', '--to', 'cluster', '--json');
    const { summary } = JSON.parse(stdout) as { summary: Record<string, number> };
    const open = (counts.cannotLeave ?? 0) + (counts.openData ?? 0) + (counts.toDo ?? 0);
    expect(summary).toMatchObject({ nothing: this.#job.keys - open - (counts.destroyed ?? 0), decide: 0 });
    const page = textOf(await this.keyferry('survey', 'classic', '--to', 'cluster', '--format', 'html'));
    expect(/What needs attention Nothing/.test(page)).toBe(open === 0);
    expect(page.includes('Nothing is left to do')).toBe(open === 0);
    expect(page).toContain('classic-partition');
  }

  async #checkWidth(columns: number): Promise<void> {
    for (const command of ['overview', 'status']) {
      const { stdout } = await runCli([command], { cwd: this.dir, columns });
      // Commands stay on one line, so that people can copy them.
      const long = stdout.split('\n').filter((line) => line.length > columns && !line.includes('keyferry '));
      expect([command, columns, long]).toEqual([command, columns, []]);
    }
  }

  read(path: string): string {
    return readFileSync(join(this.dir, path), 'utf8');
  }
}

const APPROVERS = ['admin1', 'admin2'];

/** Splits a printed command as a shell does. */
const wordsOf = (command: string | null): readonly string[] =>
  [...(command ?? '').matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain ?? '');

/** The text that people read on a page. */
const textOf = (page: string): string =>
  page
    .replace(/<(script|style|title)[^>]*>.*?<\/\1>/gs, '')
    .replace(/<[^>]+>/g, ' ')
    .replaceAll('&#39;', "'")
    .replaceAll('&quot;', '"')
    .replaceAll('&amp;', '&')
    .replace(/\s+/g, ' ')
    .replaceAll(' .', '.');

/** Plays all steps until the old keys are destroyed. */
export async function playWholeMigration(job: Job): Promise<void> {
  const migration = new WholeMigration(job);
  const { keys, staying } = job;
  const moved = keys - staying;
  try {
    await migration.begin();
    await migration.keyferry('plan', 'classic-to-cloudhsm', '--out', 'friday.plan');
    await migration.keyferry('run', 'friday.plan', '--yes');
    let seen = await migration.look();
    expect(seen.counts).toMatchObject({ moved, cannotLeave: staying });
    expect(seen.attention[0]?.keys).toHaveLength(staying);

    await migration.follow(seen.next);
    seen = await migration.look();
    expect(seen.counts).toMatchObject({ moved, openData: staying, cannotLeave: 0 });
    expect(seen.next).toContain('run reencrypt-data --device source=classic --device target=cluster');

    await migration.keyferry('simulator', 'encrypt', 'classic', '--count', String(2 * staying), '--dir', 'data');
    await migration.follow(seen.next, { 'manifest=files.csv': 'manifest=data/files.csv' });
    seen = await migration.look();
    expect(seen.next).toContain('run commit-data');
    await migration.follow(seen.next);
    seen = await migration.look();
    expect(seen.counts).toMatchObject({ openData: staying });
    expect(seen.attention[0]?.text).toContain(`all of their ${2 * staying} listed files are in place`);

    // A second run finds every key there, and changes nothing in what people read.
    await migration.keyferry('run', 'classic-to-cloudhsm', '--yes');
    expect(await migration.look()).toEqual({ ...seen, runs: expect.any(Number), knowledge: expect.any(Array) });

    expect(seen.next).toContain('keyferry verify');
    await migration.follow(seen.next);
    seen = await migration.look();
    expect(seen.next).toContain('run retire-keys-1-stop-encrypting');
    await migration.follow(seen.next);
    seen = await migration.look();
    expect(seen.counts).toMatchObject({ retired: keys, openData: 0 });
    expect(seen.attention).toEqual([]);
    await migration.follow(seen.next);
    seen = await migration.look();
    expect(seen.next).toContain('plan retire-keys-3-destroy');
    expect(await migration.follow(seen.next)).toMatch(/may be destroyed after /);

    // Without its uses, no old key can be compared any more. Its good copy still counts.
    for (const plan of ['friday.plan', 'classic-to-cloudhsm']) {
      await migration.keyferry('run', plan, '--yes');
      expect(await migration.look()).toEqual({ ...seen, runs: expect.any(Number), knowledge: expect.any(Array) });
      expect(await migration.keyferry('verify')).toContain(`${moved} keys`);
      expect(await migration.look()).toEqual({ ...seen, runs: expect.any(Number), knowledge: expect.any(Array) });
    }

    await atDay(31, async () => {
      await migration.destroy(signed(seen.next));
      seen = await migration.look();
      expect(seen).toMatchObject({ counts: { destroyed: keys, retired: 0 }, attention: [], next: null });
    });
  } finally {
    migration.remove();
  }
}
