/**
 * Keeps a call that the device refuses for good from ending a whole plan. Only the objects whose previews need that
 * call are blocked.
 */
import type { Finding } from '../../../device/adapter.ts';
import { type Arguments, block } from '../../../device/kit/action.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { isCertificates } from '../../../primitives/formats/certificates/certificates.ts';
import { isKeyRef } from '../../../primitives/keys/key-record.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import { isRefusal } from '../module/ckr-errors.ts';
import { isAnswering } from '../module/confirmed-failure.ts';
import { FailedSearch } from '../objects/class-search.ts';
import type { Token } from '../token.ts';

type Findings = readonly (readonly Finding[])[];

const isRefused = (error: unknown): error is KeyferryError => error instanceof KeyferryError && isRefusal(error.cause);

/** Rejects if the device is lost, or if it fails other calls too. */
export async function blockingRefused(
  token: Token,
  calls: readonly Arguments[],
  preview: (calls: readonly Arguments[]) => Promise<Findings>,
): Promise<Findings> {
  try {
    return await preview(calls);
  } catch (error) {
    if (!isRefused(error) || !(await isAnswering(token, 'searches'))) throw error;
  }
  const findings: (readonly Finding[])[] = [];
  // Objects of one kind need the same calls. A preview for each object would wait for the same retries each time.
  for (const group of groupBy([...calls.entries()], ([, args]) => kindOf(args)).values()) {
    const answers = await preview(group.map(([, args]) => args)).catch((error: unknown) => {
      if (!isRefused(error)) throw error;
      return group.map(() => [block(`${error.message.replace(/\.$/, '')}; ${wayOn(error)}`)]);
    });
    for (const [position, [index]] of group.entries()) findings[index] = answers[position] ?? [];
  }
  return findings;
}

function kindOf(args: Arguments): string {
  const keys = Object.values(args).filter(isKeyRef);
  const hasCertificates = isCertificates(args.certificates) && args.certificates.certificates.length > 0;
  return [hasCertificates, ...keys.map(({ locator }) => `${locator.class}/${locator.type}`)].join();
}

function wayOn({ cause }: KeyferryError): string {
  return cause instanceof FailedSearch && cause.searched === 'certificate'
    ? 'if the device stores no certificates, set capabilities: { certificates: false } in the devices file, and otherwise try again later'
    : 'try again later, let the administrator of the device allow this call, or leave the object out';
}
