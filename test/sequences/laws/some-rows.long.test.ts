/** Plays one of the seeded rows under laws 1 and 4. The soak tests in this folder play all rows and laws. */
import { describeLaws } from './describe-laws.ts';
import { ROWS } from './features.ts';

const MIN_STATES = 8;

// Data keys and the audit log have many needs, and such a row has every law. Kills would double the time.
const quickRows = ROWS.filter(({ kill, working }) => !kill && working === 'logged');

describeLaws(quickRows.slice(0, 1), MIN_STATES);
