import type { SegmentReader, SegmentState } from '@robustmq/core';
import { broken, MEMORY, type Mutant, override } from '../mutant.ts';

/** Shared by all instances and keyed only by segment id. */
const states = new Map<string, SegmentState>();

function knowing(reader: SegmentReader, id: string): Partial<SegmentReader> {
  return { state: async () => states.get(id) ?? (await reader.state()) };
}

export const mutant: Mutant = {
  name: 'keeps the states of all its instances in one variable',
  incident:
    'cacheable #742: calls on their way were kept by their key in one map for all caches of a process, and one cache gave out what was in the other',
  stage: 'engine',
  caughtBy: 'SHARD-301',
  alsoFails: [],
  definition: broken(MEMORY, (engine) => ({
    create: async (id, options) => {
      const writer = await engine.create(id, options);
      states.set(id, options.state.slice());
      return override(writer, knowing(writer, id));
    },
    ingest: async (id, options, batches) => {
      const result = await engine.ingest(id, options, batches);
      states.set(id, options.state.slice());
      return result;
    },
    openReader: async (id) => {
      const reader = await engine.openReader(id);
      return override(reader, knowing(reader, id));
    },
  })),
};

export default mutant.definition;
