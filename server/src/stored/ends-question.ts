/** The question of the report `ends`. Without it, release 0.1.3 answers with the end offset of each shard only. */
export const ENDS_QUESTION = 'offsets';
