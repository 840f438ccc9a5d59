import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { openLevelMeta } from '@robustmq/meta';
import { afterEach } from 'vitest';
import { FaultyLevel } from './faulty-level.ts';
import { lostResponseSuite, portSuite, put } from './port-suite.ts';

const cleanups = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function onLevel() {
  const dir = await mkdtemp(join(tmpdir(), 'robust-meta-'));
  cleanups.push(() => rm(dir, { recursive: true, force: true }));
  const db = new FaultyLevel(dir);
  const clock = new VirtualClock();
  const meta = await openLevelMeta({ dir, clock, database: () => db });
  cleanups.push(() => meta.close());
  const lose = () => {
    Object.assign(db, { fault: 'after', opens: false });
    return async () => {
      Object.assign(db, { fault: undefined, opens: true });
      while (meta.health().status !== 'ok') {
        await clock.advance(100);
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
  };
  return { meta, compact: () => manyCommits(meta), lose };
}

/** Forces compaction: both implementations keep at most the newest 4,000 changes in memory. */
async function manyCommits(meta) {
  await meta.commitEach(Array.from({ length: 4001 }, (_, i) => put(`id-${i}`, 'x', `${i}`)));
}

portSuite('memory', () => {
  const meta = new MemoryMeta();
  return { meta, compact: () => manyCommits(meta) };
});
portSuite('level', onLevel);
lostResponseSuite('level', onLevel);
