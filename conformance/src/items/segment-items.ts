import { encodeBatch, isStorageError, type OpenEngineInstance } from '@robustmq/core';
import { BASE_TIMESTAMP, bodyOf, logOf, readAll } from '../batches.ts';
import { chunks, open } from '../checks/segments.ts';
import { DAMAGED, type Item, type ItemStore, MISSING, partsOf } from './item.ts';

const MAX_PART_BYTES = 256 * 1024;

/** Stores each item as a segment, which cannot be replaced. Every third one is ingested, and the others stay open. */
export function segmentItems(instance: Pick<OpenEngineInstance, 'engine' | 'close'>, appends: boolean): ItemStore {
  return {
    fit: (item) => ({ ...item, parts: Math.min(item.parts, 4), partBytes: Math.min(item.partBytes, MAX_PART_BYTES) }),
    async write(item, version) {
      const { engine } = instance;
      if (version === MISSING) return await engine.delete(item.name);
      const batches = batchesOf(item, version);
      const state = Buffer.from(String(version));
      const options = { base: 0, end: item.parts, epoch: 1, state, uid: item.name };
      if (!appends || version % 3 === 0) await engine.ingest(item.name, options, chunks(...batches));
      else await (await open(engine, { id: item.name, state })).append(batches, { base: 0 });
    },
    async read(item) {
      try {
        if (appends) await instance.engine.recover(item.name, { epoch: 2 });
        const reader = await instance.engine.openReader(item.name);
        try {
          const found = (await readAll(logOf(reader))).map(({ body }) => body);
          if (found.length === 0) return MISSING;
          const version = Number(Buffer.from(await reader.state()).toString());
          return Buffer.concat(found).equals(Buffer.concat(batchesOf(item, version).map(bodyOf))) ? version : DAMAGED;
        } finally {
          await reader.close();
        }
      } catch (error) {
        if (isStorageError(error, 'SEGMENT_UNKNOWN', 'SEGMENT_LOST')) return MISSING;
        throw error;
      }
    },
    has: async ({ name }) => (await instance.engine.list({ prefix: name, limit: 1 })).includes(name),
    close: () => instance.close(),
  };
}

function batchesOf(item: Item, version: number): Uint8Array[] {
  return partsOf(item, version).map((value, baseOffset) =>
    encodeBatch([{ key: null, value, timestamp: BASE_TIMESTAMP }], { baseOffset }),
  );
}
