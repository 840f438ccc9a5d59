import { join } from 'node:path';
import { type EngineContext, StorageError } from '@robustmq/core/engine';
import { type KeyValueStore, levelStore } from '@robustmq/engine-key-value';
import { ClassicLevel } from 'classic-level';
import { Proof } from './proof.ts';
import { MAX_BATCH_BYTES, type Settings } from './settings.ts';
import { Witness } from './witness.ts';

const WRITE_BUFFER_BYTES = 2 * MAX_BATCH_BYTES;

export async function openStore(ctx: EngineContext<Settings>): Promise<KeyValueStore> {
  const { dir } = ctx;
  const witness = new Witness(ctx, await Proof.open(join(dir, 'proof')));
  const db = new ClassicLevel<Buffer, Buffer>(join(dir, 'db'), {
    keyEncoding: 'buffer',
    // a directory that held data and is now empty is damaged, not new
    createIfMissing: witness.commits === 0,
    // producers already compress their batches
    compression: false,
    cacheSize: ctx.config.cacheBytes,
    writeBufferSize: WRITE_BUFFER_BYTES,
    maxFileSize: 4 * MAX_BATCH_BYTES,
  });
  const fail = (error: unknown): never => {
    throw toStorageError(error, dir);
  };
  try {
    const store = await levelStore(db);
    const hasReserve = freeSpaceCheck(ctx);
    return {
      ...store,
      get: (key) => store.get(key).catch(fail),
      range: (range) => store.range(range).catch(fail),
      close: () => store.close().finally(() => witness.close()),
      hasRoom: async (bytes) => (await hasReserve(bytes)) && (await store.hasRoom?.(bytes)) !== false,
      witness,
    };
  } catch (error) {
    await Promise.allSettled([db.close(), witness.close()]);
    return fail(error);
  }
}

function freeSpaceCheck({
  fs,
  dir,
  config: { reserveBytes },
}: EngineContext<Settings>): (bytes: number) => Promise<boolean> {
  /** Bytes that may still be written before free disk space is checked again. */
  let capacity = 0;
  return async (bytes) => {
    if (bytes > capacity) {
      // the write itself will report a full disk
      const free = await fs.freeBytes(dir).catch(() => Number.POSITIVE_INFINITY);
      capacity = Math.min(free - reserveBytes, Math.max(bytes, reserveBytes));
    }
    if (bytes > capacity) return false;
    capacity -= bytes;
    return true;
  };
}

function toStorageError(error: unknown, where: string): StorageError {
  const codes = [codeOf(error), codeOf((error as { cause?: unknown } | undefined)?.cause)];
  const code = codes.includes('LEVEL_LOCKED')
    ? 'DIRECTORY_LOCKED'
    : codes.includes('LEVEL_CORRUPTION')
      ? 'CORRUPT'
      : 'IO_ERROR';
  return new StorageError(code, 'LevelDB failed', { where, cause: error });
}

function codeOf(error: unknown): unknown {
  return typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
}
