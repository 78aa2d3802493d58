/** The seed of generated input is fixed, so that a commit always gets one result. The night's search draws it. */
export const SEED = Number(process.env.KEYFERRY_SEARCH_SEED ?? 1);
