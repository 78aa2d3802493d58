/** Plays two of the seeded rows under the five laws. The soak tests in this folder play all rows. */
import { describeLaws } from './describe-laws.ts';
import { ROWS } from './features.ts';

const MIN_STATES = 30;

// Data keys, the imports into AWS KMS and the audit log have the most needs. Kills would double the time.
const quickRows = ROWS.filter(({ kill }) => !kill);
const toKms = quickRows.filter(({ target, deks }) => deks && target === 'kms');
const logged = quickRows.filter(({ working }) => working === 'logged');

describeLaws([...toKms.slice(0, 1), ...logged.slice(0, 1)], MIN_STATES);
