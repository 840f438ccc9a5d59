import type { StorageEngine } from '@robustmq/core';
import { objectProbe } from '../../test/probes/object-probe.ts';
import { broken, type Mutant } from '../mutant.ts';

/** Uploads that are in a store but not yet published. */
const uploads = new Set<{ readonly by: StorageEngine; isSwept: boolean }>();

export const mutant: Mutant = {
  name: 'keeps its own unfinished ingests, but sweeps those of other nodes',
  incident:
    'RobustMQ, 2026: the object store test engine assumed that every process started before it was dead, and deleted the parts of their ingests',
  stage: 'engine',
  caughtBy: 'SHARD-308',
  alsoFails: [],
  definition: broken(objectProbe, (engine) => ({
    ingest: async (id, options, batches) => {
      const upload = { by: engine, isSwept: false };
      uploads.add(upload);
      const result = await engine.ingest(id, options, batches).finally(() => uploads.delete(upload));
      // the published pointer now refers to deleted data
      if (upload.isSwept) await engine.delete(id);
      return result;
    },
    maintain: async (options) => {
      for (const upload of uploads)
        if (upload.by !== engine && upload.by.incarnation === engine.incarnation) upload.isSwept = true;
      await engine.maintain?.(options);
    },
  })),
};

export default mutant.definition;
