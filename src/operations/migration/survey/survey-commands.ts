/**
 * Writes the command that plans the next step for each group of surveyed keys, with the device names of this folder, to
 * be copied.
 */

import { labelBeginnings } from '../../../plan/selection/left-out-keys.ts';
import type { InputSpec, Playbook } from '../../../playbook/model.ts';
import { STAGES } from '../../../playbook/stages.ts';
import { quoted, quotedPath } from '../../../primitives/encoding/shell-word.ts';
import { editedCopies, readPlaybook } from '../../project/named-playbook.ts';
import type { DevicesSource } from '../../project/read-devices.ts';
import type { SurveyRoute } from './routes.ts';
import type { SurveyedKey } from './survey.ts';

export interface SurveyCommand {
  /** Says for how many keys the command is, and why. */
  readonly purpose: string;
  /** Without the name of the program. */
  readonly command: string;
}

const PURPOSES: Readonly<Partial<Record<SurveyRoute, string>>> = {
  move: 'move',
  'move-pair': 'move',
  're-encrypt': 'replace',
  're-issue': 'replace',
  decide: 'see what blocks',
};

interface Group {
  readonly verb: string;
  readonly by: string;
  readonly to: string;
  readonly labels: string[];
}

/** `source` is the name of the surveyed device. */
export async function surveyCommands(
  source: string,
  keys: readonly SurveyedKey[],
  options?: DevicesSource,
): Promise<readonly SurveyCommand[]> {
  const groups = new Map<string, Group>();
  for (const { record, route, by, to } of keys) {
    const verb = by === STAGES.data.playbook ? 're-encrypt the data for' : PURPOSES[route];
    if (verb === undefined || by === undefined || to === undefined) continue;
    const name = JSON.stringify([verb, by, to]);
    const group = groups.get(name) ?? { verb, by, to, labels: [] };
    groups.set(name, group);
    group.labels.push(record.label);
  }
  const sorted = [...groups.values()].sort((a, b) => b.labels.length - a.labels.length);
  return await Promise.all(
    sorted.map(async (group) => ({
      purpose: `${group.verb} ${group.labels.length.toLocaleString('en-US')} ${group.labels.length === 1 ? 'key' : 'keys'}`,
      command: await commandFor(group, source, keys, options),
    })),
  );
}

async function commandFor(
  { by, to, labels }: Group,
  source: string,
  keys: readonly SurveyedKey[],
  options?: DevicesSource,
): Promise<string> {
  // Keys that this playbook would block must stay out of its plan, if their labels allow it.
  const isMixed = keys.some(
    (key) => key.record.attributes.extractable !== false && key.route !== 'nothing' && key.by !== by,
  );
  const [file = by] = await editedCopies(by, options);
  const playbook = await readPlaybook(file);
  const devices = Object.keys(playbook.devices).flatMap((role) => {
    const name = role === sourceRole(playbook) ? source : to;
    return role === name ? [] : [`--device ${quoted(`${role}=${name}`)}`];
  });
  const inputs = Object.entries(playbook.inputs).flatMap(([name, spec]) => {
    if (name === 'also_extractable' && keys.some((key) => key.by === by && key.refusal)) return `-i ${name}=true`;
    const value = name === 'prefix' ? prefixFor(labels, spec, isMixed) : valueFor(name, spec);
    return value === undefined ? [] : [`-i ${quoted(`${name}=${value}`)}`];
  });
  return ['plan', quotedPath(file), ...devices, ...inputs].join(' ');
}

/** Playbooks for files have no `from`. The device with their old keys is always called `source`. */
const sourceRole = ({ over }: Playbook): string => (over?.kind === 'keys' ? over.from : 'source');

/** Returns undefined if the default of the playbook selects these keys. */
function prefixFor(labels: readonly string[], spec: InputSpec, isMixed: boolean): string | undefined {
  const usual = String(spec.default ?? '');
  const [first, ...others] = labelBeginnings(labels);
  const canNarrow = isMixed && usual === '' && others.length === 0;
  const isDefaultRight = spec.default !== undefined && labels.every((label) => label.startsWith(usual));
  if (!canNarrow && isDefaultRight) return undefined;
  return others.length === 0 ? (first?.[0] ?? '') : '';
}

/** Inputs without a default must be on the command line. The values are examples that work in any folder. */
function valueFor(name: string, { type, default: usual }: InputSpec): string | undefined {
  if (usual !== undefined) return undefined;
  if (type === 'secret') return 'prompt';
  if (name === 'manifest') return 'files.csv';
  return name === 'files' ? '*.pem' : '.';
}
