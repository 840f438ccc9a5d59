import { writeCrc } from '@robustmq/core/internal/batch';
import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'gives a corrupt batch a new checksum when ingesting it (a wrapper)',
  incident:
    'Gfarm #841: a file that was corrupted during creation has a matching checksum, and is replicated with the corruption',
  stage: 'engine',
  caughtBy: 'SHARD-067',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) => ({
    ingest: (id, options, batches) =>
      engine.ingest(
        id,
        options,
        (async function* () {
          for await (const chunk of batches) {
            if (chunk.length === new DataView(chunk.buffer, chunk.byteOffset).getInt32(8) + 12) writeCrc(chunk);
            yield chunk;
          }
        })(),
      ),
  }),
};

export default mutant.definition;
