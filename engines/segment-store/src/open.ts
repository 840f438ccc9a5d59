import { basename, dirname, join, resolve } from 'node:path';
import { type EngineContext, isStorageError, StorageError } from '@robustmq/core';
import { registerPools } from '@robustmq/core/internal';
import { type Checkpoint, decodeCheckpoint } from './checkpoint.ts';
import { Checkpointer } from './checkpointer.ts';
import { DirectFormat } from './direct-format.ts';
import { DirectWrites } from './direct-writes.ts';
import { DiskSpace } from './disk-space.ts';
import { ioError, isMissing, readFile, removeFile, rewriteRange } from './durable-file.ts';
import { checkDirectWrites } from './fence.ts';
import { FileCache } from './file-cache.ts';
import { DIRECT_FORMAT, readInstance, writeInstance } from './instance-file.ts';
import { type Leftover, Rebuild } from './rebuild.ts';
import { replayBacklog } from './replay-backlog.ts';
import { openStored } from './sealed-segments.ts';
import type { Descriptor } from './segment/descriptor.ts';
import { FILE_KINDS, parseSegmentFile, SegmentPaths } from './segment/segment-files.ts';
import { readFooter } from './segment/stored.ts';
import { freeChunks } from './segment/tail.ts';
import { SegmentTable } from './segment-table.ts';
import { DIRECT_WRITE_BYTES, MAX_BATCH_BYTES, type SegmentStoreSettings, STORE_DEFAULTS } from './settings.ts';
import { type SegmentStore, SegmentStoreEngine } from './store.ts';
import { FilePreparer } from './wal/file-preparer.ts';
import { SECTOR_BYTES } from './wal/frames.ts';
import { ZERO_BYTES } from './wal/group-writer.ts';
import { LogReads } from './wal/log-reads.ts';
import { replay } from './wal/replay.ts';
import { Ring } from './wal/ring.ts';
import { type Survey, surveyWal, sweepUnfinished } from './wal/survey.ts';
import { Wal } from './wal/wal.ts';
import { WalFiles } from './wal/wal-files.ts';
import { WalWorker } from './wal/wal-worker.ts';
import { WriteBack } from './write-back.ts';

/** Overhead of one group commit in a WAL file, on top of its bytes in the ring buffer. */
const GROUP_OVERHEAD_BYTES = 2 * SECTOR_BYTES;

export interface StoreOptions {
  /** The engine's name, for log messages. */
  readonly name: string;
  /** Called after each group commit of the write-ahead log. */
  onGroup(): void;
}

/** Opens a directory. Creates it if it is new, otherwise restores its state from the checkpoint and the WAL. */
export async function openSegmentStore(
  ctx: EngineContext<Partial<SegmentStoreSettings>>,
  options: StoreOptions,
): Promise<SegmentStore> {
  const settings = { ...STORE_DEFAULTS, ...ctx.config };
  checkSettings(settings);
  const dir = resolve(settings.dir ?? ctx.dir);
  await ctx.fs.mkdir(dir);
  const lock = await ctx.lock(dir);
  const logReads = new LogReads(ctx.fs);
  try {
    return await openLocked(ctx, options, settings, dir, lock, logReads);
  } catch (error) {
    await logReads.close();
    await lock.release();
    throw ioError('The directory could not be opened', dir, error);
  }
}

