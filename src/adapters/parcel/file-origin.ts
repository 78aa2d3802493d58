/**
 * Anybody who can write to the folder can wrap a key of their own under `to.pem`, and list its file. So a file counts
 * only if an accepted signature covers it, or if the state directory shows that this side has written it.
 */
import { lossesIn, SIGNATURE_LOSS } from '../../primitives/keys/allowed-losses.ts';
import { optional } from '../../primitives/schema/shape.ts';
import type { Contents, Ending } from './contents.ts';
import type { Packed } from './key-index.ts';
import { OwnFiles } from './own-files.ts';
import type { Parcel } from './parcel.ts';

export const allowUnsigned = optional({
  kind: 'string',
  description: `With the word ${SIGNATURE_LOSS}, the step also reads a file whose origin nothing proves`,
});

interface Origins {
  readonly lists: Contents;
  readonly own: ReadonlyMap<string, string>;
}

/** A folder can have many thousand files, so the lists are read once for each ending. */
const ORIGINS = new WeakMap<Parcel, Map<Ending, Origins>>();

function isProven(parcel: Parcel, { file, sha256 }: Packed, ending: Ending): boolean {
  const provenBy = ({ lists, own }: Origins): boolean =>
    own.get(file) === sha256 || lists.standingOf(file, sha256) === 'signed';
  const byEnding = ORIGINS.get(parcel) ?? new Map<Ending, Origins>();
  ORIGINS.set(parcel, byEnding);
  const earlier = byEnding.get(ending);
  if (earlier?.lists.has(file)) return provenBy(earlier);
  const origins = { lists: parcel.contents(ending), own: new OwnFiles(parcel.home, parcel.serial).all(ending) };
  byEnding.set(ending, origins);
  return provenBy(origins);
}

/** Throws `data-invalid` if nothing proves who has written this intact file, and nobody accepts that. */
export function requireOrigin(parcel: Parcel, packed: Packed, ending: Ending, allowLost: string | undefined): void {
  // With `signed-by`, a file without such a signature is not intact.
  if (parcel.hasSigners || lossesIn(allowLost).includes(SIGNATURE_LOSS) || isProven(parcel, packed, ending)) return;
  const fault = `no accepted signature covers ${packed.file}, so anybody who had the folder could have added it`;
  const signers = `if the folder is signed, add signed-by to ${parcel.name} in the devices file`;
  const consent = `if nobody else could write to it, pass -i allow_lost=${SIGNATURE_LOSS}`;
  throw parcel.fail('data-invalid', `${fault}; ${signers}; ${consent}.`);
}
