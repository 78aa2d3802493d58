/** Plays two of the seeded rows under the four laws. The soak tests in this folder play all rows. */
import { isToken } from '../stores.ts';
import { describeLaws } from './describe-laws.ts';
import { ROWS } from './features.ts';

const MIN_STATES = 40;

// Listed data and the imports into AWS KMS have the most needs.
const withData = ROWS.filter(({ target, data }) => isToken(target) && data);
const toKms = ROWS.filter(({ target }) => target === 'kms');

describeLaws([...withData.slice(0, 1), ...toKms.slice(0, 1)], MIN_STATES);
