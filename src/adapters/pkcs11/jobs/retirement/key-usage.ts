/**
 * Retires a key in two steps, each of which can be undone. stop-encrypting switches off the uses that protect new data.
 * stop-decrypting switches off the uses that read old data, and refuses keys that still encrypt. restore-usage switches
 * the same uses on again. What was on before comes from the plan, so a crash between the call and its journal entry
 * loses nothing.
 */

import type { ActionResult, Finding } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, done, note } from '../../../../device/kit/action.ts';
import { key, permanent } from '../../../../device/kit/arguments.ts';
import {
  DECRYPTING,
  ENCRYPTING,
  type KeyRef,
  USAGE_ATTRIBUTES,
  type Usage,
  usesIn,
} from '../../../../keys/key-record.ts';
import { type ArgsOf, object, required } from '../../../../schema/shape.ts';
import { boolAttribute, CKA_OF } from '../../module/attribute-codec.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { factsToChange, findByName, findInIndex, inWords, locate, lookRepeatedly } from '../../objects/locate.ts';
import { pkcs11Action, type Token } from '../../token.ts';

/** `encrypt, wrap and sign` */
const inList = (uses: readonly Usage[]): string => uses.join(', ').replace(/, (?=\w+$)/, ' and ');

const stopped = object({
  object: required({ kind: 'string' }),
  key: key('The key'),
  uses: required({ kind: 'list', of: { kind: 'enum', values: USAGE_ATTRIBUTES } }),
});

/** Reads the key again afterwards, and returns the uses that do not have the new value. */
async function setUses(
  token: Token,
  ref: KeyRef,
  handle: Handle,
  uses: readonly Usage[],
  value: boolean,
): Promise<readonly Usage[]> {
  const what = inWords(ref.locator);
  if (uses.length === 0) return [];
  await token.guard('changing', `switch ${inList(uses)} of the ${what} ${value ? 'on' : 'off'}`, () =>
    token.pool.use((session) =>
      token.module.C_SetAttributeValue(
        session,
        handle,
        uses.map((name) => boolAttribute(CKA_OF[name], value)),
      ),
    ),
  );
  token.cache.forget(handle);
  return await token.guard('checking', `read the ${what} back`, async () => {
    const { attributes } = await token.facts(handle, ref.locator.class);
    return uses.filter((name) => attributes[name] !== value);
  });
}

/** The key without its record, because the journal stores it. */
const withoutRecord = ({ kind, device, locator }: KeyRef): KeyRef => ({ kind, device, locator });

/**
 * Looks at the key by its name. Returns undefined if no key or more than one has this name. A rollback asks about every
 * key with `wasAnswered`, and a search for each of them would take as long as the device has keys.
 */
async function usesNow(
  token: Token,
  { locator }: KeyRef,
  uses: readonly Usage[],
  wasAnswered = false,
): Promise<readonly Usage[] | undefined> {
  const indexed = wasAnswered ? await findInIndex(token, locator) : [];
  const [handle, ...others] = indexed.length === 1 ? indexed : await findByName(token, locator);
  if (handle === undefined || others.length > 0) return undefined;
  return usesIn((await token.facts(handle, locator.class)).attributes, uses);
}

interface Stop {
  readonly name: string;
  readonly summary: string;
  readonly establishes: 'encryption-off' | 'decryption-off';
  readonly uses: readonly Usage[];
  /** Uses that must be off before. */
  readonly before: readonly Usage[];
}

