/** Plays two of the seeded rows under the five laws. The soak tests in this folder play all rows. */
import { describeLaws } from './describe-laws.ts';
import { ROWS } from './features.ts';

const MIN_STATES = 30;

// Data keys and the imports into AWS KMS have the most needs. Kills and a third device would double the time.
const quickRows = ROWS.filter(({ kill, escrow }) => !kill && !escrow);
const withDeks = quickRows.filter(({ target, deks }) => deks && target !== 'kms');
const toKms = quickRows.filter(({ target }) => target === 'kms');

describeLaws([...withDeks.slice(0, 1), ...toKms.slice(0, 1)], MIN_STATES);
