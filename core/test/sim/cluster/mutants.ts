/**
 * Mutants are bugs injected into the source on purpose. Each breaks one rule, and the simulation must detect it with at
 * least one seed.
 */
const mutant = (name, file, from, to) => ({ name, changes: [{ file: `cluster/${file}`, from, to }] });

export const OPERATOR_MUTANTS = [
  mutant(
    'remove ignores the replicas of the journal',
    'departure.ts',
    'countVerifiedReplicas(segment, up) < segment.minimum',
    'false',
  ),
  mutant("remove ignores the node's own disk", 'departure.ts', 'if (isDurable) lost.add(id);', ';'),
  mutant('drain ignores quorums', 'departure.ts', 'failuresTolerated(quorum, staying) < 0', 'false'),
  mutant(
    'a decommission does not wait for copies',
    'departure.ts',
    'canStop && toRemove === 0 && ownDisk.length === 0',
    'shardsLeft === 0',
  ),
  mutant(
    'a removed disposable broker registers again',
    'member.ts',
    'row === undefined ? this.#options.traits?.isDisposable === true :',
    'row === undefined ? false :',
  ),
  mutant(
    'a removed disposable broker keeps the rows of its engines',
    'disposable-rows.ts',
    "rowsOf(meta, 'instances/')",
    '[]',
  ),
  {
    name: 'a disposable broker stores records on its own disk',
    // Placement prevents this first. disposable.long.test.ts covers the shard's own check alone.
    changes: [
      { file: 'cluster/cluster.ts', from: 'this.isDisposable(node) ? localInstanceOf', to: 'false ? localInstanceOf' },
      { file: 'shard/environment.ts', from: 'traits?.isDisposable !== true ||', to: 'true ||' },
    ],
  },
];

export const HANDOVER_MUTANTS = [
  {
    name: 'a batch is handed over without its open segments',
    changes: [
      {
        file: 'cluster/batch-handover.ts',
        from: 'log.drain(notOwner(log.where, to))',
        to: 'log.open && log.store.commit({ deletes: [log.open.row.seq] })',
      },
      { file: 'cluster/batch-handover.ts', from: ' && mayLeave(log)', to: '' },
    ],
  },
];

export const CLOCK_MUTANTS = [
  mutant('disposable brokers vote on the time', 'cluster-clock.ts', 'isDisposable !== true', 'true'),
  mutant('dead members overrule the running ones', 'clock-votes.ts', '[votes, up]', '[votes]'),
  mutant(
    'a node dates segments by its own clock',
    'cluster-clock.ts',
    'if (tally === undefined) return timeToStore',
    'return timeToStore',
  ),
];

export const MTU_MUTANTS = [
  mutant('pings are small', 'health/link-watch.ts', 'isLarge ? MTU_PROBE : EMPTY', 'EMPTY'),
  mutant('a node that is declared down stops pinging', 'health/node-health.ts', '#isAnnounced ||=', '#isAnnounced ='),
  mutant(
    'a node that cannot follow Meta declares others down',
    'member.ts',
    'Math.min(seen, this.#heartbeatCount), overdueMs',
    'this.#heartbeatCount, 0',
  ),
  mutant(
    'a controller that is cut off keeps its role',
    'controller.ts',
    "impairmentOf(holder.node) === 'network'",
    'node < 0',
  ),
  mutant('a raised timeout also applies to a node that is on time', 'health/link-watch.ts', 'isAwake(node)', 'false'),
  mutant('only Meta tells a node that it is not reached', 'health/node-health.ts', 'this.#isToldCutOff()', 'false'),
];

export const HALF_DEAD_MUTANTS = [
  mutant('a slow disk goes unnoticed', 'health/node-health.ts', 'this.#disk?.isSlow(peersMs) === true', 'false'),
  mutant(
    'a broken link goes unnoticed',
    'health/node-health.ts',
    'cutOffNodes(connectivity).includes(cluster.node)',
    'false',
  ),
  mutant(
    'an impaired node is asked to hand over its shards',
    'controller.ts',
    '(node) => cluster.canServe(node)',
    '() => true',
  ),
  mutant('an isolated node reports stale owners', 'member.ts', 'isStale = this.health.isStale', 'isStale = false'),
  mutant('earlier failures are ignored', 'cluster.ts', '?.failures ?? 0', '?.none ?? 0'),
  mutant('late heartbeats do not raise the timeout', 'health/failure-timeout.ts', 'Math.ceil(2 * longest)', '0'),
  mutant('a starting node gets no extra time', 'health/failure-timeout.ts', 'Number.POSITIVE_INFINITY', '0'),
];
