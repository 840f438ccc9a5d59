import type { EngineDefinition, FileSystem } from '@robustmq/core';
import localFile from '@robustmq/engine-local-file';
import type { Mutant } from '../mutant.ts';

const sound = localFile as EngineDefinition; // the suite builds the config from the engine's schema

function cut(fs: FileSystem): FileSystem {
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
  name: 'keeps positions in a file in 32 bits',
  incident:
    'Redpanda #1443: an index had 32 bits for a position, and some segments had more than 4 GiB: readers went back to the middle of an old batch',
  stage: 'engine',
  caughtBy: 'SHARD-299',
  alsoFails: [],
  definition: { ...sound, open: (ctx) => sound.open({ ...ctx, fs: cut(ctx.fs) }) },
};

export default mutant.definition;
