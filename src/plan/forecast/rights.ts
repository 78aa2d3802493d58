/** Says who gets the use of a key, and which tags it gets. All adapters share the names of these arguments. */
import { isNotYet } from '../../device/adapter.ts';
import { UNKNOWN } from '../../records/plans/effects.ts';
import type { PreviewedCall } from './predict-call.ts';

/** Maps the arguments to their words in a plan. */
const WORDS = Object.entries({
  users: 'users',
  username: 'users',
  administrators: 'administrators',
  policy: 'a policy for',
  domains: 'domains',
  tags: 'tags',
});

/** Returns a text such as `users app, backup and tags team=payments`, or undefined if the call sets none of this. */
export function rightsOf({ args }: PreviewedCall): string | undefined {
  const parts: string[] = [];
  for (const [name, words] of WORDS) {
    const value = args[name];
    // Without a key, the user is the very object that the step creates or changes.
    if (value === undefined || (name === 'username' && args.key === undefined)) continue;
    const text = isNotYet(value) ? UNKNOWN : name === 'policy' ? principalsOf(value) : inWords(value);
    if (text !== '') parts.push(`${words} ${text}`);
  }
  return parts.length === 0 ? undefined : parts.join(' and ');
}

function inWords(value: unknown): string {
  if (Array.isArray(value)) return value.join(', ');
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.entries(value)
    .map(([name, each]) => `${name}=${each}`)
    .join(', ');
}

type Statement = Readonly<Partial<Record<'Effect' | 'Principal' | 'NotPrincipal', unknown>>> | null | undefined;

/** Names everybody to whom a key policy of AWS KMS allows anything. */
function principalsOf(policy: unknown): string {
  const statements = [(policy as { readonly Statement?: Statement | Statement[] } | null)?.Statement].flat();
  const principals = statements.flatMap((statement) => {
    if (statement?.Effect !== 'Allow') return [];
    const excluded = textsIn(statement.NotPrincipal);
    return excluded.length > 0 ? `all except ${excluded.join(' and ')}` : textsIn(statement.Principal);
  });
  return [...new Set(principals)].join(', ') || 'no named principal';
}

function textsIn(value: unknown): readonly string[] {
  if (value === undefined || value === null) return [];
  return typeof value === 'object' ? Object.values(value).flatMap(textsIn) : [String(value)];
}
