/**
 * `keyferry help NAME` for the shipped playbooks, the actions, the findings, the words that people write and the
 * glossary. Commander explains the commands.
 */
import { fileURLToPath } from 'node:url';
import type { ActionSpec } from '../../device/action-spec.ts';
import { BUILT_IN_ROLES, builtInSpecs } from '../../device/built-in/built-ins.ts';
import { loadFileJob } from '../../operations/project/file-job.ts';
import { readPlaybook } from '../../operations/project/named-playbook.ts';
import { packagedFile, packagedPlaybook, packagedPlaybooks } from '../../operations/project/package-files.ts';
import { loadAdapters } from '../../operations/project/registry.ts';
import { GLOSSARY, type GlossaryEntry, glossaryEntry } from '../../operations/status/glossary.ts';
import { LOSS_HELP } from '../../operations/status/loss-help.ts';
import { WORD_HELP, type WordHelp, wordHelp } from '../../operations/status/word-help.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { capitalised } from '../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { describeShape, nameType } from '../../primitives/schema/describe-shape.ts';
import { nearest } from '../../primitives/schema/nearest.ts';
import { FINDING_HELP, FINDING_NAMES, screenWords } from '../../records/ledger/finding-help.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import type { Shell } from '../shell.ts';
import { laidOut } from '../terminal/display-width.ts';
import { createScreen, resultLines, type Screen } from '../terminal/screen.ts';
import { definitionLines } from '../views/definition-lines.ts';
import { stepInWords } from '../views/step-words.ts';

interface OfferedAction {
  /** With its role for a built-in action, as playbooks write it. */
  readonly name: string;
  /** Null for a built-in action. */
  readonly adapter: string | null;
  readonly spec: ActionSpec;
}

/** Rejects with `usage` if nothing has this name. `commands` are the names of the commands, for the suggestion. */
export async function help({ io }: Shell, name: string, commands: readonly string[]): Promise<void> {
  const screen = createScreen(io, '');
  const playbooks = packagedPlaybooks();
  const stem = name.replace(/\.yaml$/, '');
  const actions = await allActions();
  // A step names its action after the role of a device, as in target.unwrap-key.
  const named = actions.filter(({ spec }) => spec.name === name.slice(name.indexOf('.') + 1));
  const exact = named.filter((action) => action.name === name);
  const meant = name.includes('.') && exact.length > 0 ? exact : named;
  const parts = [...groupBy(meant, ({ spec }) => JSON.stringify(spec)).values()].map((same) =>
    actionLines(screen, same),
  );
  if (playbooks.includes(stem))
    parts.unshift(playbookLines(screen, await readPlaybook(fileURLToPath(packagedPlaybook(`${stem}.yaml`)))));
  parts.push(...FINDING_NAMES.filter((finding) => finding === name).map((finding) => findingLines(screen, finding)));
  const word = wordHelp(name);
  const term = glossaryEntry(name);
  if (word !== undefined) parts.unshift(wordLines(screen, name, word));
  else if (term !== undefined) parts.unshift(termLines(screen, term));
  if (parts.length > 0) return await resultLines(screen, parts.flatMap((lines) => ['', ...lines]).slice(1));
  const similar = nearest(name, [
    ...commands,
    ...playbooks,
    ...actions.map((action) => action.name),
    ...FINDING_NAMES,
    ...Object.keys(WORD_HELP),
    ...GLOSSARY.flatMap(({ words }) => words),
  ]);
  throw new KeyferryError(
    'usage',
    `Unknown command '${name}', and no playbook, action, finding or error has this name`,
    {
      hint:
        similar === undefined
          ? 'List the names with keyferry --help and keyferry playbooks'
          : `Did you mean ${similar}?`,
    },
  );
}

async function allActions(): Promise<readonly OfferedAction[]> {
  const { files } = await loadFileJob();
  return [
    ...Object.values(await loadAdapters()).flatMap(({ name: adapter, actions }) =>
      Object.values(actions).map((spec) => ({ name: spec.name, adapter, spec })),
    ),
    ...BUILT_IN_ROLES.flatMap((role) =>
      Object.values(builtInSpecs(role, files)).map((spec) => ({ name: `${role}.${spec.name}`, adapter: null, spec })),
    ),
  ];
}

const sentences = (...parts: readonly (string | undefined | false)[]): string =>
  parts.flatMap((part) => (part ? [`${capitalised(part)}.`] : [])).join(' ');

