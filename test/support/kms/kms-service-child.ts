/**
 * The program of a child process that creates imported keys in a state folder and prints their names, until it is
 * killed. The test of the simulated KMS's state runs it.
 */
import { randomBytes } from 'node:crypto';
import { writeSync } from 'node:fs';
import { aKmsService, anImportedKey } from './kms-service-client.ts';

const [, , stateDir = ''] = process.argv;
const kms = await aKmsService({ stateDir });
for (;;) {
  const material = randomBytes(32);
  const KeyId = await anImportedKey(kms, material);
  await kms.call('CreateAlias', { AliasName: `alias/${KeyId}`, TargetKeyId: KeyId });
  const { CiphertextBlob } = await kms.call('Encrypt', { KeyId, Plaintext: material.toString('base64') });
  writeSync(1, `${JSON.stringify({ KeyId, CiphertextBlob, plaintext: material.toString('base64') })}\n`);
}
