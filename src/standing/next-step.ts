/** Chooses the next command of a migration. Old keys are retired only after their copies were compared. */
import { isOff } from '../ledger/entry.ts';
import type { Concern, KnownRuns, Turn } from './overview.ts';
import type { PlacedKey, Places } from './places.ts';
import { verificationsOf } from './run-record.ts';
import { endsInRetirement, groupsOf, inputOf, NOTHING_ELSE, playbookFor } from './suggested-commands.ts';

export function nextStep(runs: KnownRuns, places: Places, concerns: readonly Concern[]): string | null {
  const commandAt = (turn: Turn): string | undefined =>
    concerns.find((concern) => concern.turn === turn && concern.command !== null)?.command ?? undefined;
  return (
    commandAt('now') ??
    verification(runs, places) ??
    commandAt('compared') ??
    commandAt('last') ??
    retirement(runs, places)
  );
}

/** Returns the command for copies that nobody has compared since their run, with `verify` or `check`. */
function verification({ records, ledger }: KnownRuns, { keys }: Places): string | undefined {
  const compared = new Set(records.filter((record) => verificationsOf(record).length > 0).map(({ run }) => run));
  const runs = new Set<string>();
  for (const { place, entry } of keys) {
    const arrival = place === 'moved' ? entry.arrival : undefined;
    const isChecked = (ledger.checks.get(entry.locator.serial)?.at ?? 0) >= (arrival?.at ?? 0);
    if (arrival?.by.run && !isChecked && !compared.has(arrival.by.run)) runs.add(arrival.by.run);
  }
  const [run, ...others] = runs;
  return run === undefined ? undefined : `verify ${others.length === 0 ? run : '--all'}`;
}

function retirement({ ledger }: KnownRuns, places: Places): string | null {
  const old = places.keys.filter(
    ({ place, arrival }) =>
      arrival !== null && ['moved', 'replaced', 'retired', 'openTrust', 'otherFormat'].includes(place),
  );
  const groups = groupsOf(old, ledger).filter(({ route }) => endsInRetirement(route));
  const having = (isOpen: (key: PlacedKey) => boolean) => groups.find(({ keys }) => keys.some(isOpen));
  const encrypting = having(({ entry }) => !isOff(entry.encryption) && !isOff(entry.decryption));
  if (encrypting !== undefined)
    return `run ${playbookFor('retire-keys-1-stop-encrypting', encrypting.route, trustInput(encrypting.keys))}`;
  const decrypting = having(({ entry }) => !isOff(entry.decryption));
  if (decrypting !== undefined)
    return `run ${playbookFor('retire-keys-2-stop-decrypting', decrypting.route, trustInput(decrypting.keys))}`;
  const [unused] = groups;
  if (unused === undefined) return null;
  const statement = old.map(({ entry }) => ledger.statementOf(entry)).find(Boolean);
  // The plan says when the waiting time ends and who has to sign. Until then, a run would destroy nothing.
  return `plan ${playbookFor('retire-keys-3-destroy', unused.route, statement ? inputOf('elsewhere', statement) : NOTHING_ELSE)}${trustInput(unused.keys)}`;
}

/** The input speaks for all keys of the command, so an earlier statement is repeated only if they all share it. */
function trustInput(keys: readonly PlacedKey[]): string {
  const [statement, ...others] = new Set(keys.flatMap(({ entry }) => entry.trust?.statement ?? []));
  const isOpen = others.length > 0 || keys.some(({ place }) => place === 'openTrust');
  return inputOf('trust', isOpen ? 'nobody needs their signatures, says NAME' : statement);
}
