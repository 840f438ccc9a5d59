import { patchOffsetAndEpoch } from '@robustmq/core';
import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

const SLOTS = 64;

export const mutant: Mutant = {
  name: "writes the previous append's bytes when its 64-slot ring has wrapped and is full",
  incident:
    "bus-queue #26: a ring's writer wrapped around between the index check and the read, so the slot returned the wrong entry",
  stage: 'engine',
  caughtBy: 'SHARD-003',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => {
    let [inFlight, settled] = [0, 0];
    let before: Uint8Array | undefined;
    return {
      append: (batches, options) => {
        const bytes = batches.length === 1 ? batches[0] : undefined;
        const last = before;
        before = bytes?.slice();
        inFlight++;
        const full = settled > 0 && inFlight === SLOTS && last !== undefined && last.length === bytes?.length;
        if (full) patchOffsetAndEpoch(last, options.base, 0);
        return writer.append(full ? [last] : batches, options).finally(() => {
          inFlight--;
          settled++;
        });
      },
    };
  }),
};

export default mutant.definition;
