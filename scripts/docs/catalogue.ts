/** docs/8-reference/catalogue.md: every playbook of the package, with its devices, its inputs and their defaults. */
import { fileURLToPath } from 'node:url';
import { groupBy } from '../../src/lists-by-key.ts';
import type { InputSpec, Playbook } from '../../src/playbook/model.ts';
import { readPlaybook } from '../../src/session/named-playbook.ts';
import { packagedPlaybook } from '../../src/session/package-files.ts';
import { playbooksByJob } from '../../src/session/playbook-jobs.ts';
import type { GeneratedFile } from './error-docs.ts';
import { cell, sentence } from './shape-table.ts';

const INTRODUCTION = `# The playbook catalogue

<!-- Generated from playbooks/ by: npm run generate -->

These playbooks come with keyferry, and \`keyferry plan NAME\` uses one by its name. \`keyferry playbooks --all\` lists them, and \`keyferry help NAME\` also shows the
steps. Set an input with \`-i NAME=VALUE\`, and choose a device with \`--device ROLE=NAME\`. The files \`devices.*.yaml\` beside them are sample devices files.`;

export async function generateCatalogue(): Promise<GeneratedFile> {
  const jobs = [...groupBy(playbooksByJob(), ({ job }) => job)];
  const parts = [
    INTRODUCTION,
    [
      '| job | playbooks |',
      '|---|---|',
      ...jobs.map(([job, all]) => `| ${job} | ${all.map(({ name }) => `[${name}](#${name})`).join(' · ')} |`),
    ].join('\n'),
  ];
  for (const [job, all] of jobs) {
    parts.push(`## ${sentence(job)}`);
    for (const { name } of all)
      parts.push(section(name, await readPlaybook(fileURLToPath(packagedPlaybook(`${name}.yaml`)))));
  }
  return { path: 'docs/8-reference/catalogue.md', text: `${parts.join('\n\n')}\n` };
}

function section(name: string, { title, devices, inputs, exposesPlaintext }: Playbook): string {
  const roles = Object.entries(devices).map(([role, adapter]) => `\`${role}\` (${adapter})`);
  const lines = [
    `### ${name}`,
    `[${title}](../../playbooks/${name}.yaml).${exposesPlaintext ? ' **It can need `--allow-plaintext`.**' : ''}`,
    ...(roles.length === 0 ? [] : [`Its devices are ${roles.join(', ')}.`]),
  ];
  const rows = Object.entries(inputs).map(inputRow);
  return [...lines, ...(rows.length === 0 ? [] : ['', '| input | default | |', '|---|---|---|', ...rows])].join('\n');
}

function inputRow([name, { default: usual, description = '', enum: values }]: readonly [string, InputSpec]): string {
  const text = [description, values === undefined ? '' : `one of ${values.join(', ')}`].filter((part) => part !== '');
  const value = usual === undefined ? '**required**' : `\`${usual === '' ? '""' : usual}\``;
  return `| \`${name}\` | ${value} | ${cell(text.map(sentence).join('. '))} |`;
}
