/** Bundles the workflow when the package is built, so that a worker need not run webpack at each start. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundleWorkflowCode, DefaultLogger } from '@temporalio/worker';

const { code } = await bundleWorkflowCode({
  workflowsPath: join(import.meta.dirname, 'workflow.js'),
  logger: new DefaultLogger('WARN'),
});
writeFileSync(join(import.meta.dirname, 'workflow-bundle.js'), code);
