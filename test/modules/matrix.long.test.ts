/** CI runs this part of matrix.soak.test.ts, which moves keys from SoftHSM without OAEP to NSS. */
import { test } from 'vitest';
import { expectPair } from './migrate-pair.ts';
import { QUICK_PAIRS } from './pairs.ts';

test.for(QUICK_PAIRS)('%s to %s: %s', expectPair);
