/** Compares each entry of the built package with its report in api/. With --local, it writes the reports. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Extractor, ExtractorConfig } from '@microsoft/api-extractor';

const root = join(import.meta.dirname, '..');
const manifest = join(root, 'package.json');
const entries = Object.entries(JSON.parse(readFileSync(manifest, 'utf8')).exports).filter(([, { types }]) => types);
const silent = { logLevel: 'none' };

for (const [name, { types }] of entries) {
  const compilerOptions = {
    module: 'nodenext',
    target: 'es2023',
    strict: true,
    skipDefaultLibCheck: true,
    types: name === '.' ? [] : ['node'],
  };
  const configObject = {
    projectFolder: root,
    mainEntryPointFilePath: join(root, types),
    newlineKind: 'lf',
    compiler: { overrideTsconfig: { compilerOptions, files: [types] } },
    apiReport: {
      enabled: true,
      includeForgottenExports: true,
      reportFileName: name === '.' ? 'keyferry' : name.slice('./'.length),
      reportFolder: join(root, 'api'),
      reportTempFolder: join(root, 'node_modules/.cache/api'),
    },
    messages: {
      compilerMessageReporting: { default: { logLevel: 'warning' } },
      extractorMessageReporting: {
        default: { logLevel: 'warning' },
        'ae-missing-release-tag': silent,
        'ae-forgotten-export': silent,
        'ae-undocumented': silent,
      },
      tsdocMessageReporting: { default: silent },
    },
  };
  const config = ExtractorConfig.prepare({ configObject, packageJsonFullPath: manifest });
  if (!Extractor.invoke(config, { localBuild: process.argv.includes('--local') }).succeeded) process.exitCode = 1;
}
