/** Writes the entries for `decisions` that answer a task. Each selects exactly the objects that the task asks about. */

import type { DecisionField } from '../../playbook/answers/decision-kinds.ts';
import { FIXED_ANSWERS, type StatementKind } from '../../playbook/answers/statement.ts';
import type { Addition } from '../../playbook/migration-edit.ts';
import { hexDigits } from '../../primitives/encoding/hex.ts';
import { isPkcs11Uri } from '../../primitives/encoding/pkcs11-uri.ts';
import { dayOf, timeInColumn } from '../../primitives/encoding/quantities.ts';
import { labelText } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { FollowedMigration } from './followed-migration.ts';
import type { TaskObject } from './tasks.ts';

/** One line of an entry. */
export interface Answer extends Pick<Addition, 'value' | 'isChoice' | 'comment'> {
  readonly name: DecisionField;
}

/** Each owner gets an entry, so that nobody answers for the keys of another team. */
export function entriesFor(
  objects: readonly TaskObject[],
  answersOf: (object: TaskObject) => readonly Answer[],
  migration: FollowedMigration,
): readonly Addition[] {
  const shared = objects.length === 0 ? new Set<string>() : migration.sharedLabels();
  const asked = objects.flatMap((object) => {
    const [name, owner] = [selectorOf(object, shared), migration.choices.ownerOf(object.name) ?? ''];
    return name === undefined ? [] : { name, owner, object, answers: answersOf(object) };
  });
  const groups = groupBy(asked, ({ owner, answers }) => JSON.stringify([owner, answers]));
  return [...groups.values()].flatMap((group) => {
    const keys = [...new Set(group.map(({ name }) => inYaml(name)))];
    // The label of a certificate matches no key, but people know the key by it.
    const aliases = group.flatMap(({ object: { name, label } }) =>
      name.label === '' && label !== `id ${name.id}` ? inQuotes(label) : [],
    );
    const about = [...(group[0]?.owner ? [inQuotes(group[0].owner)] : []), ...aliases].join(', ') || undefined;
    return (group[0]?.answers ?? []).map((answer): Addition => ({ section: 'decisions', keys, about, ...answer }));
  });
}

const OTHER_ANSWER = 'or expendable, if unlisted data may be lost';

/**
 * Offers the fixed answer, which a person must choose. A question that has opened again needs today's date, and the
 * time if it opens twice on one day. Nothing is offered beside a text in the key's own row or entry that is no
 * statement.
 */
export function statementFor(
  kind: StatementKind,
  { name }: TaskObject,
  migration: FollowedMigration,
  isAgain = false,
): readonly Answer[] {
  const [doubt] = migration.doubtsAbout(name, [kind]);
  if (doubt?.standing === 'no-statement' && doubt.answer.group === undefined) return [];
  const [[word], now] = [FIXED_ANSWERS[kind], Date.now()];
  const isAsked = isAgain || doubt !== undefined || migration.choices.decisions.of(kind, name).length > 0;
  const texts = [...(isAsked ? [] : [word]), `${word} ${dayOf(now)}`];
  const value =
    texts.find((text) => !migration.wasAnswered(name, { kind, value: text })) ?? `${word} ${timeInColumn(now)}`;
  return [{ name: kind, value, isChoice: true, ...(kind === 'elsewhere' && { comment: OTHER_ANSWER }) }];
}

/** Returns undefined if every name of the object would select another one too. */
export function selectorOf({ name }: TaskObject, sharedLabels: ReadonlySet<string>): string | undefined {
  if (name.label === '') return name.id || undefined;
  const label = labelText(name.label);
  const isPlain = label !== undefined && !hexDigits(label) && !isPkcs11Uri(label);
  if (isPlain && (!sharedLabels.has(name.label) || name.versions !== undefined)) return label;
  // An alias and the id of a KMS key are unique, and no PKCS#11 URI can have such an id.
  if (/[^0-9a-f]/.test(name.id)) return name.aliases?.[0] ?? name.id;
  if (name.id === '' && sharedLabels.has(name.label)) return undefined;
  const bytes = (hex: string): string => hex.replaceAll(/../g, '%$&');
  const object = label === undefined ? bytes(name.label) : encodeURIComponent(label);
  return `pkcs11:object=${object}${name.id === '' ? '' : `;id=${bytes(name.id)}`}`;
}

const inYaml = (name: string): string =>
  /^[a-z][\w.-]*$/i.test(name) && !/^(true|false|null)$/i.test(name) ? name : inQuotes(name);

/** YAML reads these escapes too. Terminals and migration.yaml do not accept the invisible characters themselves. */
const inQuotes = (text: string): string =>
  JSON.stringify(text).replace(
    /[\p{Cc}\p{Zl}\p{Zp}\u00a0\u00ad\u061c\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
