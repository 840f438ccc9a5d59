import { countMachines, hasRole, type RegisteredNode } from '../broker/roles.ts';
import { registeredNodes } from '../membership/cluster.ts';
import { Loop } from '../runtime/async/loop.ts';
import type { Logger } from '../runtime/world.ts';
import type { DepartureOptions } from './departure.ts';
import { byTopic, countSegments, replicatedSegments } from './replica-census.ts';

const INTERVAL_MS = 1000;
/** A count reads the row of every segment, so the next one waits this many times as long as it took. */
const PAUSE_FACTOR = 4;
const MAX_PAUSE_MS = 20_000;
/** A segment that cannot be copied must not block updates forever. */
const STALLED_MS = 900_000;

type Options = DepartureOptions & { readonly logger: Logger };

/**
 * Follows a new node until it has taken over the replicas and the vote of a removed one. Replicas on nodes that are
 * down count as present, so the result does not depend on the order in which nodes start.
 */
export class Restoration {
  readonly #options: Options;
  readonly #loop: Loop;
  #isWaiting = true;
  #fewestMissing = Number.POSITIVE_INFINITY;
  #progressAt: number;
  #dueAt = Number.NEGATIVE_INFINITY;

  constructor(options: Options) {
    const { clock, logger } = options;
    this.#options = options;
    this.#progressAt = clock.monotonic();
    this.#loop = new Loop({ name: 'restoration', intervalMs: INTERVAL_MS, clock, logger, round: () => this.#round() });
    this.#loop.run();
  }

  /** Whether a supervisor should wait before it stops another node. */
  get isInProgress(): boolean {
    return this.#isWaiting && this.#options.clock.monotonic() - this.#progressAt < STALLED_MS;
  }

  close(): Promise<void> {
    return this.#loop.stop();
  }

  async #round(): Promise<void> {
    const { cluster, meta, clock } = this.#options;
    const startedAt = clock.monotonic();
    if (startedAt < this.#dueAt) return;
    const nodes = await registeredNodes(meta);
    const self = nodes.find(({ id }) => id === cluster.node);
    if (self === undefined) return;
    const voters = hasRole(self, 'meta') ? await this.#options.voters() : [];
    const lacksVote = voters.length > 0 && voters.length % 2 === 0 && !voters.includes(self.id);
    const { open, sealed } = hasRole(self, 'journal') ? await this.#countMissing(nodes) : { open: 0, sealed: 0 };
    const now = clock.monotonic();
    if (open + sealed < this.#fewestMissing) this.#progressAt = now;
    this.#fewestMissing = Math.min(this.#fewestMissing, open + sealed);
    // an open segment is copied once its owner has sealed it, and brokers may be scaled to zero
    this.#isWaiting = lacksVote || sealed > 0 || (open > 0 && cluster.upBrokers().length > 0);
    this.#dueAt = now + Math.min(PAUSE_FACTOR * (now - startedAt), MAX_PAUSE_MS);
    if (!lacksVote && open + sealed === 0) await this.#finish();
  }

  /** Counts the segments that lack a replica which this node could store. */
  async #countMissing(nodes: readonly RegisteredNode[]): Promise<Record<'open' | 'sealed', number>> {
    const machinesOf = (ids: readonly number[]): number => countMachines(nodes.filter(({ id }) => ids.includes(id)));
    const open = new Set<string>();
    const sealed = new Set<string>();
    for await (const { id, nodes: holders, minimum, wanted, writeQuorum } of replicatedSegments(this.#options)) {
      const machines = machinesOf(holders);
      const isLost = holders.length < minimum;
      if (!isLost && machines < wanted && machinesOf([...holders, this.#options.cluster.node]) > machines)
        (writeQuorum === undefined ? sealed : open).add(id);
    }
    // nobody seals an open segment that no shard uses
    return { open: countSegments(await byTopic(this.#options, open)), sealed: sealed.size };
  }

  async #finish(): Promise<void> {
    const { cluster, logger } = this.#options;
    await cluster.changeNode(cluster.node, (row) => {
      if (row === undefined) throw new Error(`node ${cluster.node} has no row`);
      const { restoring, ...rest } = row;
      return rest;
    });
    logger.info({}, 'this node has all its replicas');
    void this.close(); // it waits for this round
  }
}
