/** Scheduled snapshots of a simulated cluster, into a store that counts its requests. */
import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import {
  foldersIn,
  newestSnapshot,
  restoreSnapshot,
  SnapshotSchedule,
  snapshotsIn,
  TopicRestores,
} from '@robustmq/core/internal/snapshot';
import { readSchedule } from '../../../../core/src/snapshot/scheduled/row.ts';
import { POLICY, type YearCluster } from '../year/cluster.ts';
import { DAY, MINUTE } from '../year/skipping-clock.ts';

export class Backup {
  readonly cluster: YearCluster;
  readonly id: string;
  readonly files: Map<string, Uint8Array>;
  readonly #schedules = new Map();
  readonly #restores = new Map();
  requests = 0;
  bytesPut = 0;
  /** Runs before each request, and may throw or wait. */
  before = (_method, _name): unknown => undefined;

  /** What a copy of a topic finds on each disk. */
  roomBytes = Infinity;
  /** Wraps each snapshot with its upkeep. */
  around = (run) => run();

  /** Must precede the start of the nodes. */
  constructor(cluster: YearCluster, settings = {}, files = new Map()) {
    this.cluster = cluster;
    this.id = cluster.random.uuid();
    this.files = files;
    cluster.started = (node, world) => this.#start(node, world, settings);
  }

  store(pass = (): unknown => undefined) {
    const { files } = this;
    const request = (method, apply) => async (name, bytes?) => {
      await pass();
      await this.before(method, name);
      this.requests++;
      return apply(name, bytes);
    };
    return {
      where: 'backup',
      put: request('put', (name, bytes) => {
        this.bytesPut += bytes.length;
        files.set(name, Buffer.from(bytes));
      }),
      get: request('get', (name) => files.get(name)),
      delete: request('delete', (name) => void files.delete(name)),
      list: request('list', (folder) => {
        const inside = [...files.keys()].filter((name) => name.startsWith(folder));
        return [...new Set(inside.map((name) => name.slice(folder.length).split('/')[0]))];
      }),
      close: async () => {},
    };
  }

  async row() {
    return (await readSchedule(this.cluster.meta)).row;
  }

  async snapshots(cluster?) {
    return await snapshotsIn(await foldersIn(this.store(), cluster));
  }

  /** A node's restores of single topics. */
  restores(node = this.cluster.running[0]) {
    return this.#restores.get(node.id);
  }

  /** Waits for the end of a topic's restore, and for the nodes to see its result. */
  async ended(name: string) {
    for (;;) {
      const status = await this.restores().status(name);
      await sleep(this.cluster, 500);
      if (status.state !== 'running') return status;
    }
  }

  restoreTopic(topic: string, options = {}, node?) {
    const started = this.restores(node).start({ topic, ...options });
    return this.cluster.clock.run(started.then(({ name }) => this.ended(name)));
  }

  /** Restores a node from copies of all stores. It takes scheduled snapshots too. */
  async restored({
    until = Infinity,
    from = undefined,
    takesOver = true,
    findsDamage = false,
    files = new Map(this.files),
    attempt = (restore, _cluster) => restore(),
  } = {}) {
    const cluster = await this.cluster.withCopiedStores(this.cluster.random);
    const { clock } = cluster;
    const backup = new Backup(cluster, {}, files);
    const chosen = newestSnapshot(await backup.snapshots(from), until);
    let unrestored = [];
    const restore = async () => {
      const report = (found) => {
        unrestored = found;
      };
      const mode = { takesOver, isLatest: until === Infinity, findsDamage, report };
      const continuation = { ...mode, tiers: await clock.run(cluster.tiers()) };
      const openEngines = async () => (await cluster.openEngines(1, undefined, (opening) => opening)).node.engines;
      const { signal } = new AbortController();
      await clock
        .run(restoreSnapshot({ ...cluster, ...chosen, policy: POLICY, signal, continuation, openEngines }))
        .finally(() => cluster.nodes.get(1)?.process.kill());
    };
    await attempt(restore, cluster);
    await cluster.start(1);
    return { cluster, backup, unrestored, manifest: chosen.manifest };
  }

  #start({ id, storage, engines, process }, world, settings): void {
    const peer = (other) => {
      const found = this.cluster.running.find((node) => node.id === other);
      if (found === undefined) throw new StorageError('NODE_DOWN', `node ${other} is down`);
      return found;
    };
    const archives = [...this.cluster.stores.keys()].map((name) => [name, engines.get(name).engine.incarnation]);
    const schedule = new SnapshotSchedule({
      ...world,
      storage,
      node: id,
      cluster: this.id,
      server: 'test',
      everyMs: MINUTE,
      keepMs: 7 * DAY,
      copiesArchives: false,
      ...settings,
      signal: new AbortController().signal,
      engines: async () => ({ archives: Object.fromEntries(archives) }),
      withStore: (run) => this.around(() => run(this.store(() => process.pass()))),
      isWorking: async (other) => this.#schedules.get(peer(other).id).isWorking,
      async ask(request) {
        await process.pass();
        const ids = new Set([id, ...storage.placement.nodes().map((node) => node.id)]);
        return [...ids].map((other) => peer(other).storage.pauseForSnapshot(request));
      },
    });
    this.#schedules.set(id, schedule);
    void schedule.run();
    const restores = new TopicRestores({
      storage,
      cluster: this.id,
      mayRun: true,
      signal: new AbortController().signal,
      withStore: (run) => run(this.store(() => process.pass())),
      restoreState: async () => [],
      passedReaders: async () => [],
      roomOn: async () => this.roomBytes,
    });
    this.#restores.set(id, restores);
    void restores.run();
  }
}
