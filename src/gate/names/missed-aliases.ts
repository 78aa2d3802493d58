/** The aliases of an old key in a key service are its names, so each of them must find the successor. */

import { conventionsOf } from '../../device/conventions.ts';
import { labelText, nameInAlias } from '../../primitives/keys/key-record.ts';
import { plainLabel } from '../../primitives/keys/plain-label.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { GateContext } from '../context.ts';
import { type CopyDescription, valueIn } from '../copy/description.ts';
import type { OldKey } from '../old-key.ts';

/**
 * Says which aliases do not find the new key, or returns undefined. On a device without aliases, the label stands for
 * one of them. A label that a list has chosen stands for the first.
 */
export async function missedAliases(
  { ledger }: GateContext,
  { record, bound }: OldKey,
  copy: CopyDescription,
): Promise<string | undefined> {
  const { aliases = [], hasUnreadAliases, locator } = record;
  if (hasUnreadAliases) return `keyferry may not list its aliases on ${bound.settings.name} (kms:ListAliases)`;
  if (aliases.length === 0) return undefined;
  const [name, state] = [valueIn(await copy.name()), valueIn(await copy.uses())];
  if (name === undefined || state === undefined) return undefined;
  if (conventionsOf(copy.holder.settings).hasAliases) {
    if (state.hasUnreadAliases) return `keyferry may not list the aliases ${copy.place} (kms:ListAliases)`;
    const missed = aliases.filter((alias) => state.aliases?.includes(alias) !== true);
    if (missed.length === 0) return undefined;
    return `its successor ${copy.place} lacks ${missed.join(', ')}, which keyferry migrate adds unless it is taken there`;
  }
  const label = labelText(name.label) ?? '';
  const isChosen = ledger.choicesOf(locator.serial).some((each) => each.newNameOf(namedKey(record))?.label === label);
  const fits = (alias: string): boolean => nameInAlias(alias) === label || alias.endsWith(`/${plainLabel(label)}`);
  const own = aliases.find(fits) ?? (isChosen ? aliases[0] : undefined);
  const missed = aliases.filter((alias) => alias !== own && !fits(alias));
  return missed.length === 0
    ? undefined
    : `its successor ${copy.place} has only the name "${label}", and lacks ${missed.join(', ')}`;
}
