/**
 * Mutants are bugs injected into the source on purpose. Each breaks one rule, and the simulation must detect it with at
 * least one seed.
 */
const mutant = (name, file, from, to) => ({ name, changes: [{ file, from, to }] });

export const OPERATOR_MUTANTS = [
  mutant(
    'remove ignores the replicas of the journal',
    'cluster/departure.ts',
    'countVerifiedReplicas(segment, up) < segment.minimum',
    'false',
  ),
  mutant("remove ignores the node's own disk", 'cluster/departure.ts', 'if (isDurable) lost.add(id);', ';'),
  mutant('drain ignores quorums', 'cluster/departure.ts', 'failuresTolerated(quorum, staying) < 0', 'false'),
  mutant(
    'a decommission does not wait for copies',
    'cluster/departure.ts',
    'canStop && toRemove === 0 && ownDisk.length === 0',
    'shardsLeft === 0',
  ),
  mutant(
    'a removed disposable broker registers again',
    'cluster/member.ts',
    'row === undefined ? this.#options.traits?.isDisposable === true :',
    'row === undefined ? false :',
  ),
  mutant(
    'a removed disposable broker keeps the rows of its engines',
    'membership/disposable-rows.ts',
    "rowsOf(meta, 'instances/')",
    '[]',
  ),
  {
    name: 'a disposable broker stores records on its own disk',
    // Placement prevents this first. disposable.long.test.ts covers the shard's own check alone.
    changes: [
      {
        file: 'membership/cluster.ts',
        from: 'this.isDisposable(node) ? localInstanceOf',
        to: 'false ? localInstanceOf',
      },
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
  mutant('disposable brokers vote on the time', 'cluster/cluster-clock.ts', 'isDisposable !== true', 'true'),
  mutant('dead members overrule the running ones', 'cluster/clock-votes.ts', '[votes, up]', '[votes]'),
  mutant(
    'a node dates segments by its own clock',
    'cluster/cluster-clock.ts',
    'if (tally === undefined) return timeToStore',
    'return timeToStore',
  ),
];

export const MTU_MUTANTS = [
  mutant('pings are small', 'cluster/health/link-watch.ts', 'isLarge ? MTU_PROBE : EMPTY', 'EMPTY'),
  mutant(
    'a node that is declared down stops pinging',
    'cluster/health/node-health.ts',
    '#isAnnounced ||=',
    '#isAnnounced =',
  ),
  mutant(
    'a node that cannot follow Meta declares others down',
    'cluster/member.ts',
    'Math.min(seen, this.#heartbeatCount), overdueMs',
    'this.#heartbeatCount, 0',
  ),
  mutant(
    'a controller that is cut off keeps its role',
    'cluster/controller.ts',
    "impairmentOf(holder.node) === 'network'",
    'node < 0',
  ),
  mutant(
    'a raised timeout also applies to a node that is on time',
    'cluster/health/link-watch.ts',
    'isAwake(node)',
    'false',
  ),
  mutant(
    'only Meta tells a node that it is not reached',
    'cluster/health/node-health.ts',
    'this.#isToldCutOff()',
    'false',
  ),
];

export const HALF_DEAD_MUTANTS = [
  mutant(
    'a slow disk goes unnoticed',
    'cluster/health/node-health.ts',
    'this.#disk?.isSlow(peersMs) === true',
    'false',
  ),
  mutant(
    'a broken link goes unnoticed',
    'cluster/health/node-health.ts',
    'cutOffNodes(connectivity).includes(cluster.node)',
    'false',
  ),
  mutant(
    'an impaired node is asked to hand over its shards',
    'cluster/controller.ts',
    '(node) => cluster.canServe(node)',
    '() => true',
  ),
  mutant(
    'an isolated node reports stale owners',
    'cluster/member.ts',
    'isStale = this.health.isStale',
    'isStale = false',
  ),
  mutant('earlier failures are ignored', 'membership/cluster.ts', '?.failures ?? 0', '?.none ?? 0'),
  mutant(
    'late heartbeats do not raise the timeout',
    'cluster/health/failure-timeout.ts',
    'Math.ceil(2 * longest)',
    '0',
  ),
  mutant('a starting node gets no extra time', 'cluster/health/failure-timeout.ts', 'Number.POSITIVE_INFINITY', '0'),
];
