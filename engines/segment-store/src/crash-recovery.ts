/** The steps of opening a store that check and clean up what the previous process left. */

import { basename, join } from 'node:path';
import { type EngineContext, isStorageError, StorageError } from '@robustmq/core';
import { type Checkpoint, decodeCheckpoint } from './checkpoint.ts';
import { isMissing, readFile, removeFile } from './durable-file.ts';
import type { FileCache } from './file-cache.ts';
import type { Leftover } from './rebuild.ts';
import { openStored } from './sealed-segments.ts';
import type { Descriptor } from './segment/descriptor.ts';
import { FILE_KINDS, parseSegmentFile, type SegmentPaths } from './segment/segment-files.ts';
import { readFooter } from './segment/stored.ts';
import type { SegmentTable } from './segment-table.ts';
import type { SegmentStoreSettings } from './settings.ts';
import type { Survey } from './wal/survey.ts';

export async function readCheckpoint(ctx: EngineContext<unknown>, dir: string, known: boolean): Promise<Checkpoint> {
  const path = join(dir, 'checkpoint');
  const bytes = await readFile(ctx.fs, path);
  const checkpoint = bytes === undefined ? undefined : decodeCheckpoint(bytes, path);
  const files = await ctx.fs.readdir(join(dir, 'segments')).catch(missingAsUndefined);
  const logs = (await ctx.fs.readdir(join(dir, 'wal')).catch(missingAsUndefined)) ?? [];
  if (checkpoint !== undefined) {
    if (files === undefined) ctx.logger.error({ dir }, 'the directory of segments is gone');
    return files === undefined ? { ...checkpoint, suspect: true } : checkpoint;
  }
  const suspect = bytes !== undefined || (files ?? []).length > 0 || logs.length > 0;
  if (suspect)
    ctx.logger.error({ path, known }, 'the checkpoint is gone or damaged: segments that were not sealed are lost');
  return {
    generation: 0,
    nextSequence: 1,
    nextNumber: 1,
    place: { position: 0, sequence: 0, offset: 0 },
    maxGroupBytes: 0,
    suspect,
    segments: [],
  };
}

/** Refuses to start with part of the WAL missing, because the next checkpoint would make the loss permanent. */
export function checkWalComplete(dir: string, found: Checkpoint, survey: Survey): void {
  if (found.generation === 0) {
    if (survey.replay.length === 0) return;
    throw new StorageError('CORRUPT', 'The checkpoint is gone or damaged, and the write-ahead log holds data', {
      where: join(dir, 'checkpoint'),
      outcome: 'none',
      hint:
        `Restore the checkpoint from a copy that matches the directory's current contents. If there is no such copy, move ${join(dir, 'checkpoint')} and ` +
        `the files in ${join(dir, 'wal')} away and use topic recover --accept-loss`,
    });
  }
  const there = new Set(survey.files.map((file) => basename(file.path)));
  for (const name of found.logFiles ?? [])
    if (!there.has(name)) throw incompleteWalError(dir, `its file ${name} is gone`);
  const { sequence, offset } = found.place;
  if (offset === 0) return;
  const needed = survey.replay.find((file) => file.sequence === sequence);
  if (needed === undefined) throw incompleteWalError(dir, `the file with sequence ${sequence} is gone`);
  const size = survey.files.find((file) => file.path === needed.path)?.zeroedBytes ?? 0;
  if (size < offset)
    throw incompleteWalError(
      dir,
      `its file ${basename(needed.path)} has ${size} bytes, but the checkpoint refers to offset ${offset}`,
    );
}

export function incompleteWalError(dir: string, what: string): StorageError {
  return new StorageError('CORRUPT', `A part of the write-ahead log is missing: ${what}`, {
    where: join(dir, 'wal'),
    outcome: 'none',
    hint:
      `Put the file back. If it is gone for good, remove ${join(dir, 'checkpoint')}, move what is left in ${join(dir, 'wal')} away ` +
      'and use topic recover --accept-loss',
  });
}

/** Applies WAL entries for segments that are no longer open, unless they were already applied before the crash. */
export async function applyLeftovers(
  ctx: EngineContext<unknown>,
  paths: SegmentPaths,
  table: SegmentTable,
  cache: FileCache,
  settings: SegmentStoreSettings,
  leftovers: readonly Leftover[],
): Promise<void> {
  for (const { id, nonce, kind, epoch } of leftovers) {
    let footer: Descriptor | undefined;
    try {
      footer = await readFooter(ctx.fs, paths, id);
    } catch (error) {
      if (!isStorageError(error, 'CORRUPT')) throw error;
      // the corrupt footer may belong to a later segment with the same name, and these files would be that segment's
      // only data, so keep them
      continue;
    }
    if (kind === 'fence') {
      // an earlier fence entry may already have added the segment to the table, and each entry may have a higher epoch
      const known = table.get(id);
      if (footer === undefined || footer.nonce !== nonce || (known !== undefined && known.nonce !== nonce)) continue;
      if ((known ?? footer).fencedEpoch >= epoch) continue;
      const segment = known ?? (await openStored(ctx.fs, paths, cache, id, footer, settings.indexIntervalBytes));
      segment.fencedEpoch = epoch;
      if (known === undefined) table.add(segment);
      table.touch(segment);
      continue;
    }
    if (footer !== undefined && footer.nonce !== nonce) continue;
    const there = table.get(id);
    // added to the table by a fence entry that precedes the deletion in the WAL
    if (there?.nonce === nonce) table.remove(there);
    else if (there !== undefined) {
      // recreated under the same name: remove only the old segment's footer
      if (footer !== undefined) await removeFile(ctx.fs, paths.of(id, 'footer'));
      continue;
    }
    for (const file of FILE_KINDS) await removeFile(ctx.fs, paths.of(id, file));
  }
}

/** Notes which segments have files, and removes those left by an unfinished ingest or file replacement. */
export async function surveySegmentFiles(
  ctx: EngineContext<unknown>,
  paths: SegmentPaths,
  table: SegmentTable,
  holdsCopies: boolean,
): Promise<void> {
  const names = await ctx.fs.readdir(paths.dir);
  const found = new Set(names);
  for (const name of names) {
    const file = parseSegmentFile(name);
    if (file !== undefined) table.usedNames?.add(file.id);
    // where names are used again, a power cut could leave a new footer beside the log of an earlier segment
    const replayed = holdsCopies && file?.kind === 'footer' && !file.temporary ? table.get(file.id) : undefined;
    if (replayed?.sealed === true && !replayed.hasFooter) replayed.mayBeFinished = true;
    if (file?.temporary !== true) continue;
    // an ingest renames its footer last: without it, the files renamed earlier belong to a segment that never existed
    if (file.kind === 'footer' && !found.has(`${file.id}.footer`) && table.get(file.id) === undefined)
      for (const kind of ['log', 'index'] as const) await removeFile(ctx.fs, paths.of(file.id, kind));
    await removeFile(ctx.fs, join(paths.dir, name));
  }
}

function missingAsUndefined(error: unknown): undefined {
  if (!isMissing(error)) throw error;
  return undefined;
}
