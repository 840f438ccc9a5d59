import { StorageError } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant, override } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'cannot create a segment while another is being sealed (a wrapper)',
  incident: 'KAFKA-9693: on every segment roll, a flush blocked the handling of produce requests',
  stage: 'engine',
  caughtBy: 'SHARD-113',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) => {
    let sealing = 0;
    return {
      create: async (id, options) => {
        if (sealing > 0) throw new StorageError('IO_ERROR', 'Another segment is being sealed', { where: id });
        const writer = await engine.create(id, options);
        return override(writer, {
          seal: () => {
            sealing++;
            return writer.seal().finally(() => sealing--);
          },
        });
      },
    };
  },
};

export default mutant.definition;
