import { configDefaults, defineConfig, type ViteUserConfig } from 'vitest/config';
import { once, shared } from '../../vitest.config.ts';

/**
 * These files share the process of their worker, so that keyferry is loaded and compiled only once for them. Add a file
 * only if it waits for the end of each command, starts no server, mocks nothing and does not load SoftHSM.
 */
const IN_ONE_PROCESS = [
  'cli/{bad-secrets,check,escrow,every-key-planned,evidence-of-migration,first-hour,follow-next}',
  'cli/{lost-uses,manifest-needs,migrate,migration,migration-page,missing-job,moved-project,new-names,project}',
  'cli/{real-list,screens,shared-keys,unlisted-classes,vendor-limits,verify,withdrawn-keys}',
  'integration/**/{backup-versions,gate,handover-files,handover-material,kinds-of-keys,kms-second-migration}',
  'integration/**/{lost-successor,new-manifest,result-proofs,routes,runbook,runbook-people}',
  'recovery/{retire-keys,retirement-dead-ends,split-wrap-roles}',
  'gate/{explain,what-stays}',
  '{playbook-runs,playbooks/true-plans}',
  'cli/{bad-input,bad-plan,check-decisions,inventory-files}',
  '{conformance/kms,integration/migration/contracts,library/faulty-adapter,stored/release-c665038d}',
  'unit/{adapters/kms/create-key,adapters/yubihsm/actions/{clear-keys,wrapping},plan/{package-names,workbooks}}',
  'cli/{approval,chosen-keys,devices-test,edited-migration,hsm-backup,judged-certificates}',
  'cli/{key-versions,kms-screens,labels-in-file-names,late-corrections,named-playbook,own-rollover,pages-for-signers}',
  'cli/{rollback,safe-next,shared-names,starter-pairs,taken-names,unlisted-needs,usage-limits,way-back,written-files}',
  'integration/**/{after-cut-over,certified-keys}',
  'gate/{grounds,out-of-service}',
  'integration/**/{failing-reads,layouts,luna-to-fips-cluster,old-versions,reencryption-devices,tried-files}',
  '{library/migration,property/listed-data,sequences/dead-ends}',
  'recovery/{failing-reads,kms-rollback,kms-rotated-proof,lost-target,rollback}',
  'stored/{conversion,release-{0f64ddba,20f977f8,5f26468d,853354b1,97c406a7,b476b39f}}',
].map((names) => `test/${names}.long.test.ts`);

const oneProcess: ViteUserConfig['test'] = {
  ...shared.test,
  name: 'one process',
  isolate: false,
  include: IN_ONE_PROCESS,
};
const ownProcess: ViteUserConfig['test'] = {
  ...shared.test,
  name: 'own process',
  include: ['test/**/*.long.test.ts'],
  exclude: [...configDefaults.exclude, ...IN_ONE_PROCESS],
};

/**
 * What `npm run test:long` runs: runs that are killed or stopped at every write of their journal, hunts for secrets,
 * approvals and quotas that are waited for, all commands in the docs, and whatever else needs more than a few seconds.
 */
export default defineConfig({
  test: {
    ...once,
    projects: [
      { ...shared, test: oneProcess },
      { ...shared, test: ownProcess },
    ],
  },
});
