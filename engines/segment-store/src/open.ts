import { dirname, join, resolve } from 'node:path';
import { type EngineContext, nodeFileSystem, StorageError } from '@robustmq/core';
import type { WalEndContext } from '@robustmq/core/internal/recovery';
import { registerPools } from '@robustmq/core/internal/runtime';
import { GROUP_OVERHEAD_BYTES, logBufferFor, maxRingBytes } from './buffer/sizes.ts';
import { Checkpointer } from './checkpointer.ts';
import {
  applyLeftovers,
  checkWalComplete,
  incompleteWalError,
  readCheckpoint,
  surveySegmentFiles,
} from './crash-recovery.ts';
import { DirectWrites } from './direct-writes.ts';
import { DiskSpace } from './disk-space.ts';
import { ioError, rewriteRange } from './durable-file.ts';
import type { EngineParts } from './engine-parts.ts';
import { checkDirectWrites } from './fence.ts';
import { FileCache } from './file-cache.ts';
import { raiseFormat, readInstance, writeInstance } from './instance-file.ts';
import { Rebuild } from './rebuild.ts';
import { replayBacklog } from './replay-backlog.ts';
import { SegmentPaths } from './segment/segment-files.ts';
import { SegmentTable } from './segment-table.ts';
import { DIRECT_WRITE_BYTES, type SegmentStoreSettings, STORE_DEFAULTS } from './settings.ts';
import { type SegmentStore, SegmentStoreEngine } from './store.ts';
import { StoreFiles } from './store-files.ts';
import { PieceThread } from './uncached/piece-thread.ts';
import { UsedNames } from './used-names.ts';
import { FilePreparer } from './wal/file-preparer.ts';
import { SECTOR_BYTES } from './wal/frames.ts';
import { ZERO_BYTES } from './wal/group-writer.ts';
import { LogReads } from './wal/log-reads.ts';
import { replay } from './wal/replay.ts';
import { Ring } from './wal/ring.ts';
import { surveyWal, sweepUnfinished } from './wal/survey.ts';
import { Wal } from './wal/wal.ts';
import { WalFiles } from './wal/wal-files.ts';
import { WalWorker } from './wal/wal-worker.ts';
import { WriteBack } from './write-back.ts';

export interface StoreOptions {
  /** The engine's name, for log messages. */
  readonly name: string;
  /** Its segments are replicas. Their names are random, and never used again for other records. */
  readonly holdsCopies?: boolean;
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
  const directoryLock = await ctx.lock(dir);
  const storeFiles = new StoreFiles(ctx.fs, settings.maxOpenFiles);
  const lock = { release: () => directoryLock.release().finally(storeFiles.release) };
  const logReads = new LogReads(ctx.fs);
  try {
    return await openLocked({ ...ctx, fs: storeFiles.brief }, options, settings, dir, { lock, logReads, storeFiles });
  } catch (error) {
    await logReads.close();
    await lock.release();
    throw ioError('The directory could not be opened', dir, error);
  }
}

async function openLocked(
  ctx: EngineContext<unknown> & WalEndContext,
  { name, holdsCopies = false, onGroup }: StoreOptions,
  settings: SegmentStoreSettings,
  dir: string,
  { lock, logReads, storeFiles }: Pick<EngineParts, 'lock' | 'logReads' | 'storeFiles'>,
): Promise<SegmentStoreEngine> {
  const { fs, clock, logger } = ctx;
  const began = clock.monotonic();
  const paths = new SegmentPaths(dir);
  const walDir = join(dir, 'wal');
  const known = await readInstance(fs, dir);
  const found = await readCheckpoint(ctx, dir, known !== undefined);
  const survey = await surveyWal(fs, walDir, found.place.sequence);
  const table = new SegmentTable();
  if (holdsCopies) table.usedNames = new UsedNames();
  const cache = new FileCache(storeFiles.cached, () => storeFiles.maxIdle);
  storeFiles.onResized = () => cache.trim();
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
  const allowsDirectWrites = known === undefined || (await raiseFormat(fs, dir, known));
  const generation = Math.max(found.generation, survey.highestGeneration) + 1;
  const nextSequence = Math.max(found.nextSequence, survey.highestSequence + 1);

  const files = new WalFiles(fs, walDir, settings.walFiles, survey.files, { generation, nextSequence });
  const buffer = logBufferFor(settings);
  const ring = new Ring(buffer, settings.ringBytes, maxRingBytes(settings));
  // a simulated or wrapped file system must see every write
  const bypassesCache = storeFiles.unlimited === nodeFileSystem;
  const thread = bypassesCache ? new PieceThread(buffer, clock) : undefined;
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
    onStillFull: (freeBytes): void => wal.retryWithin(freeBytes),
  });
  const writeBack = new WriteBack({
    cache,
    buffer,
    thread,
    segmentBytes: settings.writeBackBytes,
    totalBytes: settings.tailBytes,
    onFailure: (): void => checkpointer.repair(),
    onFull: (detail) => space.reportFull(detail),
  });
  const worker = new WalWorker(ring, {
    fs: fs.worker,
    bypassesCache,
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
    maxGroupBytes: Math.max(ring.maxBytes, found.maxGroupBytes),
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
  const direct = new DirectWrites({
    fs,
    paths,
    cache,
    wal,
    writeBack,
    thread,
    minBytes: allowsDirectWrites ? (settings.directWriteBytes ?? DIRECT_WRITE_BYTES) : 0,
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
    storeFiles,
    space,
    writeBack,
    wal,
    files,
    isNew: known === undefined,
    direct,
    checkpointer,
    logReads,
    onGroup,
  });
  services.engine = engine;
  registerPools(ctx.metrics, `engines.${ctx.instance}`, {
    'log-buffer': { limit: settings.ringBytes + 2 * settings.tailBytes, used: () => buffer.residentBytes },
  });
  try {
    await applyLeftovers(ctx, paths, table, cache, settings, rebuild.leftovers);
    await surveySegmentFiles(ctx, paths, table, holdsCopies);
    // from here on this generation may write
    await checkpointer.begin(found.place);
    await space.check();
  } catch (error) {
    space.close();
    await wal.close();
    await cache.close();
    throw error;
  }
  ctx.trackWalEnd?.(() => wal.durable.position);
  // data still in the WAL is copied to segment files from there, one segment at a time
  if (survey.replay.length > 0) checkpointer.runSoon();
  // a rolling restart would otherwise stop the next node while this one cannot store anything
  if (holdsCopies && !files.hasGranted) {
    logger.warn({ dir, segments: table.dirtyCount }, 'the write-ahead log is full: syncing segment files first');
    await checkpointer.run();
  }
  const facts = { appends: rebuild.appends, damagedBytes: rebuild.damagedBytes, torn, open: table.size };
  const message = `${name} is open`;
  if (rebuild.damagedBytes > 0 || table.suspect) logger.error({ dir, ...facts }, `${message}, with damage`);
  else logger.info({ dir, ms: Math.round(clock.monotonic() - began), ...facts }, message);
  return engine;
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
