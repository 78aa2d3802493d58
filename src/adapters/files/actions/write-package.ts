/** write-package writes a wrapped key as another cloud imports it, and next to it the command that uploads it. */
import { constants } from 'node:fs';
import { basename } from 'node:path';
import type { Finding } from '../../../device/adapter.ts';
import { type FilesConnection, fileAction } from '../../../device/built-in/connection.ts';
import { block, done, note } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { allowLost, lossFindings } from '../../../device/kit/lost-restrictions.ts';
import { creates } from '../../../device/kit/predictions.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import {
  CLOUD_SERVICES,
  type CloudServiceName,
  cloudKeyName,
  cloudTarget,
  formatNote,
  packageFor,
  packageNote,
  packageProblem,
  usageNote,
} from '../../../primitives/formats/cloud-packages/cloud-package.ts';
import { RAW_AES_MODES, SIGNATURE_PADDINGS } from '../../../primitives/formats/cloud-packages/cloud-service.ts';
import { WRAP_MECHANISMS } from '../../../primitives/keys/wrap-mechanism.ts';
import { isWrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { type ArgsOf, object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { pemFrom, readRegularFile } from '../../../primitives/storage/read-file.ts';
import { type FileContent, forecastOf, readBytes, reconcileArtifacts, writeArtifacts } from '../artifact.ts';
import { exists } from '../key-file.ts';
import { canAccess, folderFindings } from '../paths.ts';
import { artifact, text } from './arguments.ts';

const input = object({
  path: required(
    path(
      'the file to write, without its extension; the last part becomes the name of the new key, in the characters that the service accepts',
    ),
  ),
  service: required({
    kind: 'enum',
    values: Object.keys(CLOUD_SERVICES),
    description: 'the service that imports the key',
  }),
  destination: required({ kind: 'string', description: 'the place of the key in this service' }),
  'wrapping-key': required(path("the service's public wrapping key, a PEM file")),
  like: key('the source key'),
  mechanism: required({
    kind: 'enum',
    values: Object.keys(WRAP_MECHANISMS),
    description: 'how the key was wrapped',
  }),
  data: required(artifact('the source key, wrapped under the wrapping key')),
  'signature-padding': optional({
    kind: 'enum',
    values: ['auto', ...SIGNATURE_PADDINGS],
    description:
      'for RSA keys that sign in Google Cloud, which fixes the padding at the import. Default: auto, which is pkcs1 for a key that allows only that, and otherwise pss',
  }),
  'raw-aes': optional({
    kind: 'enum',
    values: RAW_AES_MODES,
    description:
      'imports AES keys into Google Cloud for raw encryption in this mode. With none, AES-256 keys cannot decrypt old data there, and AES-128 keys get gcm. Default: none',
  }),
  'allow-rotation': optional({
    kind: 'boolean',
    description: 'whether Vault or OpenBao may rotate the key, which they fix at the import. Default: true',
  }),
  'allow-lost': allowLost,
});

/** The package, and the command that uploads it. */
export const packagePaths = (base: string, service: string): readonly [string, string] => [
  `${base}${CLOUD_SERVICES[service as CloudServiceName].extension}`,
  `${base}.upload.sh`,
];

function filesOf({ writtenFiles }: FilesConnection, args: ArgsOf<typeof input>): readonly [FileContent, FileContent] {
  const { data, path: base, service, mechanism } = args;
  if (!isWrappedKey(data) || data.mechanism !== mechanism)
    throw new KeyferryError('argument-invalid', `file.write-package takes a key that was wrapped with ${mechanism}`);
  const target = cloudTarget(args, pemFrom(readBytes(args['wrapping-key'])));
  const problem = packageProblem(target);
  if (problem !== null)
    throw new KeyferryError('argument-invalid', `no package was written: ${problem}`, { scope: 'item' });
  const { content, upload } = packageFor(target, basename(base), data.bytes, writtenFiles.run);
  const [file, script] = packagePaths(base, service);
  return [
    { path: file, bytes: content },
    { path: script, bytes: Buffer.from(upload(basename(file))) },
  ];
}

const nameOf = ({ path: base, service }: { readonly path: string; readonly service: string }): string =>
  cloudKeyName({ service: service as CloudServiceName }, basename(base));

export const writePackage = fileAction({
  spec: {
    name: 'write-package',
    summary: 'Write a wrapped key as a BYOK package for another cloud, and next to it the command that uploads it',
    predict: ({ path: base, service }) =>
      typeof base === 'string' && typeof service === 'string'
        ? packagePaths(base, service).map((file) => creates('file', file))
        : [creates('file', undefined)],
    effect: 'change',
    unique: ['path', 'name'],
    establishes: 'package',
    leaves: 'path',
    input,
    outputs: { path: text('the package'), name: text('the name of the new key') },
  },
  async preview(_connection, args) {
    const { path: base, service } = args;
    if (base === undefined || service === undefined) return [];
    if (args.like?.locator.label === '' && (await canAccess(base, constants.F_OK, 'folder')))
      return [block(`the key has no label, so its package in ${base} has no name`)];
    const findings = serviceFindings(args);
    if (findings[0]?.level === 'block') return findings;
    const { title } = CLOUD_SERVICES[service as CloudServiceName];
    // The clouds know none of these restrictions.
    const losses = lossFindings(args.like?.record?.restrictions ?? {}, title, args['allow-lost']);
    if (losses.some(({ level }) => level === 'block')) return losses;
    const files = packagePaths(base, service);
    for (const file of files)
      if (await exists(file))
        return [block(`${file} already exists, and keyferry never replaces it; move it, or choose another folder`)];
    return [...losses, ...(await folderFindings(files[1])), ...findings];
  },
  expect: async (connection, { args }) => forecastOf(filesOf(connection, args)),
  async perform(connection, { args }) {
    const { outputs } = await writeArtifacts(connection, filesOf(connection, args));
    return done({ ...outputs, name: nameOf(args) });
  },
  async reconcile(connection, { args, expectation }) {
    const answer = await reconcileArtifacts(connection, expectation, packagePaths(args.path, args.service));
    return answer.state === 'done' ? { ...answer, outputs: { ...answer.outputs, name: nameOf(args) } } : answer;
  },
});

/**
 * Says what the key becomes in the cloud service, or why the service would refuse it. Returns nothing if this is not
 * known before the run.
 */
function serviceFindings(args: Partial<ArgsOf<typeof input>>): readonly Finding[] {
  const { path: base, destination, like, 'wrapping-key': file } = args;
  if (file === undefined || destination === undefined || like === undefined || base === undefined) return [];
  try {
    const target = cloudTarget(args, pemFrom(readRegularFile(file)));
    const problem = packageProblem(target);
    if (problem !== null) return [block(problem)];
    const name = basename(base);
    const warnings = [formatNote(target), usageNote(target)].filter((text) => text !== null);
    const becomes = { ...note(packageNote(target, name)), outputs: { name: cloudKeyName(target, name) } };
    return [becomes, ...warnings.map(note)];
  } catch (error) {
    const reason = error instanceof KeyferryError ? error.message : 'It cannot be read.';
    return [block(`${file} is not the service's public wrapping key: ${reason}`)];
  }
}
