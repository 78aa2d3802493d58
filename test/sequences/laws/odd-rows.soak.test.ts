/** Plays half of a shard's rows under laws 1 to 5. Another core can play even-rows.soak.test.ts meanwhile. */
import { describeRowsOfShard } from './soak-rows.ts';

describeRowsOfShard(1);
