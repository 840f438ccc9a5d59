import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished } from 'vitest';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';
import { openInstanceOf, openMemoryInstance, openNode } from '../storage/harness.ts';
import { mirrorOn } from './source-log.ts';

/** A node with the mirror `t`, and without periodic maintenance. `crash` restarts it without a drain. */
export async function openWorld(settings = {}, options = {}) {
  const meta = new MemoryMeta();
  const engines = new Map([['memory', await openMemoryInstance('memory', meta)]]);
  const world = {
    meta,
    async replaceDisk() {
      engines.set('disk', await openInstanceOf(durableMemoryEngine(), 'disk', new MemoryMeta()));
      world.engine = engines.get('disk').engine;
    },
    async crash() {
      await world.storage?.close();
      const tuning = { maintenanceIntervalMs: 3_600_000, deleteGraceMs: 0 };
      const { storage } = await openNode({ meta, engines, defaults: { engine: 'disk' }, tuning, ...options });
      Object.assign(world, await mirrorOn(storage, 't', settings));
    },
    /** Runs `work`, and crashes at its nth commit to Meta. @returns false if it made fewer */
    async crashAtCommit(count, work) {
      const commit = meta.commit.bind(meta);
      const reached = Promise.withResolvers();
      let left = count;
      meta.commit = (mutation) => {
        if (--left > 0) return commit(mutation);
        reached.resolve(true);
        return new Promise(() => {});
      };
      const isReached = await Promise.race([reached.promise, work().then(() => false)]);
      await world.storage.close();
      meta.commit = commit;
      await world.crash();
      return isReached;
    },
  };
  await world.replaceDisk();
  await world.crash();
  onTestFinished(() => world.storage.close());
  return world;
}

export const failsWith = (code, promise) => expect(promise).rejects.toMatchObject({ code });
