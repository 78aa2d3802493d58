/** The seed of all generated input. It is fixed, so that a commit always gets one result. The night's search draws it. */
export const SEED = Number(process.env.KEYFERRY_SEARCH_SEED ?? 1);
