/** docs/reference/findings.md from the table of findings and from their help. */
import { posix } from 'node:path';
import { FINDING_HELP, FINDING_NAMES, screenWords } from '../../src/records/ledger/finding-help.ts';
import { FINDINGS } from '../../src/records/ledger/findings.ts';
import type { GeneratedFile } from './error-docs.ts';

const PATH = 'docs/reference/findings.md';

function table(mayGo: boolean): string {
  const rows = FINDING_NAMES.filter((name) => FINDINGS[name].mayGo === mayGo).map((name) => {
    const { text, page } = FINDING_HELP[name];
    return `| \`${name}\` | ${screenWords(name)} | ${text} [Details](${posix.relative(posix.dirname(PATH), page)}) |`;
  });
  return ['| finding | on the screen | meaning |', '|---|---|---|', ...rows].join('\n');
}

export const generateFindingDocs = (): GeneratedFile => ({
  path: PATH,
  text: `# Findings

<!-- Generated from src/records/ledger/findings.ts and its help by: npm run generate -->

[\`keyferry check\`](../finish/check.md) reports one *finding* for each object on the old device. The tables give its name in the JSON output, and its words on
the screen, where "source" stands for your old device and "target" for the new one. \`keyferry help FINDING\` prints the same explanation.

## Findings that let the old device go
${table(true)}

## Findings for which you still need the old device
Whatever its finding is, you can [leave an object behind](../finish/check.md#leave-objects-behind) if nobody needs it.

${table(false)}
`,
});
