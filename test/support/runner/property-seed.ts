/** Gives all property tests a fixed seed, so that a commit always gets one result. The soak tests draw theirs. */
import fc from 'fast-check';

if (process.env.KEYFERRY_TEST_SIZE !== 'full') fc.configureGlobal({ seed: 1 });
