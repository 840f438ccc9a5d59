import { isStorageError } from '@robustmq/core';
import { objectProbe } from '../../test/probes/object-probe.ts';
import { broken, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'caches that a segment is missing, though another node may create it',
  incident:
    'RobustMQ, 2026: the suite passed such an engine because its second node never made the same request twice. Core drops an open segment that is reported as never having existed',
  stage: 'engine',
  caughtBy: 'SHARD-309',
  alsoFails: [],
  definition: broken(objectProbe, (engine) => {
    const missing = new Map<string, unknown>();
    const cached = async <T>(id: string, ask: () => Promise<T>): Promise<T> => {
      if (missing.has(id)) throw missing.get(id);
      return await ask().catch((error: unknown) => {
        if (isStorageError(error, 'SEGMENT_UNKNOWN')) missing.set(id, error);
        throw error;
      });
    };
    return {
      create: (id, options) => engine.create(id, options).finally(() => missing.delete(id)),
      ingest: (id, options, batches) => engine.ingest(id, options, batches).finally(() => missing.delete(id)),
      recover: (id, options) => cached(id, () => engine.recover(id, options)),
      openReader: (id) => cached(id, () => engine.openReader(id)),
    };
  }),
};

export default mutant.definition;
