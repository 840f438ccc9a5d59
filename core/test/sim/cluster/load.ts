import { SERVICE_RETURNS_MS } from '../../../../test/support/service-returns.ts';
import { batch, readAll } from '../../storage/harness.ts';

const PAUSE_MS = 400;

/**
 * Runs one idempotent producer per shard. Like a Kafka client, each producer keeps asking the same node for the shard's
 * owner until that node fails or reports no owner.
 */
export class Load {
  readonly #cluster;
  readonly #writers = [];
  readonly #recordBytes;
  readonly #leavesIsolated;
  #isStopping = false;

  /** `leavesIsolated`: an isolated node refuses its clients, as the brokers do. */
  constructor(cluster, { recordBytes = 0, leavesIsolated = false } = {}) {
    this.#leavesIsolated = leavesIsolated;
    this.#recordBytes = recordBytes;
    this.#cluster = cluster;
  }

  /** `pauseMs`: the longest pause of a producer after an acknowledgement. */
  async add(name, overrides, pauseMs = PAUSE_MS) {
    const cluster = this.#cluster;
    await cluster.ask(cluster.running[0], (storage) => storage.createTopic(name, { overrides }));
    await cluster.pause(100);
    for (let index = 0; index < overrides.shards; index++) {
      const writer = {
        name,
        index,
        pauseMs,
        id: 1e9 + this.#writers.length,
        acknowledged: [],
        outageMs: 0,
        servedAt: cluster.clock.monotonic(),
      };
      this.#writers.push(writer);
      writer.done = this.#write(writer).catch((error) => cluster.violation(error.stack));
    }
  }

  /** The longest time that a shard of these topics has gone without an acknowledgement since the last call. */
  takeOutage(names) {
    const now = this.#cluster.clock.monotonic();
    let longest = { ms: 0, what: '' };
    for (const writer of this.#writers) {
      const ms = Math.round(Math.max(writer.outageMs, now - writer.servedAt));
      if (names.includes(writer.name) && ms > longest.ms)
        longest = { ms, what: `${writer.name}/${writer.index} (${writer.refusal})` };
      writer.outageMs = 0;
    }
    return longest;
  }

  /**
   * Call this when a fault ends. Within 30 s, every producer must get a new acknowledgement, and every running node
   * must be ready and be seen as healthy.
   */
  async expectService() {
    const cluster = this.#cluster;
    const since = cluster.clock.monotonic();
    let missing = [];
    const hasReturned = await cluster.within(SERVICE_RETURNS_MS, async () => {
      const waiting = this.#isStopping ? [] : this.#writers.filter(({ servedAt }) => servedAt <= since);
      missing = [
        ...waiting.map(({ name, index, refusal }) => `${name}/${index} accepts no records (${refusal})`),
        ...(await nodeProblems(cluster).catch((error) => [`cluster status fails (${error.message})`])),
      ];
      return missing.length === 0;
    });
    if (hasReturned) cluster.say(`service has returned after ${Math.round(cluster.clock.monotonic() - since)} ms`);
    else cluster.violation(`service has not returned 30 s after the fault: ${missing.join('; ')}`);
  }

  /**
   * Call this when the last fault ends. Checks that service returns, stops the producers, and checks that every shard
   * has exactly the acknowledged records.
   */
  async finish() {
    const cluster = this.#cluster;
    await this.expectService();
    this.#isStopping = true;
    await Promise.race([Promise.all(this.#writers.map(({ done }) => done)), cluster.pause(SERVICE_RETURNS_MS)]);
    for (const writer of this.#writers) {
      const { name, index, acknowledged } = writer;
      let found: string[] = [];
      const isRead = await cluster.within(SERVICE_RETURNS_MS, async () => {
        found = await this.#atOwner(cluster.pick(cluster.running), writer, readConfirmed).catch((error) => {
          writer.refusal = error.message;
          throw error;
        });
        return true;
      });
      if (!isRead || writer.isWaiting) cluster.violation(`${name}/${index} is unavailable: ${writer.refusal}`);
      else if (found.join() !== acknowledged.join())
        cluster.violation(`${name}/${index} has ${found.length} records, not the ${acknowledged.length} acknowledged`);
      if (cluster.violations.length > 0) return;
    }
  }

  async #write(writer) {
    const cluster = this.#cluster;
    for (let via = cluster.pick(cluster.running); !this.#isStopping || writer.isWaiting;) {
      const sequence = writer.acknowledged.length;
      const value = `r${sequence}`.padEnd(this.#recordBytes);
      const batches = [batch([value], { id: writer.id, sequence })];
      writer.isWaiting = true;
      try {
        const { base } = await this.#atOwner(via, writer, (shard) => shard.append(batches));
        const now = cluster.clock.monotonic();
        writer.acknowledged.push(`${base}:${value}`);
        writer.outageMs = Math.max(writer.outageMs, now - writer.servedAt);
        writer.servedAt = now;
        writer.isWaiting = false;
      } catch (error) {
        writer.refusal = error.message;
        if (error.isFromBootstrap) via = cluster.pick(cluster.ids);
      }
      await cluster.pause(cluster.random.next() * (writer.isWaiting ? PAUSE_MS : writer.pauseMs));
    }
  }

  async #atOwner(via, { name, index }, run) {
    const cluster = this.#cluster;
    const node = await cluster
      .ask(via, (storage) => {
        if (this.#leavesIsolated && storage.placement.isIsolated()) throw new Error(`node ${via} is isolated`);
        const owner = storage.ownerOf(storage.topic(name), index);
        if (owner.unavailable !== undefined) throw owner.unavailable;
        return owner.node;
      })
      .catch((error) => {
        throw Object.assign(new Error(error.message), { isFromBootstrap: true });
      });
    return await cluster.ask(node, (storage) => run(storage.ownShard(storage.topic(name), index)));
  }
}

async function nodeProblems(cluster) {
  const { nodes } = await cluster.status(cluster.running[0]);
  return [...cluster.machines.values()].flatMap(({ node, storage }) => {
    if (storage === undefined) return [];
    const { ready, problems } = storage.status();
    if (!ready) return `node ${node} is not ready (${problems.map(({ detail }) => detail)})`;
    const { state, impaired } = nodes.find(({ id }) => id === node) ?? { state: 'down' };
    if (impaired !== undefined) return `node ${node} is impaired (${impaired})`;
    return state === 'down' ? `node ${node} is seen as down` : [];
  });
}

/** Confirms ownership after reading, because a former owner with a stale view would return an outdated end offset. */
async function readConfirmed(shard) {
  const records = await readAll(shard);
  await shard.confirm();
  return records;
}
