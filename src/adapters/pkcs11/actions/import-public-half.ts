/**
 * import-public-half creates the public key of a private key from another device. Applications find a private key
 * through its public key, and a moved EC private key does not show its point. If the device has the public key
 * already, it stays as it is.
 */

import type { Violation } from '../../../device/adapter.ts';
import { saltOf } from '../../../device/kit/acting-device.ts';
import { block, done, type Source } from '../../../device/kit/action.ts';
import { artifact, key } from '../../../device/kit/arguments.ts';
import { creates } from '../../../device/kit/predictions.ts';
import { fingerprintOf } from '../../../primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { inWords, labelHex, labelText } from '../../../primitives/keys/key-record.ts';
import { isPublicKey, type PublicKey, spkiFromPem, spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { pkcs11Creation, type Target } from '../objects/creation.ts';
import { withFingerprint } from '../objects/locate.ts';
import { nameOf } from '../objects/object-index.ts';
import { spkiOf } from '../objects/public-half.ts';
import { publicTemplate } from '../objects/public-template.ts';
import { createObject, differences, templateOf } from '../objects/template.ts';
import type { Token } from '../token.ts';
import { publicUsageFor } from './key-pair.ts';

/**
 * The public key gets the name that it has on the source. If the source has no public object, it gets that of the
 * private key. A new name is for both halves, unless it has a label for the public key.
 */
function targetOf({ like, 'public-key': publicKey }: { readonly like: KeyRef; readonly 'public-key'?: PublicKey }) {
  const { type, id, label } = like.locator;
  const own = { id, label, ...publicKey?.name };
  const name = {
    id: like.newName?.id === undefined ? own.id : id,
    label: like.newName?.label === undefined ? own.label : label,
  };
  const publicLabel = like.newName?.publicLabel;
  if (publicLabel !== undefined) name.label = labelHex(publicLabel);
  return { classes: ['public'], type, ...name } as const satisfies Target;
}

function labelOfHalf({ like, ...others }: Partial<Parameters<typeof targetOf>[0]>): string | undefined {
  if (like === undefined) return undefined;
  const { label } = targetOf({ ...others, like });
  return labelText(label) ?? label;
}

/** If the source has no public object, the uses of the public key follow from those of the private key. */
const templateFor = (token: Token, like: KeyRef, publicKey: PublicKey) =>
  publicTemplate(token, {
    ...targetOf({ like, 'public-key': publicKey }),
    algorithm: like.record?.algorithm,
    spki: spkiFromPem(publicKey.pem),
    traits: publicKey.traits ?? {},
    usage: publicUsageFor({ sign: true, unwrap: like.record?.attributes.decrypt, ...like.record?.attributes }),
  });

async function isOnToken(token: Token, like: KeyRef, publicKey: PublicKey | undefined): Promise<boolean> {
  const name = { ...targetOf({ like, 'public-key': publicKey }), class: 'public' } as const;
  const source = sourceOf(like, publicKey, saltOf(like, token) ?? undefined);
  await token.ensureIndexed();
  const handles = token.index.handles(nameOf(name));
  return source !== null && (await withFingerprint(token, name, handles, source.fingerprint, source.salt)).length > 0;
}

/** The fingerprint that the public key must have. The plan has it before the public key itself is read. */
function sourceOf(like: KeyRef, publicKey: PublicKey | undefined, salt: Uint8Array | undefined): Source {
  if (salt === undefined) return null;
  const { fingerprint } = like.locator;
  if (fingerprint?.method === 'public-key') return { fingerprint, salt };
  return publicKey === undefined
    ? null
    : { fingerprint: fingerprintOf('public-key', salt, spkiFromPem(publicKey.pem)), salt };
}

export const importPublicHalf = pkcs11Creation({
  spec: {
    name: 'import-public-half',
    followsNewName: true,
    summary: 'Create the public key of a private key from another device, if it is missing',
    predict: (args, { isMissing }) =>
      isMissing || args.like === undefined ? [creates('public key', labelOfHalf(args))] : [],
    input: object({
      'public-key': artifact(isPublicKey, 'The public key'),
      like: key('The private key. The public key gets its id, its label and the matching uses, unless it has its own'),
    }),
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The public key on this device' } },
    undo: [{ action: 'delete-key', argument: 'key', output: 'key' }],
  },
  async preview(token, { like, 'public-key': publicKey }) {
    if (like === undefined) return [];
    if (like.locator.class !== 'private') return [block(`the ${inWords(like.locator)} has no public key`)];
    const isThere = await token.guard('reading', 'look for the public key', () => isOnToken(token, like, publicKey));
    return isThere ? [] : [{ level: 'missing', reason: 'its public key is missing' }];
  },
  differences: (token, { like, 'public-key': publicKey }) =>
    token.guard('reading', 'test attributes', async () =>
      like === undefined || publicKey === undefined || (await isOnToken(token, like, publicKey))
        ? []
        : (await templateFor(token, like, publicKey)).differences,
    ),
  target: (_token, args) => targetOf(args),
  source: (_token, { args, salt }) => sourceOf(args.like, args['public-key'], salt),
  async create(token, { args }, { type, id, label }) {
    const name = { class: 'public', type, id, label } as const;
    const { template } = await token.guard('reading', 'test attributes', () =>
      templateFor(token, args.like, args['public-key']),
    );
    const handle = await token.guard('changing', `create the ${inWords(name)}`, () => createObject(token, template));
    return [handle];
  },
  async compare(token, { args }, { name, handles: [handle] }, source) {
    const publicKey = args['public-key'];
    // After a crash, the uses on the source are not known any more.
    const template =
      publicKey === undefined
        ? templateOf(token, { ...name, algorithm: args.like.record?.algorithm, attributes: {} })
        : (await templateFor(token, args.like, publicKey)).template;
    const deviations = await differences(
      token,
      handle,
      publicKey === undefined ? { ...template, optional: [] } : template,
    );
    const spki = await spkiOf(token, await token.recentFacts(handle, 'public'));
    const actual = source === null ? null : fingerprintOf('public-key', source.salt, spki);
    const other: Violation = {
      code: 'verification-failed',
      message: `${token.name} did not store the given public key, but another one (SHA-256 ${spkiSha256(spki)}).`,
    };
    return done({ key: token.ref(name, actual) }, [
      ...(actual === null || actual.value === source?.fingerprint.value ? [] : [other]),
      ...deviations,
    ]);
  },
});
