/** Generates successors in Vault, signs their CSRs, and stores the certificates that come back. */
import {
  ABSENT,
  actionsIn,
  applied,
  block,
  type Certificates,
  done,
  type Finding,
  type KeyGenerator,
  note,
  type OpenStore,
  returnedCertificate,
  STORE_CERTIFICATE,
  type StoreAction,
} from '../../adapter.ts';
import { type Chain, chainFor, chainOf, nameIn, pemOf } from './chains.ts';
import { type TransitKey, TYPES_IN_WORDS, typeOf } from './keys.ts';
import { nameOf, whyUnnamable } from './names.ts';
import type { Transit } from './transit.ts';

export const generator: KeyGenerator<Transit> = {
  refusal(_transit, key) {
    const remedy = ['aes', 'des3'].includes(key.type)
      ? '; use -i type=aes-256'
      : key.type === 'rsa'
        ? '; use -i rsa_bits=4096'
        : '';
    return whyUnnamable(key.label) ?? (typeOf(key) === undefined ? `Vault has only ${TYPES_IN_WORDS}${remedy}` : null);
  },
  // Vault answers with success if the name is taken, and keeps the key that it has. So the caller reads the key back.
  generate: (transit, key) => transit.generate(nameOf(key.label), key),
  sign: (transit, key, data, hash) => transit.sign(key, data, hash),
  isCertified: async (_transit, key) => chainOf(key).length > 0,
};

type Open = OpenStore<Transit>;

interface NewChain {
  readonly key: TransitKey;
  readonly chain: Chain;
  readonly missingIssuer: string | undefined;
}

/** Returns the key with the chain that it should get, or what keeps Vault from storing the file. */
async function chainIn(open: Open, path: string, like?: string): Promise<NewChain | Finding> {
  const found = await returnedCertificate(open, path, like);
  if (typeof found === 'string') return block(found);
  const [own, ...issuers] = [found.certificate, ...found.issuers].map(({ raw }) => ({ der: raw, label: '' }));
  const certificates: Certificates = { kind: 'certificates', certificates: own ? [own] : [], issuers };
  const { chain, rest } = chainFor(certificates, null, open.store);
  const reason = `${open.name} stores no certificate of an authority; give the file to your applications instead`;
  return chain.length === 0
    ? { ...block(reason), cause: 'lost-certificates' }
    : { key: found.key, chain, missingIssuer: found.missingIssuer ?? rest.map(nameIn)[0] };
}

const isSameLeaf = ([one]: Chain, [other]: Chain): boolean => one?.fingerprint256 === other?.fingerprint256;

export const storeCertificate: StoreAction<Transit> = actionsIn<Transit>()({
  spec: {
    ...STORE_CERTIFICATE,
    summary: 'Store the certificate chain of the key that it belongs to. Vault cannot remove a chain again',
    effect: 'change',
  },
  async preview(open, { path, like }): Promise<readonly Finding[]> {
    if (path === undefined) return [];
    const found = await chainIn(open, path, like);
    if ('level' in found) return [found];
    const [{ label }, stored] = [found.key, chainOf(found.key)];
    const gap =
      found.missingIssuer === undefined ? '' : `; its chain lacks the certificate of "${found.missingIssuer}"`;
    if (stored.length === 0) return [note(`belongs to the key "${label}"${gap}`)];
    const which = isSameLeaf(stored, found.chain)
      ? 'this certificate'
      : 'another certificate, which keyferry does not replace';
    return [{ level: 'duplicate', reason: `the key "${label}" already has ${which}` }];
  },
  async perform(open, { args: { path, like } }) {
    const found = await chainIn(open, path, like);
    if ('level' in found) throw open.fail('argument-invalid', `${path}: ${found.reason}.`);
    const { key, chain } = found;
    if (chainOf(key).length > 0) return done({});
    const { name } = key.policy;
    await open.store.change(`keys/${name}/set-certificate`, { version: key.version, certificate_chain: pemOf(chain) });
    const isStored = isSameLeaf(chainOf(await open.locate(open.ref(key))), chain);
    const message = `${open.name} does not show the certificate that keyferry has given to ${name}.`;
    return done({ imported: { id: key.id } }, isStored ? [] : [{ code: 'verification-failed', message }]);
  },
  async reconcile(open, { args: { path } }) {
    const found = await chainIn(open, path);
    return 'level' in found || chainOf(found.key).length === 0
      ? ABSENT
      : applied(done({ imported: { id: found.key.id } }));
  },
});
