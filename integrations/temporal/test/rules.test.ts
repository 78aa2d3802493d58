/** The fleet file, and the rules by which signals and outcomes move a migration. These tests need no server. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { readFleet } from '../src/fleet-file.ts';
import type { Standing } from '../src/protocol.ts';
import { serverSettings } from '../src/server.ts';
import { afterApproval, afterContinue, afterOutcome, START } from '../src/transitions.ts';

const GOOD = `keyferry: 1
fleet: bank
sites:
  north: { home: north/.keyferry }
migrations:
  cards: { site: north, file: north/cards/migration.yaml }
`;

describe('the fleet file', () => {
  const folder = mkdtempSync(join(tmpdir(), 'keyferry-fleet-file-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  const read = (content: string | Buffer) => {
    writeFileSync(join(folder, 'fleet.yaml'), content);
    return readFleet(join(folder, 'fleet.yaml'));
  };

  test('has paths that start at its folder', () => {
    const paths = { devices: join(folder, 'north/cards/devices.yaml'), home: join(folder, 'north/.keyferry') };
    expect(read(GOOD).entries).toMatchObject([{ job: { name: 'cards', site: 'north', shouldRetire: true }, ...paths }]);
  });

  test.each([
    ['a byte order mark and CRLF', `\uFEFF${GOOD.replaceAll('\n', '\r\n')}`],
    ['UTF-16', Buffer.from(`\uFEFF${GOOD}`, 'utf16le')],
    ['another spelling of its paths', GOOD.replace('file: ', 'file: ./').replace('.keyferry', '.keyferry/')],
  ])('means the same with %s', (_, content) => {
    expect(read(content)).toEqual(read(GOOD));
  });

  test.each([
    [GOOD.replace('site: north', 'site: nort'), ':6:18: there is no site nort; the sites are north'],
    [GOOD.replace('file:', 'retier: false, file:'), ':6:25: the migration cards cannot have "retier"'],
    [GOOD.replace('file:', 'retire: no, file:'), ':6:33: retire must be true or false'],
    [GOOD.replace('file:', 'retire, file:'), 'retire must be true or false'],
    [`${GOOD}  cards: { site: north, file: other.yaml }`, ':7:3: migrations has cards twice'],
    [`${GOOD}  loans: { site: north, file: north/x/../cards/migration.yaml }`, ':7:31: cards has this file too'],
    [GOOD.replace('cards:', 'Cards/1:'), ':6:3: a name has up to 64 small letters'],
    [GOOD.replace('home: north', 'home: ~'), ':4:18: a path is expected here'],
    [GOOD.replace('  cards', '\tcards'), ':6:1: this is not valid YAML: Tabs are not allowed'],
    [GOOD.replace('fleet: ', 'fleet:\u00A0'), ':2:7: this is a no-break space'],
    [GOOD.replace('keyferry: 1', 'keyferry: 2'), ':1:11: keyferry must be the number 1'],
    ['', ':1:1: the file must be a map'],
    [Buffer.from(`${GOOD}# Zürich`, 'latin1'), 'is not UTF-8 in line 7'],
  ])('is refused with the place of the mistake: %#', (content, problem) => {
    expect(() => read(content)).toThrow(problem);
    expect(() => read(content)).toThrow('nothing was changed');
  });
});

describe('a migration', () => {
  const job = { shouldRetire: true };
  const STEP_2 = { call: 'retire', step: 2 } as const;

  test('takes no approval unless it is ready', () => {
    const others: Standing[] = [
      START,
      { state: 'waiting-time', until: '2027-01-01T00:00:00Z' },
      { state: 'attention', code: 'internal', next: STEP_2 },
      { state: 'cancelled' },
    ];
    for (const standing of others) for (const step of [1, 2, 3]) expect(afterApproval(standing, step)).toBe(standing);
  });

  test('takes "continue" neither as an approval nor after a cancel', () => {
    const others: Standing[] = [{ state: 'ready', step: 3 }, { state: 'cancelled' }, START];
    for (const standing of others) expect(afterContinue(standing, [])).toBe(standing);
  });

  test('takes only the consent that it has asked for, and for one call', () => {
    const waiting = afterOutcome(
      job,
      { call: 'migrate', consents: [] },
      { kind: 'waiting', waitingFor: ['plaintext'] },
    );
    const task = { call: 'migrate', consents: ['plaintext'] } as const;
    expect(afterContinue(waiting, ['plaintext', 'cut-over'])).toEqual({ state: 'working', task });
    expect(afterContinue(waiting, 'plaintext')).toEqual(START);
    const stopped = afterOutcome(job, task, { kind: 'attention', code: 'disk-full' });
    expect(afterContinue(stopped, ['plaintext'])).toEqual(START);
  });

  test('keeps an approval while it waits for signatures, and loses it when other keys appear', () => {
    const after = (...waitingFor: ('signatures' | 'migration')[]) =>
      afterContinue(afterOutcome(job, STEP_2, { kind: 'waiting', waitingFor }), []);
    expect(after('signatures')).toEqual({ state: 'working', task: STEP_2 });
    expect(after('signatures', 'migration')).toEqual(START);
  });

  test('is not done after the last step, but only after its check', () => {
    const checking = { state: 'working', task: { call: 'check' } } as const;
    expect(afterOutcome(job, { call: 'retire', step: 3 }, { kind: 'finished' })).toEqual(checking);
    expect(afterOutcome(job, checking.task, { kind: 'waiting', waitingFor: ['decision'] }).state).toBe('waiting');
  });
});

test.each([
  ['TEMPORAL_API_KEY', 'dummy'],
  ['TEMPORAL_TLS', 'false'],
])('a server on another host is refused without a login, and accepted with %s=%s', (name, value) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('TEMPORAL_ADDRESS', '127.0.0.2:7233');
  expect(serverSettings).toThrow('would get no login');
  vi.stubEnv('TEMPORAL_TLS', 'true');
  expect(serverSettings).toThrow('would get no login');
  vi.stubEnv(name, value);
  expect(serverSettings().connectionOptions.address).toBe('127.0.0.2:7233');
});
