import type { ExistingSegment, IngestResult, SegmentId } from '../engine.ts';
import { KeyedLock } from '../runtime/async/keyed-lock.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';

/**
 * Serializes `create` and `ingest` per id, for engines that implement `existing`. Only unused ids reach the engine, and
 * a repeated ingest with the same uid gets the original result.
 */
export class TakenIds {
  readonly #find: (id: SegmentId) => Promise<ExistingSegment | undefined>;
  readonly #lock = new KeyedLock();

  constructor(find: (id: SegmentId) => Promise<ExistingSegment | undefined>) {
    this.#find = find;
  }

  create<T>(id: SegmentId, make: () => Promise<T>): Promise<T> {
    return this.#lock.run(id, async () => {
      if ((await this.#find(id)) !== undefined) throw segmentExistsError(id);
      return await make();
    });
  }

  ingest(id: SegmentId, uid: string, runIngest: () => Promise<IngestResult>): Promise<IngestResult> {
    return this.#lock.run(id, async () => {
      const before = await this.#find(id);
      if (before !== undefined) return resultOfRepeatedIngest(id, before, uid);
      try {
        return await runIngest();
      } catch (error) {
        // another writer took the id, or an earlier attempt succeeded although it seemed to fail
        const meanwhile = isStorageError(error, 'SEGMENT_EXISTS') ? await this.#find(id) : undefined;
        if (meanwhile === undefined) throw error;
        return resultOfRepeatedIngest(id, meanwhile, uid);
      }
    });
  }
}

function resultOfRepeatedIngest(id: SegmentId, { uid, bytes, crc }: ExistingSegment, wanted: string): IngestResult {
  if (uid !== wanted) throw segmentExistsError(id);
  return { bytes, crc };
}

function segmentExistsError(id: SegmentId): StorageError {
  return new StorageError('SEGMENT_EXISTS', 'The segment already exists', { where: `segment ${id}`, outcome: 'none' });
}
