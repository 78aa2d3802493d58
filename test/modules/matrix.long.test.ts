/** The part of matrix.soak.test.ts that CI runs: from SoftHSM with fewer mechanisms to NSS. */
import { test } from 'vitest';
import { expectPair } from './migrate-pair.ts';
import { QUICK_PAIRS } from './pairs.ts';

test.for(QUICK_PAIRS)('%s to %s: %s', expectPair);
