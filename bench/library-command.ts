/** Does one command of a whole job through the library, in the folder of that job: node library-command.js NAME */
import assert from 'node:assert';
import { readdirSync, readFileSync } from 'node:fs';
import type { Session } from '../src/index.ts';
import { inPackage } from './compile.ts';

const { openSession } = (await import(inPackage('dist/index.js'))) as typeof import('../src/index.ts');

const FILE = 'migration.yaml';
const runs = (): readonly string[] => readdirSync('.keyferry/runs').sort();
const firstRun = (): string => runs()[0] ?? '';

/** The library shows the plan of a rollback only to `confirm`, and rejects if that declines. */
async function planRollback(session: Session): Promise<object> {
  await assert.rejects(session.rollback(firstRun(), { confirm: () => false }), { code: 'confirmation-required' });
  return {};
}

const CALLS: Readonly<Record<string, (session: Session) => Promise<object>>> = {
  survey: (session) => session.survey('source', ['target']),
  plan: (session) => session.migrate(FILE, { dryRun: true }),
  migrate: (session) => session.migrate(FILE, { allowPlaintext: true }),
  'rollback-plan': planRollback,
  'cut-over': (session) => session.migrate(FILE, { cutOver: true }),
  check: (session) => session.check('source', ['target']),
  report: (session) => session.report(firstRun()),
  'retire-1': (session) => session.retire(FILE, 1),
  'retire-2': (session) => session.retire(FILE, 2),
  'retire-3-ask': (session) => session.retire(FILE, 3),
  'retire-3': (session) => session.retire(FILE, 3),
  evidence: (session) => session.evidence({ out: 'evidence', key: readFileSync('auditor.key', 'utf8') }),
};

const result = await CALLS[process.argv[2] ?? '']?.(await openSession({ devices: 'devices.yaml' }));
if (result === undefined) throw new Error(`The library has no call for ${process.argv[2]}`);
if ('exitCode' in result) process.exitCode = Number(result.exitCode);
