import { nextOffset, readHeader } from '@robustmq/core';
import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'assumes that a batch has as many offsets as records',
  incident:
    'RobustMQ, 2026: the suite passed such an engine because its batches had no offset gaps. A consumer that resumes inside a compacted batch misses the rest of it',
  stage: 'engine',
  caughtBy: 'SHARD-306',
  alsoFails: [],
  definition: brokenReader(MEMORY_ENGINE, (reader) => ({
    read: async (from, options) => {
      const read = await reader.read(from, options);
      if (read.bytes.length === 0) return read;
      const header = readHeader(read.bytes, 0);
      return from < header.baseOffset + header.recordCount ? read : reader.read(nextOffset(header), options);
    },
  })),
};

export default mutant.definition;