const defaultOf = (value: unknown): string | false => value !== undefined && `default: ${JSON.stringify(value)}`;

/** All `offers` have the same declaration. */
function actionLines(screen: Screen, offers: readonly OfferedAction[]): readonly string[] {
  const [first] = offers;
  if (first === undefined) return [];
  const { summary, effect, exposes, pointOfNoReturn, input, outputs } = first.spec;
  const where = first.adapter === null ? 'every playbook' : offers.map(({ adapter }) => adapter).join(', ');
  const warnings = [exposes !== undefined && 'exposes keys in plaintext', pointOfNoReturn && 'cannot be undone'];
  return [
    laidOut(`${screen.styles.bold(first.name)}, an action of ${where}`, screen.width),
    laidOut(sentences(summary, `effect: ${effect}`, ...warnings), screen.width),
    ...definitionLines(
      screen,
      'Arguments',
      Object.entries(input.fields).map(([name, { shape, required, default: usual }]) => [
        name,
        sentences(required && 'required', shape.description, describeShape(shape), defaultOf(usual)),
      ]),
    ),
    ...definitionLines(
      screen,
      'Outputs',
      Object.entries(outputs).map(([name, { type, description }]) => [name, sentences(description, nameType(type))]),
    ),
  ];
}

const LOSS_ROWS = LOSS_HELP.map(([word, { risk, remedy }]) => [word, `${risk} Instead: ${remedy}`] as const);

function wordLines(screen: Screen, name: string, { is, text, example, page }: WordHelp): readonly string[] {
  return [
    laidOut(`${screen.styles.bold(name)}, ${is}`, screen.width),
    laidOut(text, screen.width),
    ...(example.length > 0 ? ['', ...example.map((line) => `  ${line}`)] : []),
    ...definitionLines(screen, 'Words:', /^allow.lost$/i.test(name) ? LOSS_ROWS : []),
    '',
    `Manual: ${packagedFile(`docs/${page}`)}`,
  ];
}

function termLines(screen: Screen, { words, meaning, page }: GlossaryEntry): readonly string[] {
  return [
    screen.styles.bold(words.join(', ')),
    laidOut(meaning, screen.width),
    '',
    `Manual: ${packagedFile(`docs/${page}`)}`,
  ];
}

function findingLines(screen: Screen, finding: Finding): readonly string[] {
  const { text, page } = FINDING_HELP[finding];
  const verdict = FINDINGS[finding].mayGo
    ? 'You no longer need the old device for this object.'
    : 'You still need the old device for this object, unless you leave the object behind.';
  return [
    `${screen.styles.bold(finding)}, a finding of keyferry check`,
    laidOut(`On the screen: ${screenWords(finding)}`, screen.width),
    laidOut(verdict, screen.width),
    laidOut(text.replaceAll(/`([^`]*)`/g, '"$1"'), screen.width),
    '',
    `Manual: ${packagedFile(page)}`,
  ];
}

function playbookLines(screen: Screen, playbook: Playbook): readonly string[] {
  const { name, title, devices, inputs, prepare, canary, each, afterEach, file } = playbook;
  const steps = (heading: string, block: readonly Step[]): readonly string[] =>
    definitionLines(
      screen,
      heading,
      block.map((step) => [`${step.target}.${step.action}`, stepInWords(step, playbook)]),
    );
  const item = playbook.over?.kind === 'files' ? 'file' : 'key';
  return [
    `${screen.styles.bold(name)}, a playbook`,
    laidOut(sentences(title, playbook.exposesPlaintext && 'needs --allow-plaintext'), screen.width),
    ...definitionLines(screen, 'Devices (--device ROLE=NAME)', Object.entries(devices)),
    ...definitionLines(
      screen,
      'Inputs (-i NAME=VALUE)',
      Object.entries(inputs).map(([input, spec]) => [
        input,
        sentences(
          spec.default === undefined && 'required',
          spec.description,
          spec.enum && `one of ${spec.enum.join(', ')}`,
          defaultOf(spec.default),
        ),
      ]),
    ),
    ...steps('Steps at the start', prepare),
    ...steps('Canary', canary === null ? [] : [canary]),
    ...steps(`Steps for each ${item}`, each),
    ...steps(`Steps after each ${item}`, afterEach),
    ...steps('Steps at the end', playbook.finally),
    '',
    `File: ${file?.path}`,
    `To see its YAML: keyferry playbooks ${name}`,
  ];
}
