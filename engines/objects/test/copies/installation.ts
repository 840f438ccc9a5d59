/** One or three simulated nodes whose disks can be copied, with the startup steps that a server has for stores. */
import { noopMetrics } from '@robustmq/core';
import { StoreLeases } from '@robustmq/core/internal/engine';
import { inspectSegment, readChunk, resumeFromBackup } from '@robustmq/core/internal/recovery';
import { sleep } from '@robustmq/core/internal/runtime';
import memoryEngine from '@robustmq/engine-memory';
import { segmentCodec } from '../../../../core/src/chain/chain.ts';
import { POLICY, YearCluster } from '../year/cluster.ts';

/** With all warnings in one list, as a server shows them. */
export function statusOf(storage) {
  const { notices, ...status } = storage.status();
  return { ...status, warnings: [...status.warnings, ...notices] };
}

export class Installation extends YearCluster {
  size = 1;
  /** The rule that is left out, to show that the simulation needs it. */
  without?: 'leases' | 'resume';
  readonly #place = this.random.uuid();
  host = 'one';
  /** If set, a node without the disk `hot` runs the takeover, and calls this before each request for that disk. */
  beforeRemoteCall?: () => void;
  /** By segment id, the changes that rebuild it on a copy of the disk. */
  readonly #history = new Map();

  async format(): Promise<void> {
    const config = { limitBytes: 2 ** 30 };
    const disk = await memoryEngine.open({ ...this, config, metrics: noopMetrics, instance: 'hot', health: () => {} });
    const recorded = (id, method, ...parts) => this.#history.get(id)?.push([method, ...parts]);
    this.hot = {
      incarnation: 'disk',
      list: (options) => disk.list(options),
      openReader: (id) => disk.openReader(id),
      delete: (id) => disk.delete(id).then(() => void this.#history.delete(id)),
      recover: (id, options) => disk.recover(id, options).finally(() => recorded(id, 'seal')),
      ingest: async (id, options, batches) => {
        const chunks = await Array.fromAsync(batches, (chunk) => Buffer.from(chunk));
        this.#history.set(id, [['ingest', options, chunks]]);
        return await disk.ingest(id, options, chunks);
      },
      create: async (id, options) => {
        const writer = await disk.create(id, options);
        const [append, seal] = [writer.append.bind(writer), writer.seal.bind(writer)];
        this.#history.set(id, [['create', options]]);
        writer.append = (batches, more) =>
          append(batches, more).finally(() => recorded(id, 'append', structuredClone(batches), more));
        writer.seal = () => seal().finally(() => recorded(id, 'seal'));
        return writer;
      },
    };
  }

  /** A volume snapshot of all nodes. It uses the same stores. */
  async copy(): Promise<Installation> {
    const { size, without, stores } = this;
    const copy = Object.assign(new Installation(this.random, {}, this.clock), { size, without, stores });
    await copy.format();
    for (const row of await this.rows()) await copy.meta.commit({ id: this.random.uuid(), puts: [row] });
    for (const [id, [[begin, ...parts], ...changes]] of this.#history) {
      const writer = await copy.hot[begin](id, ...parts);
      for (const [method, ...given] of changes) if (writer.offsets?.().sealed === false) await writer[method](...given);
    }
    return copy;
  }

  override start(node: number, takeOverBefore?) {
    const place = this.#place + node;
    const extend = (world) =>
      this.without === 'leases'
        ? world
        : { ...world, storeLeases: new StoreLeases({ ...world, node, place, host: this.host, takeOverBefore }) };
    const prepare = async ({ engines }, world) => {
      const resume = async (backup) => {
        if (this.without === 'resume') return;
        const access = { ...world, policy: POLICY, engines, ...backup, stores: await this.tiers() };
        await resumeFromBackup(this.beforeRemoteCall ? await this.#fromOtherNode(access, node) : access);
      };
      if (!takeOverBefore || !world.storeLeases) return;
      const finished = world.storeLeases.finishTakeOver(resume);
      // the wait for a node that is down is as long as the clock's limit for one call
      if (this.beforeRemoteCall) await this.clock.run(Promise.race([finished, sleep(this, 120_000)]));
      await this.clock.run(finished);
    };
    return super.start(node, { extend, prepare });
  }

  async #fromOtherNode(access, node: number) {
    for (const { key, value } of await this.rows('chain/')) {
      const row = { ...segmentCodec.decode(value, key), node };
      if (row.instance === 'hot')
        await this.meta.commit({ id: this.random.uuid(), puts: [{ key, value: segmentCodec.encode(row) }] });
    }
    const remote = (serve) => async (_node, query) => {
      this.beforeRemoteCall();
      return await serve({ ...access, nodeId: node }, query);
    };
    const hot = { ...access.engines.get('hot'), engine: { incarnation: 'another disk' } };
    const engines = new Map(access.engines).set('hot', hot);
    return { ...access, nodeId: node + 1, engines, inspectOn: remote(inspectSegment), readOn: remote(readChunk) };
  }

  async boot(takeOverBefore?: number): Promise<void> {
    for (let node = 1; node <= this.size; node++) await this.start(node, takeOverBefore);
  }

  kill(): void {
    for (const { process } of this.nodes.values()) process.kill();
  }

  pass(ms: number): Promise<void> {
    return this.clock.run(sleep(this, ms));
  }
}
