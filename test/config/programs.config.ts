import { configDefaults, defineConfig, type ViteUserConfig } from 'vitest/config';
import { once, shared } from '../../vitest.config.ts';

/** These load SoftHSM into their own process, and SoftHSM reads its configuration once in a process. */
const WITH_SOFTHSM = ['test/**/*softhsm*.programs.test.ts', 'test/unit/adapters/pkcs11/native/*.programs.test.ts'];

const oneProcess: ViteUserConfig['test'] = {
  ...shared.test,
  name: 'one process',
  isolate: false,
  include: ['test/**/*.programs.test.ts'],
  exclude: [...configDefaults.exclude, ...WITH_SOFTHSM],
};
const ownProcess: ViteUserConfig['test'] = { ...shared.test, name: 'own process', include: WITH_SOFTHSM };

/** What `npm run test:programs` runs: short tests that need a program besides Node.js, such as SoftHSM or openssl. */
export default defineConfig({
  test: {
    ...once,
    projects: [
      { ...shared, test: oneProcess },
      { ...shared, test: ownProcess },
    ],
  },
});
