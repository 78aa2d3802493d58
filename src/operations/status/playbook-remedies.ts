/** Gives a task the single playbook that settles it, as remedies.ts gives it an edit and a command of a migration. */

import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import { openDataOf, stepForData } from '../../gate/needs/unlisted-data.ts';
import { count, keys } from '../../primitives/encoding/quantities.ts';
import type { FilePlace, ListedFile } from '../../records/ledger/listed-files.ts';
import { form, type Turn } from './concern.ts';
import type { KnownRuns } from './known-runs.ts';
import {
  checkOf,
  devicesOf,
  type Group,
  inputOf,
  isBetweenHsms,
  NOTHING_ELSE,
  PARCEL,
  playbookFor,
  surveyOf,
} from './suggested-commands.ts';
import type { TaskKind } from './tasks.ts';

export interface PlaybookRemedy {
  /** Follows the sentence that says what the task is about. */
  readonly way: string;
  /** The arguments of `keyferry`, and when they become the next command. */
  readonly command?: string | null;
  readonly turn?: Turn;
}

interface Row {
  readonly task: TaskKind;
  /** Only for a task with several rows. A key gets the first row that fits. */
  fits?(key: AssessedKey): boolean;
  /** True if the tasks of a migration do not cover the key, so that a migration needs this remedy too. */
  isBeyondMigrate?(key: AssessedKey): boolean;
  remedy(group: Group, known: KnownRuns): PlaybookRemedy;
}

/** The overview has this order. For a task without a row, it shows the reason of the last check. */
export const PLAYBOOK_REMEDIES: readonly Row[] = [
  { task: 'decision', remedy: checkAgain },
  {
    task: 'move',
    fits: ({ place, outcome }) => place === 'toDo' && outcome !== undefined,
    remedy: survey('No run has finished', 'now'),
  },
  { task: 'move', fits: ({ place }) => place === 'cannotLeave', remedy: replace },
  { task: 'move', fits: ({ place }) => place === 'leftOut', remedy: survey('A run has left out or blocked', 'last') },
  { task: 'certificates', remedy: storeCertificates },
  { task: 'data', fits: (key) => stepForData(key) === 'switch-on', isBeyondMigrate: () => true, remedy: switchOn },
  { task: 'data', fits: (key) => stepForData(key) === 'convert', remedy: convertFiles },
  { task: 'data', fits: (key) => stepForData(key) === 'commit', remedy: commitFiles },
  { task: 'data', fits: (key) => stepForData(key) === 'list', remedy: convertFiles },
  { task: 'data', remedy: stateNothingElse },
  { task: 'format', remedy: () => ({ way: 'When no such data is left, say so with the input "elsewhere".' }) },
  { task: 'trust', remedy: () => ({ way: 'When nobody needs them any more, say so with -i trust=…' }) },
  { task: 'move', fits: ({ place }) => place === 'toDo', remedy: survey('No run has moved', 'last') },
  { task: 'move', remedy: survey('Only a backup has a copy of', 'last') },
  // A migration has this task only after a check.
  { task: 'escrow-device', isBeyondMigrate: ({ objection }) => objection === undefined, remedy: keepMaterial },
];

const filesAt = (place: FilePlace, all: readonly AssessedKey[]): readonly ListedFile[] =>
  all.flatMap((key) => openDataOf(key)?.files ?? []).filter((file) => file.place === place);

const manifestOf = (file: ListedFile | undefined, { manifest }: KnownRuns): string =>
  file?.manifest ?? manifest ?? 'files.csv';

function survey(why: string, turn: Turn): Row['remedy'] {
  return ({ route, keys: all }) => ({
    way: `${why} ${form(all, 'it', 'them')}.`,
    command: surveyOf(route),
    turn,
  });
}

function checkAgain({ route, keys: all }: Group): PlaybookRemedy {
  const way = `Do not rely on the run that has processed ${form(all, 'it', 'them')}.`;
  return { way, command: checkOf(route.source, [route.target]), turn: 'now' };
}

function replace({ route, keys: all }: Group): PlaybookRemedy {
  const why = `${form(all, 'It is', 'They are')} non-exportable.`;
  const areSecret = all.every(({ view }) => view.locator.class === 'secret');
  const canReplace = isBetweenHsms(route) && route.target?.adapter !== PARCEL && areSecret;
  if (!canReplace) return { way: why, command: surveyOf(route), turn: 'last' };
  const way = `${why} A new key on the target can take the place of each.`;
  return { way, command: `run ${playbookFor('replace-keys', route)}`, turn: 'now' };
}

function storeCertificates({ route: { target } }: Group): PlaybookRemedy {
  const device = target === undefined || target.name === 'target' ? '' : ` --device target=${target.name}`;
  return {
    way: 'Have the CSRs signed, and put the certificates into the folder "certificates".',
    command: `run store-certificates${device}${inputOf('files', 'certificates/*.pem')}`,
    turn: 'compared',
  };
}

function switchOn({ keys: all }: Group): PlaybookRemedy {
  const files = keys(filesAt('old', all).length, 'listed file');
  const way = `Only the old keys can read ${files}, but they can no longer decrypt. Enable them again, and re-encrypt these files.`;
  return { way, command: `rollback ${all[0]?.retirement.run}`, turn: 'now' };
}

function convertFiles({ route, keys: all }: Group, known: KnownRuns): PlaybookRemedy {
  const files = filesAt('old', all);
  const [first] = files;
  const manifest = manifestOf(first, known);
  const playbook = first !== undefined && known.ledger.isDataKey(first) ? 'rewrap-data-keys' : 'reencrypt-data';
  const way =
    first === undefined
      ? `List this data in ${manifest} and re-encrypt it, or say that there is none when you retire the keys (-i elsewhere=…).`
      : `Re-encrypt ${keys(files.length, 'listed file')} that only the old keys can read.`;
  const command = `run ${playbook}${devicesOf(route)}${inputOf('manifest', manifest)} --allow-plaintext`;
  return { way, command, turn: 'now' };
}

function commitFiles({ keys: all }: Group, known: KnownRuns): PlaybookRemedy {
  const ready = filesAt('ready', all);
  const way = `${keys(ready.length, 're-encrypted file')} ${form(ready, 'is', 'are')} not in place yet.`;
  return { way, command: `run commit-data${inputOf('manifest', manifestOf(ready[0], known))}`, turn: 'now' };
}

function stateNothingElse({ route, keys: all }: Group, { ledger }: KnownRuns): PlaybookRemedy {
  const inPlace = filesAt('in-place', all);
  const listed = form(inPlace, 'their only listed file is', `all of their ${count(inPlace.length)} listed files are`);
  const although = inPlace.length === 0 ? '' : `, although ${listed} in place`;
  const unlisted = all.filter(({ view }) => ledger.filesOf(view).length === 0).length;
  const others = unlisted === 0 ? '' : ` No list names data of ${keys(unlisted)}.`;
  const isRetiring = all.every(({ retirement }) => retirement.hasBegun);
  const step = isRetiring ? 'retire-keys-2-stop-decrypting' : 'retire-keys-1-stop-encrypting';
  const way = `Nobody has said yet that nothing else needs the old keys${although}.${others}`;
  return { way, command: `run ${playbookFor(step, route, NOTHING_ELSE)}`, turn: 'compared' };
}

function keepMaterial({ route: { source, target }, keys: all }: Group): PlaybookRemedy {
  const why = `${target?.name} needs the material again after a loss or an expiry.`;
  return { way: `${why} Keep ${source.name} until another HSM or a tried backup has ${form(all, 'it', 'them')}.` };
}
