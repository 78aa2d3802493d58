/**
 * The actions that give a key in Vault its certificates. Vault can replace a chain but never remove one, so keyferry
 * sets a chain only where there is none. The chain is deleted with its key.
 */
import {
  ABSENT,
  actionsIn,
  applied,
  block,
  type Certificates,
  creates,
  done,
  type Finding,
  type KeyRef,
  note,
  type OpenStore,
  object,
  required,
  type StoreAction,
} from '../../adapter.ts';
import { type Chain, chainFor, chainOf, isAcceptedIssuer, nameIn, parseChain, pemOf } from './chains.ts';
import { type TransitKey, versionsOf } from './keys.ts';
import type { Transit } from './transit.ts';

type Open = OpenStore<Transit>;

interface Chains {
  readonly kind: 'vault-chains';
  /** PEM for each version, oldest first. Empty for a version without a chain. */
  readonly chains: readonly string[];
}

const key = (description: string) => required({ kind: 'opaque', type: 'key', description });
const action = actionsIn<Transit>();

async function chainsOf(open: Open, ref: KeyRef): Promise<Chains> {
  const { policy } = await open.locate(ref);
  return { kind: 'vault-chains', chains: versionsOf(policy).map((version) => pemOf(chainOf(version))) };
}

const exportChains = action({
  spec: {
    name: 'export-chains',
    summary: 'Read the certificate chains of all versions of a key',
    effect: 'read',
    input: object({ key: key('The oldest version of the key') }),
    outputs: { data: { type: 'artifact', lifetime: 'run', description: 'The chain of each version' } },
  },
  async preview(open, { key: ref }) {
    if (ref === undefined) return [];
    const data = await chainsOf(open, ref);
    const { length } = data.chains.filter(Boolean);
    const words = length === 1 ? 'has 1 certificate chain' : `has ${length} certificate chains`;
    return [{ ...note(length === 0 ? '' : words), outputs: { data } }];
  },
  perform: async (open, { args }) => done({ data: await chainsOf(open, args.key) }),
});

type Given = Certificates | Chains;

const KEPT = 'migrate keeps such certificates in its folder';
const WITHOUT = 'to move the key alone, leave out set-certificates (-i without_certificates=true)';

/** Returns the chain for each version. `first` is the oldest version, or null if the key has not arrived yet. */
async function arriving(open: Open, given: Given, first: TransitKey | null): Promise<{ chains: Chain[]; rest: Chain }> {
  if (given.kind === 'vault-chains') {
    const whole = given.chains.map(parseChain);
    const rest = whole.flatMap((chain) => chain.slice(1)).filter((issuer) => !isAcceptedIssuer(issuer, open.store));
    return { chains: whole.map((chain) => chain.filter((certificate) => !rest.includes(certificate))), rest };
  }
  const spki = first === null || given.certificates.length === 0 ? null : await open.store.publicKey(first);
  const { chain, rest } = chainFor(given, spki, open.store);
  return { chains: [chain], rest };
}

const refusalOf = ({ name }: Open, { chains, rest }: { chains: Chain[]; rest: Chain }): string | null =>
  rest.length > 0 && chains.flat().length === 0
    ? `${name} stores only a certificate that has the public key of the key and is no CA certificate; ${WITHOUT}`
    : null;

/** Pairs each version with the chain that it has, and with the one that it should get. */
const pairsOf = (first: TransitKey, chains: readonly Chain[]) =>
  versionsOf(first.policy)
    .map((each, index) => ({ version: each.version, stored: chainOf(each), wanted: chains[index] ?? [] }))
    .filter(({ wanted }) => wanted.length > 0);

const setCertificates = action({
  spec: {
    name: 'set-certificates',
    summary: 'Store the certificate chain of a key that has none. Vault cannot remove a chain again',
    predict: ({ key: ref, certificates }, { isMissing }) =>
      isMissing || (ref === undefined && certificates !== undefined) ? [creates('certificate chain', ref)] : [],
    effect: 'change',
    input: object({
      key: key('The key from unwrap-key or import-versions'),
      certificates: required({
        kind: 'opaque',
        type: 'artifact',
        accepts: (value: unknown): value is Given => ['certificates', 'vault-chains'].includes(Object(value).kind),
        description: 'The result of export-certificates, or of export-chains for all versions',
      }),
    }),
    outputs: {},
  },
  async preview(open, { key: ref, certificates }): Promise<readonly Finding[]> {
    if (certificates === undefined) return [];
    const first = ref === undefined ? null : await open.stored(ref);
    const planned = await arriving(open, certificates, first);
    const refusal = refusalOf(open, planned);
    if (refusal !== null) return [{ ...block(refusal), cause: 'lost-certificates' }];
    const pairs = first === null ? [] : pairsOf(first, planned.chains);
    const findings: Finding[] = [];
    const rule = open.store.isOpenBao
      ? 'OpenBao stores one chain for a key, and only issuers that are marked as a CA'
      : 'Vault stores one chain for a key';
    if (planned.rest.length > 0)
      findings.push(note(`${rule}, so these certificates stay: ${planned.rest.map(nameIn).join(', ')}; ${KEPT}`));
    if (pairs.some(({ stored, wanted }) => stored.length > 0 && pemOf(stored) !== pemOf(wanted)))
      findings.push(
        note(`its copy on ${open.name} has another certificate chain, which keyferry does not replace; ${KEPT}`),
      );
    if (pairs.some(({ stored }) => stored.length === 0))
      findings.push({ level: 'missing', reason: 'its certificate chain is missing' });
    return findings;
  },
  async perform(open, { args }) {
    const first = await open.locate(args.key);
    const planned = await arriving(open, args.certificates, first);
    const refusal = refusalOf(open, planned);
    if (refusal !== null) throw open.fail('capability-missing', `${refusal}.`);
    const missing = pairsOf(first, planned.chains).filter(({ stored }) => stored.length === 0);
    if (missing.length === 0) return done({});
    const { name } = first.policy;
    for (const { version, wanted } of missing)
      await open.store.change(`keys/${name}/set-certificate`, { version, certificate_chain: pemOf(wanted) });
    const isStored = await open.settled(async () => {
      const now = pairsOf(await open.locate(args.key), planned.chains);
      const set = now.filter((pair) => missing.some(({ version }) => version === pair.version));
      return set.every(({ stored, wanted }) => pemOf(stored) === pemOf(wanted)) || null;
    });
    const message = `${open.name} does not show the certificate chain that keyferry has given to ${name}.`;
    return done({}, isStored ? [] : [{ code: 'verification-failed', message }]);
  },
  /** A second call sets only the chains that are still missing. */
  async reconcile(open, { args }) {
    const first = await open.stored(args.key);
    if (first === null || args.certificates === undefined) return ABSENT;
    const { chains } = await arriving(open, args.certificates, first);
    return pairsOf(first, chains).some(({ stored }) => stored.length === 0) ? ABSENT : applied(done({}));
  },
});

export const CHAIN_ACTIONS: readonly StoreAction<Transit>[] = [exportChains, setCertificates];
