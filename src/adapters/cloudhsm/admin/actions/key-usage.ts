/**
 * Disables and enables the uses of a key with cloudhsm-cli, because Client SDK 5 cannot do that through PKCS#11.
 * The tool changes one attribute with each command (user guide, `cloudhsm_cli-key-set-attribute`).
 */

import { usageActions } from '../../../../device/kit/usage-actions.ts';
import { afterChange } from '../../../../primitives/errors/keyferry-error.ts';
import { inWords, type KeyAttributes, USAGE_ATTRIBUTES } from '../../../../primitives/keys/key-record.ts';
import type { ToolKey } from '../admin-tool.ts';
import type { Administration } from '../administration.ts';

/** A use counts as off only if the tool says so. */
const usesOf = ({ attributes }: ToolKey): KeyAttributes =>
  Object.fromEntries(
    USAGE_ATTRIBUTES.flatMap((name) => (attributes[name] === undefined ? [] : [[name, attributes[name] !== false]])),
  );

const disagreement = (admin: Administration, what: string, { disagreements }: ToolKey): string | null =>
  disagreements.length === 0
    ? null
    : `the HSMs of ${admin.device} do not agree on the ${what}: ${disagreements.join(', ')}`;

export const USAGE_ACTIONS = usageActions<Administration>({
  isOneByOne: true,
  refusal: async () => null,
  async open(admin, ref) {
    const what = inWords(ref.locator);
    const read = async (outcome: 'not-applied' | 'unknown'): Promise<ToolKey> => {
      const toolKey = await admin.key(ref);
      const problem = disagreement(admin, what, toolKey);
      if (problem !== null) throw admin.fail('out-of-sync', `${problem}.`, { outcome });
      return toolKey;
    };
    const before = await read('not-applied');
    const attributes = usesOf(before);
    return {
      attributes,
      async set(uses, value) {
        let hasChanged = false;
        const isDifferent = async (): Promise<boolean> =>
          JSON.stringify(usesOf(await read('unknown'))) !== JSON.stringify(attributes);
        try {
          for (const name of uses.filter((use) => attributes[use] !== value)) {
            const args = ['key', 'set-attribute', '--filter', `key-reference=${before.reference}`];
            args.push('--name', name, '--value', String(value));
            const change = `switch ${name} of the ${what} ${value ? 'on' : 'off'}`;
            await admin.change(change, { args, as: 'crypto-user' }, isDifferent);
            hasChanged = true;
          }
          return usesOf(await read('unknown'));
        } catch (error) {
          throw hasChanged ? afterChange(error) : error;
        }
      },
    };
  },
  async look(admin, ref) {
    const what = inWords(ref.locator);
    const [only, ...others] = await admin.keysLike(ref);
    if (only === undefined || others.length > 0) return `none or several objects have the name ${what}`;
    return disagreement(admin, what, only) ?? usesOf(only);
  },
});
