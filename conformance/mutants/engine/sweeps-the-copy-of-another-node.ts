import type { StorageEngine } from '@robustmq/core';
import { objectProbe } from '../../test/probes/object-probe.ts';
import { broken, type Mutant } from '../mutant.ts';

/** Uploads that are in a store but not yet published. */
const uploads = new Set<{ readonly by: StorageEngine; isSwept: boolean }>();

export const mutant: Mutant = {
  name: 'spares its own unfinished copies, and sweeps those of other nodes',
  incident:
    'Ours, 2026: the probe of the contract on an object store took each process that had started before it for dead, and deleted the parts of its copies',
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
