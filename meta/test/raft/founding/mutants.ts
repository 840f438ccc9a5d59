const mutant = (name: string, from: string, to: string) => ({
  name,
  changes: [{ file: 'raft/founding.ts', from, to }],
});

/** Each mutant breaks one rule of founding, and at least one seed must end with two clusters. */
export const FOUNDING_MUTANTS = [
  mutant('a node that does not answer counts as empty', 'return answer.reason;', 'return undefined;'),
  mutant('a node that is joining answers that it is empty', "if (this.#isJoining) return 'joining';", ''),
  mutant('every listed node may found the cluster', 'if (position !== 0 || now', 'if (position < 0 || now'),
  mutant('unlisted nodes join before the listed ones', 'listedAs === undefined && !cluster.isEstablished', 'false'),
];
