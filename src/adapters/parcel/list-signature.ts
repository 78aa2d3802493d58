/** Verifies the signature of a list while the list is read, because a list can have 64 MB. */
import { createVerify, type KeyObject, type Verify } from 'node:crypto';
import { EVIDENCE_CURVES, keyProblem, MAX_SIGNATURE_BYTES } from '../../primitives/keys/signing-key.ts';
import { readRegularFile, systemReason, unreadableFile } from '../../primitives/storage/read-file.ts';
import { signatureForms } from './carried-files.ts';

export const signatureOf = (list: string): string => list.replace(/txt$/, 'sig');

/** People can sign a list with openssl, also after its line ends have changed. So each of these forms counts. */
const FORMS = ['as it is', 'as written', 'with CR LF'] as const;
type Form = (typeof FORMS)[number];

interface Attempt {
  readonly form: Form;
  readonly key: KeyObject;
  readonly signature: Uint8Array;
  readonly verifier: Verify;
}

export class ListSignature {
  readonly #attempts: Attempt[] = [];
  #failure: Error | undefined;

  constructor(list: string, signers: readonly KeyObject[]) {
    if (signers.length === 0) return;
    const keys = signers.filter((key) => keyProblem(key, EVIDENCE_CURVES) === null);
    for (const signature of this.#read(signatureOf(list)))
      for (const key of keys)
        this.#attempts.push(...FORMS.map((form) => ({ form, key, signature, verifier: createVerify('sha256') })));
  }

  /** Passes on the bytes of the list. */
  *watch(blocks: Iterable<Buffer>): Iterable<Buffer> {
    for (const block of blocks) {
      this.#add('as it is', block);
      yield block;
    }
  }

  /** Takes the next lines as keyferry wrote them. */
  addLines(text: string): void {
    this.#add('as written', text);
    this.#add('with CR LF', text.replaceAll('\n', '\r\n'));
  }

  /** Call this once, at the end of the list. Throws `file-unreadable` if the signature exists and cannot be read. */
  isValid(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#attempts.some(succeeds);
  }

  #add(form: Form, data: string | Buffer): void {
    for (const attempt of this.#attempts) if (attempt.form === form) attempt.verifier.update(data);
  }

  #read(path: string): readonly Uint8Array[] {
    try {
      return signatureForms(readRegularFile(path, MAX_SIGNATURE_BYTES));
    } catch (cause) {
      if (systemReason(cause) !== 'ENOENT') this.#failure = unreadableFile(path, 'The signature', cause);
      return [];
    }
  }
}

function succeeds({ verifier, key, signature }: Attempt): boolean {
  try {
    return verifier.verify(key, signature);
  } catch {
    // OpenSSL can also throw for bytes that are no signature of this kind.
    return false;
  }
}
