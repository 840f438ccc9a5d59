import { type FileSystem, type SegmentCheckpoint, type SegmentId, StorageError } from '@robustmq/core';
import { isMissing, readFile, sizeOf } from '../durable-file.ts';
import { DESCRIPTOR_BYTES, type Descriptor, decodeBody, decodeDescriptor, encodeDescriptor } from './descriptor.ts';
import type { OpenSegment } from './open-segment.ts';
import type { SegmentPaths } from './segment-files.ts';

/** The footer of a sealed segment, or `undefined` when there is none. @throws CORRUPT */
export async function readFooter(fs: FileSystem, paths: SegmentPaths, id: SegmentId): Promise<Descriptor | undefined> {
  const path = paths.of(id, 'footer');
  const bytes = await readFile(fs, path, DESCRIPTOR_BYTES);
  if (bytes === undefined) return undefined;
  const found = decodeDescriptor(bytes);
  if (found === undefined) throw damagedError(id, path, 'The footer of the segment is damaged');
  return found;
}

/** Checks that the log is as long as the footer says. Its content is checked when it is read. */
export async function checkLog(fs: FileSystem, paths: SegmentPaths, id: SegmentId, bytes: number): Promise<void> {
  if (bytes === 0) return;
  const path = paths.of(id, 'log');
  const size = await sizeOf(fs, path);
  if (size === undefined)
    throw new StorageError('SEGMENT_LOST', 'The file of the segment is gone', { where: `segment ${id}, ${path}` });
  if (size < bytes) throw damagedError(id, path, `The file of the segment has ${size} bytes, but should have ${bytes}`);
}

/** Core's state from whichever file has it. @throws CORRUPT, SEGMENT_LOST */
export async function stateOf(fs: FileSystem, paths: SegmentPaths, id: SegmentId): Promise<Buffer> {
  return (await bodyOf(fs, paths, id)).state;
}

export async function bodyOf(
  fs: FileSystem,
  paths: SegmentPaths,
  id: SegmentId,
): Promise<{ readonly uid: string; readonly state: Buffer }> {
  for (const kind of ['footer', 'head'] as const) {
    const path = paths.of(id, kind);
    const bytes = await readFile(fs, path);
    if (bytes === undefined) continue;
    const body = decodeDescriptor(bytes) === undefined ? undefined : decodeBody(bytes);
    if (body === undefined) throw damagedError(id, path, 'The state of the segment is damaged');
    return body;
  }
  throw new StorageError('SEGMENT_LOST', 'No file with the state of the segment is left', {
    where: `segment ${id}`,
  });
}

/** Core's latest intact checkpoint, if any. The segment is usable without one. */
export async function snapshotOf(
  fs: FileSystem,
  paths: SegmentPaths,
  segment: OpenSegment,
): Promise<SegmentCheckpoint | undefined> {
  const found = segment.snapshot ?? (segment.hasSnapshotFile ? await readSnapshot(fs, paths, segment) : undefined);
  return found !== undefined && found.at <= segment.log.end ? found : undefined;
}

async function readSnapshot(
  fs: FileSystem,
  paths: SegmentPaths,
  { id, nonce }: OpenSegment,
): Promise<SegmentCheckpoint | undefined> {
  const bytes = await readFile(fs, paths.of(id, 'snapshot')).catch(() => undefined);
  const facts = bytes && decodeDescriptor(bytes);
  const body = bytes && facts?.nonce === nonce ? decodeBody(bytes) : undefined;
  return facts && body && { at: facts.end, state: body.state };
}

/**
 * Encodes a segment's descriptor, which is the content of its `.head` file while it is open, of its `.footer` file once
 * it is sealed, or of its `.snapshot` file with `state` as of offset `end`.
 */
export function descriptorBytesOf(segment: OpenSegment, state: Uint8Array, end: number = segment.log.end): Buffer {
  const { log } = segment;
  return encodeDescriptor(
    {
      number: segment.number,
      nonce: segment.nonce,
      sealed: segment.sealed,
      ingested: segment.ingested,
      base: segment.base,
      end,
      epoch: segment.epoch,
      fencedEpoch: segment.fencedEpoch,
      bytes: log.bytes,
      maxTimestamp: log.index.maxTimestamp,
      indexCount: log.index.count,
      lastIndexed: log.index.lastPosition,
      digest: segment.digest,
    },
    segment.uid,
    state,
  );
}

export async function exists(fs: FileSystem, path: string): Promise<boolean> {
  try {
    await (await fs.open(path, 'r')).close();
    return true;
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
}

function damagedError(id: SegmentId, path: string, message: string): StorageError {
  return new StorageError('CORRUPT', message, {
    where: `segment ${id}, ${path}`,
    hint: 'Restore the file from a copy, or abandon the segment with `topic recover --accept-loss`',
  });
}
