/** Divides the rows among the shards of the soak tests, and among the two files that a shard plays side by side. */
import { PARTS_OF_LAWS } from '../../../scripts/soak-shards.ts';
import { describeLaws } from './describe-laws.ts';
import { ROWS } from './features.ts';

const GROUPS = 2 * PARTS_OF_LAWS;
/** The first law tries at least this many states in all rows together. */
const MIN_STATES = 1000;

export function describeRowsOfShard(file: 0 | 1): void {
  const group = 2 * Number(process.env.KEYFERRY_TEST_PART) + file;
  const rows = ROWS.filter((_row, index) => index % GROUPS === group);
  describeLaws(rows, Math.ceil((MIN_STATES * rows.length) / ROWS.length));
}
