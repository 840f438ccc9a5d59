import type { SegmentCheckpoint } from '@robustmq/core';
import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: "stores the previous checkpoint's state with each checkpoint",
  incident:
    "RedisRaft #43 (Jepsen, 2020): after several kills, a node's snapshot and log no longer matched, and it could not start",
  stage: 'engine',
  caughtBy: 'SHARD-304',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => {
    let before: Uint8Array | undefined;
    return {
      checkpoint: async ({ at, state }: SegmentCheckpoint) => {
        await writer.checkpoint?.({ at, state: before ?? state });
        before = Uint8Array.from(state);
      },
    };
  }),
};

export default mutant.definition;
