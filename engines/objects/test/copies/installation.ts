/** One or three simulated nodes whose disks can be copied, with the startup steps that a server has for stores. */
import { noopMetrics, sleep } from '@robustmq/core';
import { resumeFromBackup, StoreLeases } from '@robustmq/core/internal';
import memoryEngine from '@robustmq/engine-memory';
import { POLICY, YearCluster } from '../year/cluster.ts';

export class Installation extends YearCluster {
  size = 1;
  /** The rule that is left out, to show that the simulation needs it. */
  without?: 'leases' | 'resume';
  readonly #place = this.random.uuid();
  /** By segment id, the changes that rebuild it on a copy of the disk. */
  host = 'one';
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
      const resume = async (takeovers) => {
        if (this.without !== 'resume')
          await resumeFromBackup({ ...world, policy: POLICY, engines, takeovers, stores: await this.tiers() });
      };
      if (takeOverBefore && world.storeLeases) await this.clock.run(world.storeLeases.finishTakeOver(resume));
    };
    return super.start(node, { extend, prepare });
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
