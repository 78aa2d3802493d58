/** The part of matrix.soak.test.ts that CI runs: SoftHSM with fewer mechanisms, NSS and p11-kit. */
import { test } from 'vitest';
import { expectPair } from './migrate-pair.ts';
import { QUICK_PAIRS } from './pairs.ts';

test.for(QUICK_PAIRS)('%s to %s: %s', expectPair);
