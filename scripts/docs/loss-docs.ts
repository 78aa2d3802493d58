/** docs/reference/allow-lost.md from the help for the words of `allow_lost`. */
import { LOSS_HELP } from '../../src/operations/status/loss-help.ts';
import type { GeneratedFile } from './error-docs.ts';

export const generateLossDocs = (): GeneratedFile => ({
  path: 'docs/reference/allow-lost.md',
  text: `# The words of allow_lost

<!-- Generated from src/operations/status/loss-help.ts by: npm run generate -->

Each word accepts one way in which a new key [differs from its old key](mechanisms.md#how-a-new-key-differs). Write it into
[the decision](decisions.md) \`allow-lost\` for single keys, or into the input \`allow_lost\` for all keys. \`keyferry help allow_lost\` prints
the same table.

| word | the risk that you accept | what to do instead |
|---|---|---|
${LOSS_HELP.map(([word, { risk, remedy }]) => `| \`${word}\` | ${risk} | ${remedy} |`).join('\n')}
`,
});
