/** Nodes with the real core and object engine, and the default settings of the configuration schema. */
import { defineEngine, ENGINE_API_VERSION, noopMetrics, openInstance, openStorage, silentLogger } from '@robustmq/core';
import { manifestToRestore, openArchive, restoreArchive } from '@robustmq/core/internal/archive';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { headCodec, segmentCodec } from '../../../../core/src/chain/chain.ts';
import { CORE_SCHEMA } from '../../../../core/src/config/schema.ts';
import { rowsOf } from '../../../../core/src/meta/rows-of.ts';
import { persistentEngine } from '../../../../core/test/sim/disks.ts';
import { Process } from '../../../../core/test/sim/process.ts';
import { engineInfos } from '../../../../core/test/storage/harness.ts';
import { openObjectArchive } from '../../src/archive.ts';
import { objectCodec, objectKey, pointerCodec, segmentCodec as storedSegmentCodec } from '../../src/meta/rows.ts';
import { openObjects } from '../../src/open.ts';
import { MAX_BATCH_BYTES, OBJECT_PROPERTIES } from '../../src/settings.ts';
import { backendOf, fileBackendOf } from '../support/backend.ts';
import { Bucket } from '../support/bucket.ts';
import { NO_FAULTS } from '../support/fault-profile.ts';
import { MemoryFiles } from '../support/memory-files.ts';
import { MemoryStore } from '../support/memory-store.ts';
import { defaultsOf, settingsOf } from '../support/settings.ts';
import { SkippingClock } from './skipping-clock.ts';

export const DEFAULTS = defaultsOf(CORE_SCHEMA.properties) as { defaults; storage };
export const POLICY = { rules: [], defaults: { ...DEFAULTS.defaults, engine: 'hot' }, autoCreate: false };
const HDFS_FILE_BYTES = 2 ** 27;
const NO_DELAY = { timer: (_ms, run) => ({ cancel: () => {}, started: queueMicrotask(run) }) };

// every node scans these rows in every step, and parsing them again would take a fifth of the run
for (const codec of [objectCodec, pointerCodec, storedSegmentCodec]) {
  const { decode } = codec;
  const decoded = new WeakMap();
  codec.decode = (value, key) => decoded.get(value) ?? decoded.set(value, decode(value, key)).get(value);
}

/** A bucket, as on S3 and Azure, or a file store, as on HDFS. */
export type StoreKind = 'objects' | 'files';

/** A process that can be killed or frozen just before any of its calls to Meta, a store or a disk. */
class CrashingProcess extends Process {
  callsLeft = Number.POSITIVE_INFINITY;
  onLastCall: 'kill' | 'pause' = 'kill';

  override pass() {
    if (this.callsLeft-- === 0) {
      this.callsLeft = Number.POSITIVE_INFINITY;
      this[this.onLastCall]();
    }
    return super.pass();
  }
}

/** The instance `hot` stands in for the journal: all nodes share it, and it never fails. */
export class YearCluster {
  readonly clock: SkippingClock;
  readonly meta = new MemoryMeta();
  readonly random;
  /** By instance name. */
  readonly stores = new Map();
  readonly nodes = new Map();
  logger = silentLogger;
  hot;
  started = (_node, _world) => {};
  /** Of the restore that created this cluster. */
  report;

  constructor(random, kinds: Readonly<Record<string, StoreKind>>, clock = new SkippingClock(random)) {
    this.random = random;
    this.clock = clock;
    for (const [name, kind] of Object.entries(kinds))
      this.stores.set(name, { kind, bucket: new Bucket(this), weather: NO_FAULTS, requests: 0, byMethod: {} });
  }

  get running() {
    return [...this.nodes.values()].filter(({ process, storage }) => storage !== undefined && process.isRunning);
  }

  async found(size: number): Promise<void> {
    await initCluster(this.meta, { id: 'year', founder: 1, random: this.random });
    for (let id = 1; id <= size; id++) await this.start(id);
    await this.clock.advance(2000);
  }

