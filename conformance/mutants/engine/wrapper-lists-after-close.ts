import { isStorageError } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns an empty listing after it is closed (a wrapper)',
  incident:
    'SnappyMail #2060: a listing that was empty because of an error was trusted, and contacts were deleted as a result',
  stage: 'engine',
  caughtBy: 'SHARD-131',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) => ({
    list: (options) =>
      engine.list(options).catch((error) => (isStorageError(error, 'CLOSED') ? [] : Promise.reject(error))),
  }),
};

export default mutant.definition;