async function openLocked(
  ctx: EngineContext<unknown>,
  { name, onGroup }: StoreOptions,
  settings: SegmentStoreSettings,
  dir: string,
  lock: { release(): Promise<void> },
  logReads: LogReads,
): Promise<SegmentStoreEngine> {
  const { fs, clock, logger } = ctx;
  const began = clock.monotonic();
  const paths = new SegmentPaths(dir);
  const walDir = join(dir, 'wal');
  const known = await readInstance(fs, dir);
  const found = await readCheckpoint(ctx, dir, known !== undefined);
  const survey = await surveyWal(fs, walDir, found.place.sequence);
  const table = new SegmentTable();
  const cache = new FileCache(fs, settings.maxOpenFiles);
  const rebuild = new Rebuild({ table, paths, cache, indexInterval: settings.indexIntervalBytes }, found);
  checkWalComplete(dir, found, survey);
  const { end, torn, gap } = await replay(logReads, survey.replay, found.place, found.maxGroupBytes, rebuild);
  if (gap !== undefined)
    throw incompleteWalError(dir, `a file between sequences ${gap.after} and ${gap.before} is gone`);
  rebuild.finish();
  await checkDirectWrites(fs, table.all());
  // detect truncation by size: files grow by whole sectors, and by zero-filled steps ahead of all but large groups
  const truncatedFile = survey.files.find(({ path, state, zeroedBytes: size }) => {
    const step = path === rebuild.ranOutIn ? ZERO_BYTES : SECTOR_BYTES;
    return state === 'used' && size % step !== 0 && size < settings.walFileBytes;
  });
  if (truncatedFile !== undefined) {
    logger.warn(
      { path: truncatedFile.path },
      'a file of the write-ahead log ends early: if it was truncated, records are missing',
    );
    for (const segment of table.all()) segment.mayBeShort = true;
  }

  // nothing is written until it is certain that no data will be lost by doing so
  await fs.mkdir(walDir);
  await fs.mkdir(paths.dir);
  await sweepUnfinished(fs, walDir);
  // no later group proves that the sync of the last one succeeded
  if (rebuild.lastGroup !== undefined) await rewriteRange(fs, rebuild.lastGroup);
  if (known === undefined) await fs.syncDirectory(dirname(dir));
  const incarnation = known?.incarnation ?? (await writeInstance(fs, dir, ctx.random));
  const generation = Math.max(found.generation, survey.highestGeneration) + 1;
  const nextSequence = Math.max(found.nextSequence, survey.highestSequence + 1);

  const files = new WalFiles(fs, walDir, settings.walFiles, survey.files, { generation, nextSequence });
  const ring = new Ring(settings.ringBytes, maxRingBytes(settings));
  const services: { engine?: SegmentStoreEngine } = {};
  const replayedBytes = await replayBacklog(fs, table.all());
  const space = new DiskSpace({
    fs,
    dir,
    clock,
    reserveBytes: settings.reserveBytes,
    owedBytes: (): number => writeBack.heldBytes + replayedBytes(),
    onFull: (detail) => services.engine?.diskFull(detail),
    onRoom: () => services.engine?.diskSpaceAvailable(),
  });
  const writeBack = new WriteBack({
    cache,
    segmentBytes: settings.writeBackBytes,
    totalBytes: settings.tailBytes,
    onFailure: (): void => checkpointer.repair(),
    onFull: (detail) => space.reportFull(detail),
  });
  const worker = new WalWorker(ring, {
    fs: fs.worker,
    dir: walDir,
    fileBytes: settings.walFileBytes,
    generation,
    position: end,
  });
  const { walFileBytes: fileBytes, reserveBytes } = settings;
  const wal = new Wal({
    ring,
    worker,
    files,
    preparer: new FilePreparer({ fs, dir: walDir, fileBytes, reserveBytes }),
    clock,
    generation,
    position: end,
    markIdleMs: settings.markIdleMs,
    onFailure: (code, detail): StorageError => {
      // the log may have no file left to continue in
      checkpointer.repair();
      return walFailure(ctx, walDir, code, detail);
    },
    onFull: (detail) => space.reportFull(detail),
    onDead: (error, isFinal) => services.engine?.failed(error, isFinal),
    onResumed: () => services.engine?.resumed(),
    onProgress: () => services.engine?.progress(),
  });
  const checkpointer = new Checkpointer({
    dir,
    fs,
    clock,
    logger,
    paths,
    cache,
    table,
    writeBack,
    wal,
    logReads,
    files,
    walFileBytes: settings.walFileBytes,
    checkpointBytes: settings.checkpointBytes,
    maxGroupBytes: Math.max(ring.memory.byteLength, found.maxGroupBytes),
    generation,
    place: found.place,
    onTrouble: (detail) => {
      if (detail !== undefined)
        services.engine?.report({
          status: 'failed',
          detail: `The write-ahead log cannot be truncated: ${detail}. Check the disk`,
        });
      else if (!space.full) services.engine?.report({ status: 'ok', detail: '' });
    },
  });
  const format = new DirectFormat(ctx, dir, incarnation, known?.format === DIRECT_FORMAT ? end : undefined);
  await format.followBarrier();
  const direct = new DirectWrites({
    fs,
    paths,
    cache,
    wal,
    writeBack,
    format,
    minBytes: settings.directWriteBytes ?? DIRECT_WRITE_BYTES,
    maxQueuedBytes: settings.ringBytes,
    writtenBytes: ctx.metrics.counter(
      'robust_direct_write_bytes_total',
      'Bytes that local-file or the journal wrote to segment files without a copy in the write-ahead log',
      { instance: ctx.instance },
    ),
  });
  const engine = new SegmentStoreEngine({
    ctx,
    dir,
    settings,
    paths,
    lock,
    incarnation,
    table,
    cache,
    space,
    writeBack,
    wal,
    direct,
    checkpointer,
    logReads,
    onGroup,
  });
  services.engine = engine;
  registerPools(ctx.metrics, 'node', { 'tail-buffers': freeChunks });
  registerPools(ctx.metrics, `engines.${ctx.instance}`, {
    ring: { limit: settings.ringBytes, used: () => ring.residentBytes },
    tail: { limit: 2 * settings.tailBytes, used: () => writeBack.heldBytes },
  });
  try {
    await applyLeftovers(ctx, paths, table, cache, settings, rebuild.leftovers);
    await removeTemporaryFiles(ctx, paths, table);
    // from here on this generation may write
    await checkpointer.begin(found.place);
    await space.check();
  } catch (error) {
    space.close();
    await wal.close();
    await cache.close();
    throw error;
  }
  // data still in the WAL is copied to segment files from there, one segment at a time
  if (survey.replay.length > 0) checkpointer.runSoon();
  const facts = { appends: rebuild.appends, damagedBytes: rebuild.damagedBytes, torn, open: table.size };
  const message = `${name} is open`;
  if (rebuild.damagedBytes > 0 || table.suspect) logger.error({ dir, ...facts }, `${message}, with damage`);
  else logger.info({ dir, ms: Math.round(clock.monotonic() - began), ...facts }, message);
  return engine;
}

