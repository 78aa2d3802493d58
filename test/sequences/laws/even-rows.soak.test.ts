/** Plays half of the rows under the four laws. Another core can play odd-rows.soak.test.ts meanwhile. */
import { describeLaws } from './describe-laws.ts';
import { ROWS } from './features.ts';

const MIN_STATES = 500;

describeLaws(
  ROWS.filter((_row, index) => index % 2 === 0),
  MIN_STATES,
);
