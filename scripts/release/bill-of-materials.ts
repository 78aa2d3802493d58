/** Lists the contents of an archive in CycloneDX 1.6: https://cyclonedx.org/docs/1.6/json/ */

import { CONTENTS } from './archive.ts';
import type { CondaPackage } from './conda-packages.ts';
import type { HostNeeds } from './host-needs.ts';
import { type Library, librariesIn, readLock } from './libraries.ts';
import { type BuiltPackage, type Commit, jsonText } from './packages.ts';
import type { Runtime } from './runtime.ts';
import { type Files, sha256 } from './tarball.ts';

interface Archive {
  readonly built: BuiltPackage;
  readonly commit: Commit;
  readonly runtime: Runtime;
  readonly needs: HostNeeds;
  readonly source: string;
  readonly files: Files;
  /** The SHA-256 of the archive. */
  readonly digest: string;
}

const CHANGES: Readonly<Record<string, string>> = {
  '@photostructure/sqlite': 'The field engines of package.json and the binaries for other platforms are removed.',
};

/** The hash is that of the library's package file, as the lock file has it. */
function componentOf({ name, version, license, integrity, folder }: Library): object {
  const [algorithm = '', base64 = ''] = integrity.split('-');
  return {
    type: 'library',
    'bom-ref': folder,
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
    licenses: [{ expression: license }],
    hashes: [{ alg: algorithm.replace('sha', 'SHA-'), content: Buffer.from(base64, 'base64').toString('hex') }],
    ...(name in CHANGES ? { pedigree: { notes: CHANGES[name] } } : {}),
  };
}

const condaAddress = ({ name, version, build }: CondaPackage): string => `pkg:conda/${name}@${version}?build=${build}`;

function condaComponentOf(carried: CondaPackage): object {
  const libraries = [...carried.libraries.keys()].join(', ');
  return {
    type: 'library',
    'bom-ref': condaAddress(carried),
    name: carried.name,
    version: carried.version,
    purl: condaAddress(carried),
    licenses: [{ expression: carried.license }],
    hashes: [{ alg: 'SHA-256', content: carried.sha256 }],
    pedigree: { notes: `The archive has ${libraries}, with /nonexistent as the folder of the installation.` },
  };
}

/** Returns the folders of the libraries that Node.js loads for the dependencies of the package in `folder`. */
function dependenciesOf(folder: string, wanted: Partial<Library>, libraries: readonly Library[]): string[] {
  const isVisible = ({ name, folder: other }: Library): boolean =>
    `${folder}/`.startsWith(other.slice(0, -`node_modules/${name}`.length));
  return Object.keys({ ...wanted.dependencies, ...wanted.optionalDependencies }).flatMap((name) => {
    const candidates = libraries.filter((library) => library.name === name && isVisible(library));
    const [nearest] = candidates.sort((one, other) => other.folder.length - one.folder.length);
    return nearest?.folder ?? [];
  });
}

export function billOfMaterials({ built, commit, runtime, source, files, needs, digest }: Archive): string {
  const libraries = librariesIn(files, source);
  const properties = {
    commit: commit.id,
    code: built.code,
    contents: sha256(files.get(CONTENTS)?.content ?? ''),
    platform: runtime.platform,
    ...needs,
  };
  const keyferry = {
    type: 'application',
    'bom-ref': 'keyferry',
    name: 'keyferry',
    version: built.version,
    licenses: [{ expression: 'Apache-2.0' }],
    hashes: [{ alg: 'SHA-256', content: digest }],
    properties: Object.entries(properties).map(([name, value]) => ({ name: `keyferry:${name}`, value })),
  };
  const node = {
    type: 'platform',
    'bom-ref': 'runtime/node',
    name: 'node',
    version: runtime.version,
    purl: `pkg:generic/node@${runtime.version}`,
    licenses: [{ license: { name: 'The licence of Node.js, in runtime/LICENSE' } }],
    hashes: [{ alg: 'SHA-256', content: runtime.sha256 }],
  };
  return jsonText({
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    // The time of the build, or a random serial number, would make two builds differ.
    metadata: { timestamp: commit.time.toISOString(), component: keyferry },
    components: [node, ...runtime.carried.map(condaComponentOf), ...libraries.map(componentOf)],
    dependencies: [
      { ref: 'keyferry', dependsOn: ['runtime/node', ...dependenciesOf('', readLock(source)[''] ?? {}, libraries)] },
      { ref: 'runtime/node', dependsOn: runtime.carried.map(condaAddress) },
      ...libraries.map((each) => ({ ref: each.folder, dependsOn: dependenciesOf(each.folder, each, libraries) })),
    ],
  });
}
