/**
 * The border of the core. The core is what test/core-modules.txt lists. Its first part, which `migrate` loads, reaches
 * jobs and the laboratory only with `import()`, and only in the files that are listed here. Its second part has the
 * jobs of a retirement.
 */
import { type Exceptions, type Finding, resolveImport, type SourceFiles } from './import-rules.ts';
import { scanSource } from './source-scan.ts';

/** The modules above this line of the list are those of `migrate`. */
export const RETIREMENT_HEADING = '# retire, approval-request and approve also load:';

/** The beginnings of the paths that only some migrations need. */
const JOBS = [
  'src/adapters/files/',
  'src/adapters/pkcs11/jobs/',
  'src/adapters/pkcs11/runbook/',
  'src/device/certificate-files.ts',
  'src/device/kit/file-pieces.ts',
  'src/device/kit/successors/',
  'src/device/kit/unused-actions.ts',
  'src/device/kit/usage-actions.ts',
  'src/device/returned-certificates.ts',
  'src/primitives/formats/cloud-packages/',
  'src/records/journal/postgres/',
  'src/gate/certificates/certificate-folder.ts',
  'src/gate/certificates/confirmed-issuers.ts',
  'src/gate/files/added-rows.ts',
  'src/gate/files/copy-trials.ts',
  'src/gate/copy/examine-copy.ts',
  'src/gate/files/file-advice.ts',
  'src/gate/files/file-reader.ts',
  'src/gate/files/unconverted-files.ts',
  'src/gate/files/files-by-record.ts',
  'src/gate/files/listed-data.ts',
  'src/gate/retirement/logged-use.ts',
  'src/gate/files/old-versions.ts',
  'src/records/ledger/examined-files.ts',
  'src/records/ledger/moved-manifest.ts',
  'src/records/ledger/other-computers.ts',
  'src/records/ledger/shared-checks.ts',
  'src/records/ledger/usage-record.ts',
  'src/operations/migration/retirement/cut-over.ts',
  'src/operations/migration/stages/later-settings.ts',
  'src/operations/migration/certificates/due-requests.ts',
  'src/gate/certificates/unanswered-requests.ts',
  'src/operations/migration/certificates/judge-certificates.ts',
  'src/operations/migration/certificates/keep-certificates.ts',
  'src/operations/migration/retire.ts',
  'src/plan/selection/recorded-files.ts',
  'src/plan/selection/renewal.ts',
  'src/plan/retirement/working-keys.ts',
  'src/operations/report/markup.ts',
  'src/operations/report/page.ts',
  'src/plan/runbook/',
  'src/operations/devices/logged-device.ts',
  'src/operations/devices/remote-device.ts',
  'src/operations/project/exchange-records.ts',
  'src/primitives/storage/workbook/',
];
const LABORATORY = ['src/simulators/', 'src/operations/rehearsal/', 'src/testing/'];

/** The help lists the names in these files. They load their simulators with `import()`. */
const NAMES_FOR_THE_HELP = [
  'src/simulators/consoles/editions.ts',
  'src/simulators/consoles/tools.ts',
  'src/simulators/served.ts',
];

/** The files of the core that may load a job or a simulator, each with the occasion. */
export const GATEWAYS: Exceptions = {
  'src/operations/project/registry.ts': 'a devices file names a simulator, or something names files',
  'src/operations/project/file-job.ts': 'a playbook, a migration or a stored run names files',
  'src/operations/devices/open-devices.ts': 'a devices file names another host, or a device has an audit log',
  'src/gate/needs/applications.ts': 'step 2 has begun to watch the audit log of a device',
  'src/operations/project/open-project.ts':
    'the gate asks the audit log of a device, or counts a statement about trust',
  'src/plan/retirement/replaced-signers.ts': 'a plan destroys a key whose CSR may have no answer',
  'src/plan/plan-remarks.ts': 'a plan retires keys that cannot be disabled',
  'src/adapters/pkcs11/load-jobs.ts': 'a playbook names an action that is not part of a move',
  'src/adapters/pkcs11/adapter.ts': 'a command writes a runbook, or describes all that the adapter can do',
  'src/records/journal/run-store.ts': 'a command or a stored run names a database',
  'src/operations/project/shared-database.ts': 'a command or its state directory names a database',
  'src/records/journal/inbox.ts': 'a stored run names a database',
  'src/plan/plan-items.ts': 'the items of a playbook are files, or it renews the material of a key service',
  'src/plan/selection/read-key-list.ts': 'the list of keys is a workbook',
  'src/gate/gate.ts': 'a run writes the receipts of a handover',
  'src/gate/context.ts': 'the ledger lists files for a key, or a successor may have a certificate in a file',
  'src/operations/migration/check/check-device.ts':
    'a run has written a CSR for a key that had no certificate, a certificate stands alone, or a device has an audit log',
  'src/operations/migration/stages/find-stages.ts':
    'a key pair has a successor, whose CSR may be lost or outdated, or both devices are Vaults',
  'src/operations/migration/migrate.ts': 'the applications change to the successors of keys that cannot be retired',
  'src/operations/migration/progress.ts': 'the input csr_without names parts of a CSR',
  'src/operations/migration/stages/run-stages.ts': 'a key has moved without its certificates',
  'src/operations/migration/stages/stage.ts': 'people have put certificates into the folder of a migration',
  'src/simulators/consoles/tools.ts': 'the command console names a tool',
  'src/simulators/served.ts': 'the command simulator serve names a service',
};

/** A retirement loads the jobs of its devices and the job for files, but none of these. */
const NOT_IN_RETIREMENT = [
  ...LABORATORY,
  'src/adapters/pkcs11/runbook/',
  'src/plan/runbook/',
  'src/records/journal/postgres/',
  'src/primitives/storage/workbook/',
];

export const strangersInRetirement = (modules: readonly string[]): readonly string[] =>
  modules.filter((path) => NOT_IN_RETIREMENT.some((start) => path.startsWith(start)));

const isOutside = (path: string): boolean =>
  !NAMES_FOR_THE_HELP.includes(path) && [...JOBS, ...LABORATORY].some((start) => path.startsWith(start));

export function checkBorder(files: SourceFiles, core: readonly string[], gateways: Exceptions): Finding[] {
  return core.flatMap((file) => {
    const finding = (line: number, message: string): Finding[] => [{ file, line, rule: 'border', message }];
    if (isOutside(file)) return finding(1, 'is a job or a part of the laboratory, but a plain migrate loads it');
    return scanSource(files.get(file) ?? '').imports.flatMap(({ specifier, line, isTypeOnly, isLazy }) => {
      const target = resolveImport(file, specifier);
      if (target === null || isTypeOnly || !isOutside(target) || (isLazy && Object.hasOwn(gateways, file))) return [];
      return finding(line, `imports ${target}: the core loads it only with import(), in one of its gateways`);
    });
  });
}
