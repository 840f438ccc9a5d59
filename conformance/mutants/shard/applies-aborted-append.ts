import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'applies an append that was aborted before it was called',
  incident:
    'dotnet-activemq-artemis-client #277: a message was sent although its token had expired while it waited, so the retry created a duplicate',
  stage: 'shard',
  caughtBy: 'SHARD-123',
  // one of the rejected appends in SHARD-012 is an aborted append
  alsoFails: ['SHARD-012'],
  definition: MEMORY_ENGINE,
  shard: (shard) => ({ append: (batches) => shard.append(batches) }),
};

export default mutant.definition;
