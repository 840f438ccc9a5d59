import {
  type Clock,
  isStorageError,
  type Nodes,
  noopMetrics,
  openInstance,
  openStorage,
  type Storage,
  StorageError,
  silentLogger,
} from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { Coordinators } from '../../../../brokers/kafka/src/coordinator/coordinators.ts';
import { DEFAULT_SETTINGS } from '../../../../brokers/kafka/src/settings.ts';
import { CoreClient } from '../../../../brokers/kafka/test/support/core-client.ts';
import { persistentEngine } from '../../../../core/test/sim/disks.ts';
import { MetaFaults } from '../../../../core/test/sim/faulty-meta.ts';
import { Process } from '../../../../core/test/sim/process.ts';
import { DEFAULTS } from '../../../../core/test/storage/harness.ts';
import type { Network, NodeConnection } from './client.ts';
import { ExactlyOnce } from './exactly-once.ts';

const NODES = [1, 2, 3];
const CHAOS_MS = 60_000;
/** Everything must finish within this time after the last fault. */
const RECOVERY_TIMEOUT_MS = 120_000;
const TIMEOUT_MS = { client: 2500, node: 1000 };
/**
 * The share of messages between nodes that are lost. Messages are delayed, duplicated and left unanswered at the same
 * rate.
 */
const FAULT_SHARE = 0.02;
const MAX_DELAY_MS = 6000;

interface SimulatedNode {
  readonly process: Process;
  readonly clock: Clock;
  readonly storage: Storage;
  readonly coordinators: Coordinators;
  readonly services: Map<string, Parameters<Nodes['serve']>[1]>;
}

/**
 * Runs the load on three nodes in one thread, on a virtual clock. Nodes are killed and paused, shards move, and
 * requests to end or verify transactions are lost, delayed or duplicated.
 */
export class Simulation implements Network {
  readonly #clock = new VirtualClock();
  readonly #meta = new MemoryMeta();
  readonly #random: SeededRandom;
  readonly #metaFaults: MetaFaults;
  readonly #bucket: Promise<unknown>;
  readonly #nodes = new Map<number, SimulatedNode>();

  constructor(seed: number) {
    const random = new SeededRandom(seed);
    this.#random = random;
    this.#metaFaults = new MetaFaults(random, this.#clock);
    const context = { config: { limitBytes: 2 ** 28 }, instance: 'bucket', random, metrics: noopMetrics };
    this.#bucket = memoryEngine.open({ ...context, health: () => {} });
  }

