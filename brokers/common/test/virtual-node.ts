import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock, systemRandom } from '@robustmq/core';
import { scopedMeta } from '@robustmq/core/internal/engine';
import { folderOf, restoreSnapshot, takeSnapshot } from '@robustmq/core/internal/snapshot';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished } from 'vitest';
import { durableMemoryEngine } from '../../../core/test/storage/durable-memory-engine.ts';
import { DEFAULTS, openInstanceOf, openNode } from '../../../core/test/storage/harness.ts';
import { DAY, SkippingClock } from '../../../engines/objects/test/year/skipping-clock.ts';
import { directoryStore } from '../../../server/src/features/snapshots/directory-store.ts';

const STEPS_PER_MONTH = 10;

/** Storage in virtual time, with a store that can hang. */
export class VirtualNode {
  readonly clock = new SkippingClock(new SeededRandom(1));
  readonly meta = new MemoryMeta();
  storage;
  #outage;

  static async open(prepare?, defaults = {}) {
    const node = new VirtualNode();
    const { meta, clock } = node;
    const engine = durableMemoryEngine();
    const open = async (ctx) => node.#withOutages(await engine.open(ctx));
    const engines = new Map([
      ['memory', await openInstanceOf({ ...engine, open }, 'memory', new MemoryMeta(), undefined, clock)],
    ]);
    await prepare?.(meta, engines);
    node.storage = (await clock.run(openNode({ meta, engines, clock, defaults }))).storage;
    return node;
  }

  contextOf(instance) {
    const { storage, clock, meta } = this;
    return { storage, clock, instance, node: { id: 1 }, meta: scopedMeta(meta, `brokers/${instance}/`) };
  }

  shard(name) {
    return this.storage.shard(this.storage.topic(name), 0);
  }

  /** Holds these calls of the store until the returned function is called. */
  hang(...calls) {
    const { promise, resolve } = Promise.withResolvers();
    this.#outage = { calls, promise };
    return () => {
      this.#outage = undefined;
      resolve();
    };
  }

  /** Restores a snapshot of this node into a new one. */
  async restored() {
    const { storage, meta, clock } = this;
    const path = await mkdtemp(join(tmpdir(), 'robust-restore-'));
    onTestFinished(() => rm(path, { recursive: true }));
    const world = { clock: systemClock, random: systemRandom, signal: new AbortController().signal };
    const store = directoryStore(path, systemRandom);
    const ask = async (request) => [storage.pauseForSnapshot(request)];
    await clock.advance(1000);
    const manifest = await takeSnapshot({
      ...world,
      storage,
      meta,
      ask,
      store,
      cluster: systemRandom.uuid(),
      server: 'test',
    });
    const folder = await folderOf(store, manifest.name);
    const policy = { rules: [], defaults: DEFAULTS, autoCreate: true };
    return VirtualNode.open((meta, engines) =>
      restoreSnapshot({ ...world, folder, manifest, meta, policy, openEngines: async () => engines }),
    );
  }

  /** Runs `step` every three days, and compares the fourth month with the second. `step` may return further sizes. */
  async expectNoGrowth(step) {
    const { clock } = this;
    const peaks = [{}, {}, {}, {}];
    for (let at = 0; at < peaks.length * STEPS_PER_MONTH; at++) {
      const more = await clock.run(step(at));
      await clock.advance(1000);
      await clock.skipTo(((at + 1) * 30 * DAY) / STEPS_PER_MONTH);
      const peak = peaks[Math.floor(at / STEPS_PER_MONTH)];
      for (const [name, size] of Object.entries({ ...more, ...(await this.#sizes()) }))
        peak[name] = Math.max(peak[name] ?? 0, size);
    }
    // steady growth would double a size, and a late compaction adds a third
    for (const [name, size] of Object.entries(peaks[3])) expect(size, name).toBeLessThanOrEqual(1.5 * peaks[1][name]);
  }

  async #sizes() {
    const { entries } = await this.meta.list({ prefix: '', limit: 1000 });
    const sizes = { timers: this.clock.pending, metaBytes: entries.reduce((sum, { value }) => sum + value.length, 0) };
    for (const topic of this.storage.topics())
      sizes[topic.name] = this.storage
        .shards(topic)
        .flatMap(({ log }) => log.rows)
        .reduce((sum, { bytes }) => sum + bytes, 0);
    return sizes;
  }

  #withOutages(target) {
    for (const name of ['create', 'openReader', 'read', 'append']) {
      const call = target[name]?.bind(target);
      if (call === undefined) continue;
      target[name] = async (...args) => {
        if (this.#outage?.calls.includes(name)) await this.#outage.promise;
        const result = await call(...args);
        return name === 'create' || name === 'openReader' ? this.#withOutages(result) : result;
      };
    }
    return target;
  }
}
