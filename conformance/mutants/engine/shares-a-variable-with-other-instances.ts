import type { SegmentReader, SegmentState } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant, override } from '../mutant.ts';

/** Shared by all instances and keyed only by segment id. */
const states = new Map<string, SegmentState>();

function withSharedState(reader: SegmentReader, id: string): Partial<SegmentReader> {
  return { state: async () => states.get(id) ?? (await reader.state()) };
}

export const mutant: Mutant = {
  name: 'shares one map of segment states among all its instances',
  incident:
    "cacheable #742: in-flight calls were stored by key in one map for all caches in a process, so one cache returned another's values",
  stage: 'engine',
  caughtBy: 'SHARD-301',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    create: async (id, options) => {
      const writer = await engine.create(id, options);
      states.set(id, options.state.slice());
      return override(writer, withSharedState(writer, id));
    },
    ingest: async (id, options, batches) => {
      const result = await engine.ingest(id, options, batches);
      states.set(id, options.state.slice());
      return result;
    },
    openReader: async (id) => {
      const reader = await engine.openReader(id);
      return override(reader, withSharedState(reader, id));
    },
  })),
};

export default mutant.definition;
