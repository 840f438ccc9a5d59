import type { ExistingSegment, IngestResult, SegmentId } from '../engine.ts';
import { isStorageError, StorageError } from '../errors.ts';

/**
 * Serializes `create` and `ingest` per id, for engines that implement `existing`. Only unused ids reach the engine, and
 * a repeated ingest with the same uid gets the original result.
 */
export class TakenIds {
  readonly #find: (id: SegmentId) => Promise<ExistingSegment | undefined>;
  readonly #last = new Map<SegmentId, Promise<unknown>>();

  constructor(find: (id: SegmentId) => Promise<ExistingSegment | undefined>) {
    this.#find = find;
  }

  create<T>(id: SegmentId, make: () => Promise<T>): Promise<T> {
    return this.#serialize(id, async () => {
      if ((await this.#find(id)) !== undefined) throw segmentExistsError(id);
      return await make();
    });
  }

  ingest(id: SegmentId, uid: string, runIngest: () => Promise<IngestResult>): Promise<IngestResult> {
    return this.#serialize(id, async () => {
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

  #serialize<T>(id: SegmentId, run: () => Promise<T>): Promise<T> {
    const turn = (this.#last.get(id) ?? Promise.resolve()).then(run, run);
    this.#last.set(id, turn);
    const forget = (): void => {
      if (this.#last.get(id) === turn) this.#last.delete(id);
    };
    turn.then(forget, forget);
    return turn;
  }
}

function resultOfRepeatedIngest(id: SegmentId, { uid, bytes, crc }: ExistingSegment, wanted: string): IngestResult {
  if (uid !== wanted) throw segmentExistsError(id);
  return { bytes, crc };
}

function segmentExistsError(id: SegmentId): StorageError {
  return new StorageError('SEGMENT_EXISTS', 'The segment already exists', { where: `segment ${id}`, outcome: 'none' });
}