  async openEngines(id: number, extend = (world) => world, wait = (opening) => this.clock.run(opening)) {
    const { random } = this;
    const process = new CrashingProcess();
    const node = { id, process, engines: new Map(), storage: undefined };
    this.nodes.set(id, node);
    const clock = process.clock(this.clock, 0);
    const world = extend({ clock, random, meta: gated(this.meta, process), logger: this.logger, metrics: noopMetrics });
    const limits = { config: { limitBytes: 2 ** 30 }, instance: 'hot', health: () => {} };
    this.hot ??= await memoryEngine.open({ ...world, ...limits });
    const hot = persistentEngine('hot', 'cluster', { engine: this.hot, clock: NO_DELAY, random, process });
    const open = async (instance, definition, config) => {
      const options = { ...world, instance, config, node: id, dir: '/nowhere', signal: new AbortController().signal };
      node.engines.set(instance, await wait(openInstance(definition, options)));
    };
    await open('hot', hot, {});
    for (const name of this.stores.keys()) await open(name, objectEngine(this.#backend(name, process)), settingsOf());
    return { node, world };
  }

  /** `extend` adds to the context of engines, and `prepare` runs between their start and that of the storage. */
  async start(id: number, { extend = (world) => world, prepare = async (_node, _world) => {} } = {}) {
    const { node, world } = await this.openEngines(id, extend);
    await prepare(node, world);
    node.storage = await this.clock.run(
      openStorage({
        ...world,
        nodeId: id,
        engines: node.engines,
        peers: (other) => this.running.find((peer) => peer.id === other)?.storage,
        policy: POLICY,
        tuning: DEFAULTS.storage,
        busy: () => 0,
      }),
    );
    this.started(node, world);
    return node;
  }

  /** The shard on its owner, unless that node is down. */
  shard(topicName: string, index: number) {
    const owner = this.ownerOf(topicName, index);
    const node = this.running.find(({ id }) => id === owner);
    return node && { shard: node.storage.shard(node.storage.topic(topicName), index), process: node.process };
  }

  ownerOf(topicName: string, index: number): number {
    const [{ storage }] = this.running;
    return storage.ownerOf(storage.topic(topicName), index).node;
  }

  /** Reads Meta, so that looking does not open a shard. */
  async logStart(topicId: string, index: number): Promise<number> {
    const found = await this.meta.get(`shard/${topicId}/${index}`);
    return found === undefined ? 0 : headCodec.decode(found.value, found.key).logStart;
  }

  /** The segments of the shards with this prefix, with `shard` as `<topic id>/<index>`. */
  async segments(prefix = '') {
    return (await this.rows(`chain/${prefix}`)).map(({ key, value }) => ({
      ...segmentCodec.decode(value, key),
      shard: key.slice('chain/'.length, key.lastIndexOf('/')),
    }));
  }

  /** Whether the object's upload was never committed. */
  async isInterrupted(instance: string, key: string): Promise<boolean> {
    const found = await this.meta.get(`engines/${instance}/${objectKey(key.slice(key.indexOf('/') + 1))}`);
    const row = found && objectCodec.decode(found.value, found.key);
    return row?.state !== 'stored';
  }

  async archived() {
    return (await this.segments()).filter(({ state, instance }) => state === 'SEALED' && this.stores.has(instance));
  }

  rows(prefix = '') {
    return Array.fromAsync(rowsOf(this.meta, prefix));
  }

  async withCopiedStores(random): Promise<YearCluster> {
    const copy = new YearCluster(random, Object.fromEntries([...this.stores].map(([name, { kind }]) => [name, kind])));
    await copy.clock.skipTo(this.clock.monotonic());
    for (const [instance, { bucket }] of this.stores)
      for (const [key, object] of bucket.objects) copy.stores.get(instance).bucket.objects.set(key, object);
    return copy;
  }

  /** Restores a new single node from copies of the stores. */
  async restored(random, options = {}, into?: YearCluster): Promise<YearCluster> {
    const copy = into ?? (await this.withCopiedStores(random));
    const { clock, meta } = copy;
    const tiers = await clock.run(copy.tiers());
    const [first, ...otherTiers] = random.next() < 0.5 ? tiers : tiers.toReversed();
    const stores = [...this.stores.keys()].map((name) => [name, objectEngine(undefined)]);
    const engines = engineInfos({ hot: memoryEngine, ...Object.fromEntries(stores) });
    copy.report = await clock.run(
      restoreArchive({ ...first, ...options, otherTiers, meta, clock, random, engines, defaultEngine: 'hot' }),
    );
    await copy.start(1);
    return copy;
  }

  /** Runs a method of a node's `RestoreChecks`. */
  check(method = 'request', node = this.running[0]) {
    const { clock, random } = this;
    const open = async (name, signal) => {
      const ctx = { config: settingsOf(), clock, random, logger: silentLogger, signal };
      const cluster = node.engines.get(name).engine.incarnation;
      const reader = await openArchive(objectEngine(this.#backend(name, new Process())), name, { ...ctx, cluster });
      signal.addEventListener('abort', () => reader.close());
      return reader;
    };
    return node.storage.services.restoreChecks[method](open);
  }

  async tiers() {
    const { clock, random } = this;
    const ctx = { config: settingsOf(), clock, random, logger: silentLogger, signal: new AbortController().signal };
    const tiers = [];
    for (const instance of this.stores.keys()) {
      const reader = await openObjectArchive(ctx, this.#backend(instance, new Process()));
      tiers.push({
        instance,
        incarnation: reader.cluster,
        reader,
        manifest: await manifestToRestore(reader, instance),
      });
    }
    return tiers;
  }

  #backend(name: string, process: Process) {
    const store = this.stores.get(name);
    const Client = store.kind === 'files' ? MemoryFiles : MemoryStore;
    // the store's own clock, because a request can arrive after its process has died
    const client = new (class extends Client {
      protected override async request(method, key, options, apply) {
        await process.pass();
        store.requests++;
        store.byMethod[method] = (store.byMethod[method] ?? 0) + 1;
        this.weather = store.weather;
        return await super.request(method, key, options, apply);
      }
    })({ bucket: store.bucket, clock: this.clock, random: this.random });
    return client instanceof MemoryFiles ? fileBackendOf(client, HDFS_FILE_BYTES) : backendOf(client);
  }
}

function objectEngine(backend) {
  return defineEngine({
    apiVersion: ENGINE_API_VERSION,
    name: 'objects',
    version: '0.0.0',
    capabilities: { durability: 'object-store', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
    configSchema: { type: 'object', additionalProperties: false, properties: OBJECT_PROPERTIES },
    open: (ctx) => openObjects(ctx, backend),
    openArchive: (ctx) => openObjectArchive(ctx, backend),
  });
}

function gated(meta, process: CrashingProcess) {
  const gate = (method: string) => async (argument) => {
    await process.pass();
    return await meta[method](argument);
  };
  return {
    ...Object.fromEntries(['get', 'list', 'commit', 'commitEach'].map((method) => [method, gate(method)])),
    async *watch(options) {
      for await (const events of meta.watch(options)) {
        if (process.isDead) break;
        if (!process.isRunning) await process.pass();
        yield events;
      }
      if (process.isDead) await process.pass();
    },
  };
}
