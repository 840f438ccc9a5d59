import { type FileSystem, type SegmentId, StorageError } from '@robustmq/core';
import { ioError, sizeOf } from './durable-file.ts';
import type { EngineParts } from './engine-parts.ts';
import type { OpenSegment } from './segment/open-segment.ts';
import { encodeBody } from './wal/bodies.ts';

/** Writes a fence for lower epochs to the WAL. All earlier writes have settled when this resolves. */
export async function fenceInLog(
  segment: OpenSegment,
  epoch: number,
  { wal, table }: Pick<EngineParts, 'wal' | 'table'>,
): Promise<void> {
  if (segment.queued !== undefined) await segment.queued;
  const fields = { number: segment.number, epoch, offset: segment.base };
  await wal.write('fence', fields, encodeBody(segment.nonce, segment.id), () => {
    segment.fencedEpoch = Math.max(segment.fencedEpoch, epoch);
    // a sealed segment may exist only in files; the table holds the new epoch until the footer does
    table.add(segment);
    table.touch(segment);
  });
}

/** Verifies that the segment file has the data that was synced to it. @throws SEGMENT_LOST, CORRUPT, IO_ERROR */
export async function checkFiles(
  segment: OpenSegment,
  { ctx, checkpointer }: Pick<EngineParts, 'ctx' | 'checkpointer'>,
): Promise<void> {
  if (segment.mustRewrite)
    try {
      await checkpointer.rewrite(segment);
    } catch (error) {
      throw ioError('The file of the segment cannot be written', segment.log.path, error);
    }
  const synced = Math.max(segment.synced.bytes, segment.log.directBytes);
  if (synced === 0) return;
  const size = await sizeOf(ctx.fs, segment.log.path);
  if (size === undefined)
    throw new StorageError('SEGMENT_LOST', 'The file of the segment is gone', {
      where: `segment ${segment.id} of ${ctx.instance}`,
      outcome: 'none',
    });
  if (size >= synced) return;
  segment.corrupt = `its file has ${size} bytes, but ${synced} were synced`;
  throw corruptSegmentError(segment);
}

/**
 * Marks segments as corrupt whose file lacks the data of replayed direct writes. Must run before write-back, which
 * would extend the file over the missing part.
 */
export async function checkDirectWrites(fs: FileSystem, segments: Iterable<OpenSegment>): Promise<void> {
  for (const segment of segments) {
    const { path, directBytes } = segment.log;
    const size = directBytes === 0 ? 0 : ((await sizeOf(fs, path)) ?? 0);
    if (size < directBytes) segment.corrupt ??= `its file has ${size} bytes, but ${directBytes} were synced`;
  }
}

export function corruptSegmentError(segment: OpenSegment): StorageError {
  return new StorageError('CORRUPT', `Committed data of the segment is damaged: ${segment.corrupt}`, {
    where: `segment ${segment.id}`,
    hint: 'Restore the directory from a copy, or abandon the segment with `topic recover --accept-loss`',
  });
}

/** The FENCED error for a caller whose epoch is lower than one that the segment has already seen. */
export function higherEpoch(id: SegmentId, epoch: number, seen: number): StorageError {
  return new StorageError('FENCED', `Epoch ${epoch} is stale: the segment has seen epoch ${seen}`, {
    where: `segment ${id}`,
    outcome: 'none',
    hint: 'The shard has another owner: look it up in Meta',
  });
}
