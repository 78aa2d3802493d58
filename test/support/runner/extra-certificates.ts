/**
 * Runs before each test file. With NODE_EXTRA_CA_CERTS, every Node.js process parses all root certificates when it
 * starts, which triples its start-up time. The tests start thousands of processes, and these connect only to loopback.
 */
import { expect } from 'vitest';

/** This file installs from the npm registry, which may be behind a proxy with a certificate authority of its own. */
const WITH_REGISTRY = '/test/cli/package.soak.test.ts';

if (!expect.getState().testPath?.endsWith(WITH_REGISTRY)) delete process.env.NODE_EXTRA_CA_CERTS;
