/** Migrates one estate between all PKCS#11 modules that Debian or conda-forge has. */
import { test } from 'vitest';
import { expectPair } from './migrate-pair.ts';
import { PAIRS } from './pairs.ts';

test.for(PAIRS)('%s to %s: %s', expectPair);
