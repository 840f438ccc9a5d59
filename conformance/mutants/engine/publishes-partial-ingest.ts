import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'publishes a partial ingest when the source fails',
  incident:
    'KAFKA-17062: copies that had failed halfway were counted as complete, which caused live data to be deleted',
  stage: 'engine',
  caughtBy: 'SHARD-062',
  // a batch that the guard rejects also makes the source fail
  alsoFails: ['SHARD-067'],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    ingest: (id, options, batches) =>
      engine.ingest(
        id,
        options,
        (async function* () {
          try {
            yield* batches;
          } catch {}
        })(),
      ),
  })),
};

export default mutant.definition;
