import type { EngineDefinition, FileSystem } from '@robustmq/core';
import localFile from '@robustmq/engine-local-file';
import type { Mutant } from '../mutant.ts';

const correctEngine = localFile as EngineDefinition; // the suite builds the config from the engine's schema

function with32BitPositions(fs: FileSystem): FileSystem {
  return {
    ...fs,
    open: async (path, flags) => {
      const file = await fs.open(path, flags);
      return {
        read: (into, offset, length, position) => file.read(into, offset, length, position % 2 ** 32),
        write: (bytes, position) => file.write(bytes, position),
        datasync: () => file.datasync(),
        truncate: (length) => file.truncate(length),
        size: () => file.size(),
        close: () => file.close(),
      };
    },
  };
}

export const mutant: Mutant = {
  name: 'stores file positions in 32 bits',
  incident:
    'Redpanda #1443: an index stored positions in 32 bits, but some segments exceeded 4 GiB, so readers jumped back into the middle of an old batch',
  stage: 'engine',
  caughtBy: 'SHARD-299',
  alsoFails: [],
  definition: { ...correctEngine, open: (ctx) => correctEngine.open({ ...ctx, fs: with32BitPositions(ctx.fs) }) },
};

export default mutant.definition;
