/** write writes a public key, certificates or a wrapped key to a file. */

import { basename } from 'node:path';
import { type FileServices, fileAction } from '../../../device/built-in/connection.ts';
import { block, note } from '../../../device/kit/action.ts';
import { changes, creates, REWRITTEN } from '../../../device/kit/predictions.ts';
import { ADDRESS_FILE, simulatorLine } from '../../../primitives/keys/address-fingerprint.ts';
import { object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { readRegularFile } from '../../../primitives/storage/read-file.ts';
import { artifactBytes, type FileContent, forecastOf, reconcileArtifacts, writeArtifacts } from '../artifact.ts';
import { exists } from '../key-file.ts';
import { folderFindings } from '../paths.ts';
import { artifact, text } from './arguments.ts';
import { contentProblem } from './read.ts';

/** The site that packs a folder cannot see the device that opens it, so the wrapping key names a simulator. */
function filesOf(
  { devices }: FileServices,
  { path: file, data, replace }: { path: string; data: unknown; replace?: boolean | undefined },
): readonly [FileContent] {
  const simulator = [...devices.values()].find(
    ({ settings, description }) => description.trust === 'simulated' && settings.acceptsRealKeys !== true,
  );
  const line = simulator && basename(file) === ADDRESS_FILE ? simulatorLine(simulator.settings.name) : '';
  return [{ path: file, bytes: Buffer.concat([artifactBytes(data), Buffer.from(line)]), replace }];
}

function hasCertificate(file: string): boolean {
  const start = '-----BEGIN CERTIFICATE-----';
  try {
    return readRegularFile(file, start.length).toString('latin1').startsWith(start);
  } catch {
    return false;
  }
}

export const writeFile = fileAction({
  spec: {
    name: 'write',
    summary:
      'Write a public key, certificates or a wrapped key to a file. A file that another run or person has written stays as it is',
    predict: ({ path: file, replace }) => [replace === true ? changes('file', file, REWRITTEN) : creates('file', file)],
    effect: 'change',
    unique: ['path'],
    establishes: 'package',
    leaves: 'path',
    input: object({
      path: required(path('the file to write')),
      data: required(artifact('the content of the file')),
      replace: optional({ kind: 'boolean', description: 'whether to replace a file that existed before the run' }),
    }),
    outputs: { path: text('the path of the new file') },
  },
  async preview(_connection, { path: file, replace }) {
    if (file === undefined) return [];
    if (replace === true || !(await exists(file))) return await folderFindings(file);
    const there = `${file} already exists, and keyferry never replaces it`;
    // Whoever exports a public key or a certificate again gets the same file.
    return contentProblem(file, 'public-key') === null || hasCertificate(file)
      ? [note(`${there}; the step fails if the new key is another one`)]
      : [block(`${there}; move it, or choose another folder`)];
  },
  expect: async (connection, { args }) => forecastOf(filesOf(connection, args)),
  perform: (connection, { args }) => writeArtifacts(connection, filesOf(connection, args)),
  reconcile: (connection, { args, expectation }) => reconcileArtifacts(connection, expectation, [args.path]),
});
