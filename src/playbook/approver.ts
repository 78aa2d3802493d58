/** Reads the public keys of the people who may sign approvals. */
import { createPublicKey, type KeyObject } from 'node:crypto';
import { approverKey, keyProblem } from '../primitives/keys/signing-key.ts';
import { pemFrom, readRegularFile } from '../primitives/storage/read-file.ts';
import type { Problems, SourcePlace } from './source-tree.ts';

/** Somebody who may sign approvals. */
export interface Approver {
  readonly name: string;
  /** Absolute path of the PEM file. */
  readonly publicKeyFile: string;
  readonly publicKey: KeyObject;
  /** SHA-256 of the key's SubjectPublicKeyInfo (RFC 5280 §4.1.2.7), in hex. It identifies the approver. */
  readonly spkiSha256: string;
}

/**
 * Returns undefined after reporting a problem: the file is missing, is not a public key, or its key cannot sign
 * approvals.
 */
export function readApprover(name: string, file: string, place: SourcePlace, problems: Problems): Approver | undefined {
  let pem: string;
  try {
    pem = pemFrom(readRegularFile(file));
  } catch {
    problems.add(place, `the public key of ${name} cannot be read: ${file}`);
    return undefined;
  }
  if (pem.includes('PRIVATE KEY-----')) {
    problems.add(
      place,
      `${file} contains a private key`,
      'name the file with the public key; only the approver may have the private key',
    );
    return undefined;
  }
  try {
    const publicKey = createPublicKey(pem);
    const problem = keyProblem(publicKey);
    if (problem === null) return { name, publicKeyFile: file, publicKey, spkiSha256: approverKey(publicKey).sha256 };
    problems.add(place, `the key of ${name} cannot sign approvals: ${problem}`);
    return undefined;
  } catch {
    problems.add(place, `${file} is not a public key in PEM`);
    return undefined;
  }
}
