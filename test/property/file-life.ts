/** The life of one listed file with random content under CBC, where a wrong key or IV gives no error. */
import { createCipheriv, createDecipheriv, hash, randomBytes } from 'node:crypto';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { withoutRoomFor } from '../support/files/full-disk.ts';
import { OLD_KEY, STATED, screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { materialsOn } from '../support/playbooks/playbook-fixture.ts';

export interface Kind {
  readonly key: 'moved' | 'replaced';
  readonly list: 'data' | 'deks';
}

type Side = 'source' | 'target';

const HEADING = 'path,key,algorithm,iv,sha256\n';
const RECORD = 'a.reencrypted.json';
const LISTS = { source: 'files.csv', target: 'files.csv.new' };
const KEPT_ROWS = 'kept.csv';
const CONVERT = ['migrate', '--yes', '--allow-plaintext'];
const CUT_OVER = [...CONVERT, '--cut-over'];
const MAX_ROUNDS = 6;

export const STEPS = {
  convert: (life) => life.command(...CONVERT),
  'cut over': (life) => life.command(...CUT_OVER),
  rollback: (life) => life.rollBack(),
  'no room for the result': (life) => life.withFullDisk('a.reencrypted.keyferry-part'),
  'no room for the record': (life) => life.withFullDisk(RECORD),
  'no room for .new': (life) => life.withFullDisk(LISTS.target),
  'write with the old key': (life) => life.write('source'),
  'write with the new key': (life) => life.write('target'),
  'delete the file': (life) => life.remove('a'),
  'delete the row': (life) => life.unlist('source'),
  'delete the record': (life) => life.remove(RECORD),
  'delete the original': (life) => life.remove('a.original'),
  'delete .new': (life) => life.remove(LISTS.target),
  'restore a backup': (life) => life.restoreBackup(),
  'copy the folder': (life) => life.copyFolder(),
} satisfies Record<string, (life: FileLife) => unknown>;

export type Step = keyof typeof STEPS;

export class FileLife {
  readonly #kind: Kind;
  readonly #transcript: string[] = [];
  #fixture = new MigrationFixture();
  /** The plaintext that the application expects. */
  #content: Buffer = Buffer.alloc(0);
  #backup: readonly [content: Buffer, file: Buffer, manifest: Buffer] | undefined;
  /** The runs that have converted or replaced the file, and that are not rolled back. */
  readonly #runs: { readonly run: string; readonly isCutOver: boolean }[] = [];
  /** The device that has encrypted the file that is in place. */
  #writer: Side = 'source';

  constructor(kind: Kind) {
    this.#kind = kind;
  }

  async play(steps: readonly Step[]): Promise<void> {
    await this.#fixture.fill('archive-', 1, { isExportable: this.#kind.key === 'moved' });
    this.#fixture.describe(`${this.#kind.list}: files.csv\n${STATED}`);
    this.#fixture.acceptResults();
    this.write('source');
    this.#backup = [this.#content, this.#read('a'), this.#read(LISTS.source)];
    for (const step of steps) {
      this.#transcript.push(`# ${step}`);
      await STEPS[step](this);
    }
    await this.#followScreens();
  }

  /** Fails if the command makes the content unreadable. */
  async command(...args: readonly string[]): Promise<string> {
    const [wasReadable, before] = [this.#isReadable(), this.#read('a')];
    const screen = (await screenOf(this.#fixture, ...args)).replaceAll(`${this.#fixture.dir}/`, '');
    this.#transcript.push(`${args.join(' ')} -> ${screen}`);
    expect(screen, this.#story()).not.toMatch(/^exit 70/);
    if (wasReadable) expect(this.#isReadable(), `The content is lost.\n${this.#story()}`).toBe(true);
    if (!before.equals(this.#read('a'))) this.#writer = args[0] === 'rollback' ? 'source' : 'target';
    for (const [, work, run = ''] of screen.matchAll(/: 1 (re-encrypted|replaced file) run (\S+)/g))
      this.#runs.push({ run, isCutOver: work === 'replaced file' });
    return screen;
  }

  async rollBack(): Promise<void> {
    const last = this.#runs.pop();
    if (last !== undefined) await this.command('rollback', last.run, '--yes');
  }

  async withFullDisk(name: string): Promise<void> {
    await withoutRoomFor(name, () => this.command(...CUT_OVER));
  }

  /** The application uses the new device only after a cut-over, and stores its IV as the manual says. */
  write(side: Side): void {
    if (side === 'target' && this.#runs.at(-1)?.isCutOver !== true) return;
    const iv = randomBytes(16);
    const cipher = createCipheriv('aes-256-cbc', this.#keyOn(side) ?? '', iv);
    this.#content = randomBytes(this.#kind.list === 'deks' ? 32 : 100);
    this.#fixture.write('a', Buffer.concat([cipher.update(this.#content), cipher.final()]));
    this.#list(side, iv.toString('hex'));
    this.#writer = side;
  }

  remove(name: string): void {
    rmSync(join(this.#fixture.dir, name), { force: true });
  }

  unlist(side: Side): void {
    this.#fixture.write(LISTS[side], HEADING);
  }

  restoreBackup(): void {
    const [content = Buffer.alloc(0), file = '', manifest = ''] = this.#backup ?? [];
    this.#content = content;
    this.#fixture.write('a', file);
    this.#fixture.write(LISTS.source, manifest);
    this.#writer = 'source';
  }

  /** The earlier folder is given up, because a file that stays there keeps its key. */
  copyFolder(): void {
    const { dir } = this.#fixture;
    this.#fixture = MigrationFixture.copyOf(dir);
    rmSync(dir, { recursive: true });
  }

  async #followScreens(): Promise<void> {
    for (let round = 0; round < MAX_ROUNDS; round += 1) {
      const wasReadable = this.#isReadable();
      const screen = await this.command(...CUT_OVER);
      if (!/^exit 0: .*can go/.test(screen)) {
        this.#answer(screen);
        continue;
      }
      const isNeeded = wasReadable && this.#read(LISTS.source).includes('\na,');
      const list = this.#read(LISTS.target).length > 0 ? LISTS.target : LISTS.source;
      if (isNeeded) expect(this.#ivFor('target', [list]), `The application has no IV.\n${this.#story()}`).toBeDefined();
      return;
    }
    expect.fail(`The screens do not lead to the end.\n${this.#story()}`);
  }

  /** The operator asks the owner of the application who has written the file, and takes a way that the screen names. */
  #answer(screen: string): void {
    const [, obstacle] = /(\S+) (?:is left from an earlier|already exists|waited to replace it)/.exec(screen) ?? [];
    const newIv = this.#ivFor('target');
    if (obstacle !== undefined) this.remove(obstacle);
    else if (this.#writer === 'source' && /delete its row in|with only the heading/.test(screen)) {
      const oldIv = this.#ivFor('source');
      if (oldIv !== undefined && screen.includes('correct its row')) this.#list('source', oldIv);
      this.remove(RECORD);
      this.unlist('target');
    } else if (screen.includes('write its IV and SHA-256') && newIv !== undefined)
      this.#list('target', newIv, hash('sha256', this.#content));
    else if (screen.includes('write its present SHA-256 into its row'))
      this.#list('source', this.#ivFor(this.#writer) ?? '', hash('sha256', this.#content));
    else if (screen.includes('undo the change of its row')) {
      this.#list('target', this.#ivFor(this.#writer) ?? '');
      this.#list('source', JSON.parse(String(this.#read(RECORD))).original.iv);
    } else if (screen.includes('keep its row elsewhere')) {
      this.#fixture.write(KEPT_ROWS, this.#read(LISTS.target));
      this.unlist('target');
    } else if (/take it off the list|there is no file/.test(screen)) this.unlist('source');
  }

  #isReadable(): boolean {
    return this.#ivFor('source') !== undefined || this.#ivFor('target') !== undefined;
  }

  /** The independent reader tries each IV that stands in these files. */
  #ivFor(side: Side, places = [LISTS.source, LISTS.target, RECORD, KEPT_ROWS]): string | undefined {
    const key = this.#keyOn(side);
    const ivs = places.flatMap((name) => String(this.#read(name)).match(/\b[0-9a-f]{32}\b/g) ?? []);
    return ivs.find((iv) => {
      const cipher = key && createDecipheriv('aes-256-cbc', key, Buffer.from(iv, 'hex')).setAutoPadding(false);
      return cipher?.update(this.#read('a')).subarray(0, this.#content.length).equals(this.#content);
    });
  }

  #list(side: Side, iv: string, sha256 = ''): void {
    this.#fixture.write(LISTS[side], `${HEADING}a,${OLD_KEY},aes-cbc,${iv},${sha256}\n`);
  }

  #keyOn(side: Side): Buffer | undefined {
    const exists = existsSync(join(this.#fixture.dir, 'simulated', side));
    return exists ? materialsOn(this.#fixture, side).get(OLD_KEY) : undefined;
  }

  #read(name: string): Buffer {
    const path = join(this.#fixture.dir, name);
    return existsSync(path) ? readFileSync(path) : Buffer.alloc(0);
  }

  #story(): string {
    return this.#transcript.join('\n');
  }
}
