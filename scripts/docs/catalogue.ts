/** docs/reference/catalogue.md: every playbook of the package, with its devices, its inputs and their defaults. */
import { fileURLToPath } from 'node:url';
import { readPlaybook } from '../../src/operations/project/named-playbook.ts';
import { packagedPlaybook } from '../../src/operations/project/package-files.ts';
import { playbooksByJob } from '../../src/operations/project/playbook-jobs.ts';
import type { InputSpec, Playbook } from '../../src/playbook/model.ts';
import { EXAMPLES } from '../../src/playbook/shipped.ts';
import { groupBy } from '../../src/primitives/lists-by-key.ts';
import type { GeneratedFile } from './error-docs.ts';
import { cell, sentence } from './shape-table.ts';

const INTRODUCTION = `# The playbook catalogue

<!-- Generated from playbooks/ by: npm run generate -->

This page lists the playbooks that come with keyferry. A [playbook](../automate/playbooks.md) is a file with the steps for one job, such as moving keys to an
HSM. \`keyferry migrate\` chooses its playbooks by itself, so you need this page mainly to look up their *inputs*. An input is a value that changes what a
playbook does.

Most people need only [to-hsm](#to-hsm) or [to-kms](#to-kms). These playbooks are examples for one pair of products:
${EXAMPLES.map((name) => `\`${name}\``).join(', ')}.

For \`migrate\`, set an input under \`inputs\` in [\`migration.yaml\`](migration-file.md). To run one playbook alone, type \`keyferry run NAME\`, and set each input
with \`-i NAME=VALUE\`. \`keyferry help NAME\` shows the steps of a playbook.

Each playbook has its own names for the devices that it needs. If your devices file uses other names, add \`--device ROLE=NAME\`, where ROLE is the name in the
playbook. The word in brackets after each name is the adapter or the [contract](playbook-language.md#contracts) that the device must have. The folder
\`playbooks\` also contains sample devices files, whose names begin with \`devices.\`.`;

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
  return { path: 'docs/reference/catalogue.md', text: `${parts.join('\n\n')}\n` };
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