  /** @returns the number of transactions by outcome. @throws the first violation */
  async run(): Promise<Record<string, number>> {
    const load = new ExactlyOnce(this, this.#random);
    const done = this.#play(load);
    let isOver = false;
    void Promise.allSettled([done]).then(() => {
      isOver = true;
    });
    while (!isOver && this.#clock.monotonic() < CHAOS_MS + RECOVERY_TIMEOUT_MS) await this.#clock.advance(100);
    if (!isOver)
      throw new Error(`the simulation did not finish in time; transactions so far: ${JSON.stringify(load.counts)}`);
    await done;
    return load.counts;
  }

  pause(ms: number): Promise<void> {
    return sleep({ clock: this.#clock }, ms);
  }

  async connect(turn: number): Promise<NodeConnection> {
    const id = NODES[turn % NODES.length] ?? 1;
    const node = this.#liveNode(id);
    const client = new CoreClient({}, { ...node, id });
    return {
      call: (...request) =>
        this.#withTimeout(
          TIMEOUT_MS.client,
          this.#runOn(node, () => client.call(...request)),
        ),
      close: () => void this.#runOn(node, async () => client.connection.close('shutdown')),
    };
  }

  async #play(load: ExactlyOnce): Promise<void> {
    this.#metaFaults.calm = true;
    await initCluster(this.#meta, { id: 'sim', founder: 1, random: this.#random });
    await Promise.all(NODES.map((id) => this.#start(id)));
    await load.createTopics();
    await Promise.all([load.run(50), this.#chaos().then(() => load.stop())]);
    await load.consume();
  }

  async #chaos(): Promise<void> {
    this.#metaFaults.calm = false;
    for (; this.#clock.monotonic() < CHAOS_MS; await this.#sleepUpTo(3000)) {
      const id = this.#pick(NODES);
      const { process, storage } = this.#liveNode(id);
      const fault = this.#pick(['kill', 'pause', 'move', 'move', 'move']);
      if (fault === 'move') {
        const topic = this.#pick([...storage.topics()]);
        for (let index = 0; index < topic.shards; index++)
          void storage.moveShard(topic, index, this.#pick(NODES)).catch(() => {});
        continue;
      }
      if (fault === 'kill') process.kill();
      else process.pause();
      await this.#sleepUpTo(6000);
      if (fault === 'kill') await this.#start(id);
      else process.resume();
    }
    this.#metaFaults.calm = true;
    await this.pause(MAX_DELAY_MS);
  }

  async #start(id: number): Promise<void> {
    const process = new Process();
    const clock = process.clock(this.#clock, 0);
    const meta = this.#metaFaults.of(this.#meta, process);
    const world = { clock, meta, random: this.#random, logger: silentLogger, metrics: noopMetrics };
    const storage = await this.#openStorage(id, world, process).catch((error: unknown) => {
      if (!isStorageError(error, 'META_UNAVAILABLE')) throw error;
      process.kill();
    });
    if (storage === undefined) return this.#start(id);
    const services: SimulatedNode['services'] = new Map();
    const nodes: Nodes = {
      call: (to, service, request) => this.#send(process, to, (node) => node.services.get(service)(request, id)),
      serve: (service, handler) => {
        services.set(service, handler);
        return () => services.delete(service);
      },
    };
    const coordinators = new Coordinators({ ...world, storage, nodes, node: { id }, settings: DEFAULT_SETTINGS });
    coordinators.start();
    this.#nodes.set(id, { process, clock, storage, coordinators, services });
  }

  async #openStorage(node: number, world: object, process: Process): Promise<Storage> {
    const definition = persistentEngine('bucket', 'cluster', { ...world, engine: await this.#bucket, process });
    const { signal } = new AbortController();
    const instance = { ...world, instance: 'bucket', node, dir: '/nowhere', config: {}, signal };
    return openStorage({
      ...world,
      nodeId: node,
      engines: new Map([['bucket', await openInstance(definition, instance)]]),
      busy: () => 0,
      peers: (to) => ({
        ownShard: (topic, index) => {
          const remote =
            (method: string) =>
            (...args: unknown[]) =>
              this.#send(process, to, ({ storage }) => storage.ownShard(topic, index)[method](...args));
          const methods = ['endTransaction', 'offsets', 'read', 'append'].map((name) => [name, remote(name)]);
          return { ...Object.fromEntries(methods), ready: () => undefined, isNear: () => true };
        },
      }),
      policy: { rules: [], defaults: { ...DEFAULTS, engine: 'bucket' }, autoCreate: false },
      tuning: { maintenanceIntervalMs: 1000, deleteGraceMs: 1000 },
    });
  }

  /** Sends a request between nodes. */
  async #send<T>(from: Process, to: number, handle: (node: SimulatedNode) => Promise<T>): Promise<T> {
    await from.pass();
    const node = this.#liveNode(to);
    const injectsFault = (): boolean => !this.#metaFaults.calm && this.#random.next() < FAULT_SHARE;
    const never = new Promise<T>(() => {});
    const deliver = (ms: number): Promise<T> => this.#sleepUpTo(ms).then(() => this.#runOn(node, () => handle(node)));
    if (injectsFault()) deliver(MAX_DELAY_MS).catch(() => {});
    const answer = injectsFault()
      ? never
      : deliver(injectsFault() ? MAX_DELAY_MS : 3).then((result) => (injectsFault() ? never : result));
    const response = this.#withTimeout(TIMEOUT_MS.node, answer);
    await Promise.allSettled([response]);
    await from.pass();
    return response;
  }

  async #runOn<T>({ process }: SimulatedNode, work: () => Promise<T>): Promise<T> {
    await process.pass();
    try {
      return await work();
    } finally {
      await process.pass();
    }
  }

  async #withTimeout<T>(ms: number, answer: Promise<T>): Promise<T> {
    if (await settlesWithin(this.#clock, ms, answer)) return answer;
    throw new StorageError('TIMEOUT', 'no answer');
  }

  #liveNode(id: number): SimulatedNode {
    const node = this.#nodes.get(id);
    if (node === undefined || node.process.isDead) throw new StorageError('NODE_DOWN', 'connection refused');
    return node;
  }

  #sleepUpTo(ms: number): Promise<void> {
    return this.pause(this.#random.next() * ms);
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.next() * items.length)] as T; // never called with an empty list
  }
}
