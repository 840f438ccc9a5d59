/**
 * Runs the real `MappingHistory` of several nodes over one Meta and a model of the topics. Each request, response and
 * watch event waits until the simulation chooses it, so a seed decides how the nodes interleave and where they crash.
 */
import { setImmediate } from 'node:timers/promises';
import { StorageError, silentLogger } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { MappingHistory } from '../../src/mqtt/mapping/history.ts';
import { TopicMapping } from '../../src/mqtt/mapping/mapping.ts';
import { PERIOD_CODEC, PERIOD_PREFIX } from '../../src/mqtt/mapping/period-rows.ts';

const ROUND_MS = 30_000;
const NEVER = new Promise(() => {});

export class SimulatedCluster {
  readonly ids;
  /** The processes that are starting or running, by node id. */
  readonly nodes = new Map();
  /** By name. Each has one shard, whose log is `records` from `logStart` on. */
  readonly topics = new Map();
  /** What is in Meta, by number. */
  readonly rows = new Map();
  readonly warnings = [];
  conflicts = 0;
  /** Requests, responses and watch events that are on their way. */
  pending = [];
  /** Whether the next request of this kind fails. */
  fails = (_kind) => false;
  /** Called with each change that Meta has accepted. */
  onCommit = (_number, _before, _after) => {};
  readonly #meta = new MemoryMeta();
  #commits = 0;

  constructor(ids) {
    this.ids = ids;
  }

  start(id, { rules, catchAll }) {
    const node = { id, mapping: new TopicMapping(rules, catchAll), isRunning: false, isDead: false, timers: new Set() };
    this.nodes.set(id, node);
    MappingHistory.open(this.#contextOf(node), this.#metaOf(node), node.mapping).then(
      (history) => Object.assign(node, { history, isRunning: true }),
      (error) => {
        if (error.code !== 'META_UNAVAILABLE') throw error;
        this.crash(node);
      },
    );
    return node;
  }

  /** What the node has sent may still arrive. */
  crash(node) {
    node.isDead = true;
    if (this.nodes.get(node.id) === node) this.nodes.delete(node.id);
  }

  /** Unlike after a crash, the step that the node is in continues. */
  stop(node) {
    void node.history.close();
    this.nodes.delete(node.id);
  }

  /** Starts the node's next round, unless one is running. */
  tick(node) {
    for (const run of [...node.timers]) if (node.timers.delete(run)) run();
  }

  topic(name) {
    return this.topics.getOrInsertComputed(name, () => ({
      id: `id-${name}`,
      name,
      internal: false,
      records: [],
      logStart: 0,
    }));
  }

  async deliver(index) {
    this.pending.splice(index, 1)[0]();
    await setImmediate();
  }

  /** Runs a round on every node, and everything that follows from it. */
  async round() {
    for (const node of this.nodes.values()) this.tick(node);
    await setImmediate();
    for (let left = 100_000; this.pending.length > 0; left--) {
      if (left === 0) throw new Error('the nodes do not come to rest');
      await this.deliver(0);
    }
  }

  #turn() {
    return new Promise((resolve) => this.pending.push(resolve));
  }

  /** A request that fails may have had its effect. */
  async #request(node, kind, effect) {
    const failure = () => new StorageError(kind === 'meta' ? 'META_UNAVAILABLE' : 'CORRUPT', `${kind} failed`);
    await this.#turn();
    const outcome = this.fails(kind) ? Promise.reject(failure()) : Promise.try(effect);
    await Promise.allSettled([outcome]);
    await this.#turn();
    if (node.isDead) await NEVER;
    if (this.fails(kind)) throw failure();
    return outcome;
  }

  #metaOf(node) {
    const [meta, turn] = [this.#meta, () => this.#turn()];
    return {
      list: (options) => this.#request(node, 'meta', () => meta.list(options)),
      commit: (mutation) => this.#request(node, 'meta', () => this.#commit(mutation)),
      async *watch(options) {
        for await (const events of meta.watch(options)) {
          await turn();
          if (node.isDead) return;
          yield events;
        }
      },
    };
  }

  async #commit(mutation) {
    const result = await this.#meta.commit(mutation);
    if (!result.ok) {
      this.conflicts++;
      return result;
    }
    const { key, value } = mutation.puts?.[0] ?? { key: mutation.deletes[0] };
    const number = Number(key.slice(PERIOD_PREFIX.length));
    const [before, after] = [this.rows.get(number), value && PERIOD_CODEC.decode(value, key)];
    if (after === undefined) this.rows.delete(number);
    else this.rows.set(number, after);
    this.onCommit(number, before, after);
    return result;
  }

  #contextOf(node) {
    const shardOf = (topic) => ({
      index: 0,
      offsets: () =>
        this.#request(node, 'shard', () => ({ logStart: topic.logStart, committed: topic.records.length })),
    });
    const storage = {
      topic: (name) => this.topics.get(name),
      topicById: (id) => this.topics.get(id.slice('id-'.length)),
      topics: () => this.topics.values(),
      shards: (topic) => [shardOf(topic)],
      alterTopic: (name, changes) => this.#request(node, 'alter', () => Object.assign(this.topic(name), changes)),
      placement: {
        replicationOf: () => ({ brokers: this.ids }),
        nodes: () => this.ids.map((id) => ({ id, listeners: { 'brokers.mqtt.port': '' } })),
      },
    };
    const nodes = {
      serve(_, handler) {
        node.handler = handler;
        return () => (node.handler = undefined);
      },
      call: (to, _, request) =>
        this.#request(node, 'call', () => {
          const handler = this.nodes.get(to)?.handler;
          if (handler === undefined) throw new StorageError('NODE_DOWN', `node ${to} is down`);
          return handler(request, node.id);
        }),
    };
    // time stands still: requests fail instead of timing out, with errors that are not retried after a delay
    const timer = (ms, run) => {
      if (ms === ROUND_MS) node.timers.add(run);
      return { cancel: () => node.timers.delete(run) };
    };
    const warn = (fields) => this.warnings.push(fields);
    return {
      storage,
      nodes,
      node: { id: node.id },
      instance: 'mqtt',
      clock: { monotonic: () => 0, timer },
      random: { uuid: () => `commit-${this.#commits++}` },
      logger: { ...silentLogger, debug() {}, warn },
    };
  }
}