function stopUsing({ name, summary, establishes, uses, before }: Stop) {
  const plannedUses = ({ record }: KeyRef): Usage[] => usesIn(record?.attributes ?? {}, uses);

  const result = (token: Token, ref: KeyRef, still: readonly Usage[]): ActionResult => {
    const what = inWords(ref.locator);
    const planned = plannedUses(ref);
    const usage = { object: `${inList(planned)} of the ${what}`, key: withoutRecord(ref), uses: planned };
    const message = `${token.name}: ${inList(still)} of the ${what} is still on after it was switched off.`;
    return done({ usage }, still.length === 0 ? [] : [{ code: 'attribute-mismatch', message }]);
  };

  return pkcs11Action({
    spec: {
      name,
      summary,
      effect: 'change',
      input: object({ key: key('The key to retire. The playbook must select it with keys') }),
      outputs: {
        usage: permanent(
          'map',
          'The uses that were switched off. Pass this output to restore-usage to switch them on again',
        ),
      },
      undo: [{ action: 'restore-usage', argument: 'usage', output: 'usage' }],
      establishes,
      role: { kind: 'retire', key: 'key' },
    },
    preview(token, { key: ref }): readonly Finding[] {
      if (ref?.record === undefined) return [];
      const { attributes } = ref.record;
      const early = usesIn(attributes, before);
      if (early.length > 0) return [block(`can still ${inList(early)}; run stop-encrypting first`)];
      const planned = plannedUses(ref);
      if (planned.length === 0) return [{ level: 'duplicate', reason: `${inList(uses)} are already off` }];
      const byHand = `switch off ${inList(planned)} with ${token.profile.attributeCommand ?? "the vendor's tool"}, then run this step again`;
      if (!token.profile.canSetAttributes)
        return [block(`${token.name} cannot change the usage of an existing key through PKCS#11; ${byHand}`)];
      if (attributes.modifiable === false)
        return [
          block(
            'its usage can never be changed (CKA_MODIFIABLE is false); stop all applications that use the key, and destroy it by hand when nobody needs its data any more',
          ),
        ];
      const derives = attributes.derive === true && !uses.includes('derive');
      return [
        note(`${inList(planned)} will be switched off`),
        ...(derives ? [note('can still derive keys until stop-decrypting')] : []),
      ];
    },
    async perform(token, { args: { key: ref } }) {
      const what = inWords(ref.locator);
      if (ref.record === undefined) {
        throw token.fail(
          'argument-invalid',
          `the ${what} was not selected with "keys" in the playbook, so its earlier usage is not known.`,
        );
      }
      const { handle, attributes } = await token.guard('reading', `read the ${what}`, () => factsToChange(token, ref));
      const planned = plannedUses(ref);
      const added = usesIn(attributes, [...before, ...uses]).filter((use) => !planned.includes(use));
      if (added.length > 0)
        throw token.fail('key-stale', `${inList(added)} of the ${what} was switched on since the plan was made.`);
      return result(token, ref, await setUses(token, ref, handle, planned, false));
    },
    async reconcile(token, { args: { key: ref }, wasAnswered }) {
      const planned = plannedUses(ref);
      return await token.guard('reading', `look at the ${inWords(ref.locator)}`, async () => {
        let still: readonly Usage[] | undefined;
        await lookRepeatedly(token, async () => {
          still = await usesNow(token, ref, planned, wasAnswered);
          return still?.length === 0 ? true : undefined;
        });
        if (still === undefined) return ambiguous(`none or several objects have the name ${inWords(ref.locator)}`);
        return planned.length > 0 && still.length === planned.length ? ABSENT : applied(result(token, ref, still));
      });
    },
  });
}

export const stopEncrypting = stopUsing({
  name: 'stop-encrypting',
  summary: 'Switch off encrypting, wrapping and signing with a key. A rollback switches them on again',
  establishes: 'encryption-off',
  uses: ENCRYPTING,
  before: [],
});

export const stopDecrypting = stopUsing({
  name: 'stop-decrypting',
  summary: 'Switch off decrypting, unwrapping, verifying and deriving with a key. A rollback switches them on again',
  establishes: 'decryption-off',
  uses: DECRYPTING,
  before: ENCRYPTING,
});

const restoreInput = object({
  usage: required({ ...stopped, description: 'The output usage of stop-encrypting or stop-decrypting' }),
});
type RestoreArguments = ArgsOf<typeof restoreInput>;

export const restoreUsage = pkcs11Action({
  spec: {
    name: 'restore-usage',
    summary: 'Undo stop-encrypting or stop-decrypting',
    effect: 'change',
    input: restoreInput,
    outputs: {},
  },
  async perform(token, { args }: { args: RestoreArguments }) {
    const { key: ref, uses } = args.usage;
    const handle = await token.guard('reading', `find the ${inWords(ref.locator)}`, () => locate(token, ref, 'change'));
    const off = await setUses(token, ref, handle, uses, true);
    if (off.length === 0) return done({});
    throw token.fail('attribute-mismatch', `${inList(off)} of the ${inWords(ref.locator)} is still off.`);
  },
  async reconcile(token, { args }) {
    const { key: ref, uses } = args.usage;
    return await token.guard('reading', `look at the ${inWords(ref.locator)}`, async () => {
      const on = await usesNow(token, ref, uses);
      if (on === undefined) return ambiguous(`none or several objects have the name ${inWords(ref.locator)}`);
      return on.length === uses.length ? applied(done({})) : ABSENT;
    });
  },
});
