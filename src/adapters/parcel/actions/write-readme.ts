/** write-readme explains the folder to people who find it without keyferry. */

import { ABSENT, done } from '../../../device/kit/action.ts';
import { changes, REWRITTEN } from '../../../device/kit/predictions.ts';
import { object, withDefault } from '../../../primitives/schema/shape.ts';
import { textAsWritten } from '../carried-files.ts';
import { KEY_FILE, withPauses } from '../contents.ts';
import { mechanismOf, type PackingMechanism } from '../p11wrap-form.ts';
import type { Parcel } from '../parcel.ts';
import { README_FILE, readmeText } from '../readme.ts';
import { parcelAction } from './parcel-action.ts';

async function mechanismsIn(parcel: Parcel): Promise<readonly PackingMechanism[]> {
  const contents = parcel.contents(KEY_FILE);
  const algorithms = new Set<string>();
  for await (const name of withPauses(contents.names))
    algorithms.add(/^Wrapping-Algorithm: (.*)$/m.exec(textAsWritten(contents.read(name).bytes))?.[1] ?? '');
  return [...new Set([...algorithms].flatMap((algorithm) => mechanismOf(algorithm) ?? []))].sort();
}

export const writeReadme = parcelAction({
  spec: {
    name: 'write-readme',
    summary: 'Write README.txt, which says how to open the keys without keyferry',
    predict: () => [changes('description', README_FILE, REWRITTEN)],
    effect: 'change',
    establishes: 'backup',
    input: object({
      custodians: withDefault(
        { kind: 'boolean', description: 'true: people have the private key, so the text has the commands for them' },
        false,
      ),
    }),
    outputs: {},
  },
  async perform(parcel, { args: { custodians } }) {
    await parcel.write(README_FILE, readmeText(await mechanismsIn(parcel), custodians));
    return done({});
  },
  /** Writing the same file again does no harm. */
  reconcile: async () => ABSENT,
});