async function readCheckpoint(ctx: EngineContext<unknown>, dir: string, known: boolean): Promise<Checkpoint> {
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
function checkWalComplete(dir: string, found: Checkpoint, survey: Survey): void {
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

function incompleteWalError(dir: string, what: string): StorageError {
  return new StorageError('CORRUPT', `A part of the write-ahead log is missing: ${what}`, {
    where: join(dir, 'wal'),
    outcome: 'none',
    hint:
      `Put the file back. If it is gone for good, remove ${join(dir, 'checkpoint')}, move what is left in ${join(dir, 'wal')} away ` +
      'and use topic recover --accept-loss',
  });
}

/** Applies WAL entries for segments that are no longer open, unless they were already applied before the crash. */
async function applyLeftovers(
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

/** Removes files left by an unfinished ingest or file replacement. */
async function removeTemporaryFiles(
  ctx: EngineContext<unknown>,
  paths: SegmentPaths,
  table: SegmentTable,
): Promise<void> {
  const names = await ctx.fs.readdir(paths.dir);
  const found = new Set(names);
  for (const name of names) {
    const file = parseSegmentFile(name);
    if (file === undefined || !file.temporary) continue;
    // an ingest renames its footer last: without it, the files renamed earlier belong to a segment that never existed
    if (file.kind === 'footer' && !found.has(`${file.id}.footer`) && table.get(file.id) === undefined)
      for (const kind of ['log', 'index'] as const) await removeFile(ctx.fs, paths.of(file.id, kind));
    await removeFile(ctx.fs, join(paths.dir, name));
  }
}

function walFailure(ctx: EngineContext<unknown>, dir: string, code: string, detail: string): StorageError {
  const error = new StorageError('IO_ERROR', `Writing the write-ahead log failed with ${code}`, {
    where: dir,
    hint: 'Acknowledged records are safe; shards continue in new segments and a new file. Check the disk',
    cause: new Error(detail),
  });
  ctx.logger.error({ dir, code, detail }, 'writing the write-ahead log failed');
  return error;
}

/**
 * Maximum ring size: two of the largest batches plus overhead, limited so that the ring's contents fit in one WAL file.
 */
function maxRingBytes({ ringBytes, walFileBytes }: SegmentStoreSettings): number {
  const wanted = 2 * MAX_BATCH_BYTES + SECTOR_BYTES;
  return Math.max(ringBytes, Math.min(wanted, (walFileBytes - GROUP_OVERHEAD_BYTES) & ~7));
}

/** Checks the constraints that the schema cannot express. @throws INVALID_ARGUMENT */
export function checkSettings(settings: SegmentStoreSettings): void {
  const { ringBytes, walFileBytes } = settings;
  if (walFileBytes < ringBytes + GROUP_OVERHEAD_BYTES)
    throw new StorageError(
      'INVALID_ARGUMENT',
      `walFileBytes (${walFileBytes}) must be above ringBytes (${ringBytes})`,
      {
        hint: `Set walFileBytes to ${ringBytes + 1024 * 1024} or more`,
      },
    );
  if (ringBytes % 8 !== 0)
    throw new StorageError('INVALID_ARGUMENT', `ringBytes (${ringBytes}) must be a multiple of 8`);
}

function missingAsUndefined(error: unknown): undefined {
  if (!isMissing(error)) throw error;
  return undefined;
}
