import { describeError, type EngineContext, type StorageEngine, type StorageError } from '@robustmq/core';
import type { LeaseContext } from '@robustmq/core/internal/engine';
import { RetryingMeta } from '@robustmq/core/internal/meta';
import { descriptorsOf, registerPools } from '@robustmq/core/internal/runtime';
import type { ObjectBackend } from './backend.ts';
import { Compaction } from './compaction.ts';
import { ObjectEngine } from './engine.ts';
import type { Environment } from './environment.ts';
import { expiryCheck } from './expiry-check.ts';
import { HealthAggregator } from './health-aggregator.ts';
import { openImage } from './image/image-reader.ts';
import { IndexCache } from './image/index-cache.ts';
import { Images } from './images.ts';
import {
  isManifestKey,
  logObject,
  MARKER_OBJECT,
  ObjectNames,
  probeObjects,
  SCHEMAS_OBJECT,
  workFolder,
} from './keys.ts';
import { leasedStore } from './lease.ts';
import { GrowingFile } from './log/growing-file.ts';
import { LogFile, LogObjects } from './log/log-target.ts';
import { LogWriter } from './log/log-writer.ts';
import { Window } from './log/window.ts';
import { clusterOf } from './marker.ts';
import { beginSession, type WriterSession } from './meta/writer-session.ts';
import { ObjectTable } from './objects.ts';
import { appendedKey, readsOf } from './read/appended.ts';
import { PieceCache } from './read/piece-cache.ts';
import { joinViews } from './read/run.ts';
import { Segments } from './segment/segments.ts';
import { SessionWatch } from './session-watch.ts';
import type { ObjectSettings } from './settings.ts';
import { storageClassCheck } from './storage-class-check.ts';
import { asStorageError } from './store/advice.ts';
import { RequestBudget } from './store/budget.ts';
import { Meter } from './store/meter.ts';
import { isFileStore, type ObjectStore, StoreError } from './store/port.ts';
import { maxConnections } from './store/priorities.ts';
import { PROBE_REQUESTS, PROBE_ROUNDS, probeConditionalCreates } from './store/probe.ts';
import { RetryingStore } from './store/retrying.ts';
import { StoreOwnership } from './store-ownership.ts';
import { Sweeper } from './sweeper.ts';
import { TableFiles, tablesFolder } from './table-files.ts';

/** The fraction of the cache's memory that is used for image indexes. */
const INDEX_CACHE_FRACTION = 1 / 8;

/** Opens an instance on a store. */
export async function openObjects(ctx: EngineContext<ObjectSettings>, backend: ObjectBackend): Promise<StorageEngine> {
  const { config: settings, clock, random, logger, metrics, instance } = ctx;
  const budget = new RequestBudget(settings.requestBudget, clock);
  const meter = new Meter(instance, metrics, settings.prices, (report) => ctx.usage(report));
  const health = new HealthAggregator((report) => ctx.health(report));
  let isConditional = backend.creates === 'atomic';
  /** Names of the probe objects. Set once a session has begun; nothing is put before that. */
  let probes: readonly string[] = [];
  // a write-once store keeps the objects of the startup probe
  let checks = PROBE_ROUNDS;
  let reportUnknownPut = (_object: string): void => {};
  let lost = (_error: StorageError): void => {};
  let owner: StoreOwnership | undefined;
  const shared = { store: backend.store, settings, hints: backend.hints, budget, meter, clock, random };
  const tables = new TableFiles({ ...shared, beforeChange: (key) => owner?.beforeChange(key, true) });
  const { storeLeases }: EngineContext & LeaseContext = ctx;
  // its requests do not queue behind others, and do not affect the instance's health
  const leaseStore = storeLeases && new RetryingStore({ ...shared, isConditional: () => false });
  const nextKey = (): string => {
    const object = probes[checks++ % probes.length] ?? '';
    reportUnknownPut(object);
    return keyOf(object);
  };
  const store = new RetryingStore({
    ...shared,
    isConditional: () => isConditional,
    // all other names are unique
    beforeChange: (key, access) =>
      owner?.beforeChange(key, access === 'delete' || isManifestKey(key) || key === keyOf(SCHEMAS_OBJECT)),
    // Check reads against the marker, the only object that always exists, because a store may deny access to a missing
    // object.
    checkKey: (access) => (access === 'read' ? keyOf(MARKER_OBJECT) : nextKey()),
    isClassRefused: () => health.hasWarning('class'),
    health: (report) => health.update('store', report),
    undeletable: (error) =>
      health.warn('delete', error && `the store refuses deletions, so it keeps growing: ${describeError(error)}`),
  });
  const meta = new RetryingMeta(ctx.meta, clock);
  const giveUp = (): void => {
    meta.close();
    void store.close();
    void tables.close();
    void leaseStore?.close();
  };
  ctx.signal.addEventListener('abort', giveUp, { once: true });
  let keyOf = (object: string): string => object;
  try {
    const cluster = await clusterOf(meta, random);
    const names = new ObjectNames(settings.prefix, cluster);
    keyOf = (object) => names.keyOf(object);
    const isDisposable = ctx.traits.isDisposable === true;
    const session = await beginSession({ meta, node: ctx.node, random, clock, isDisposable });
    const objects = new ObjectTable();
    probes = probeObjects(session.name, session.uid);
    reportUnknownPut = (object) => objects.markOutcomeUnknown(object, clock.monotonic() + settings.orphanGraceMs);
    if (isFileStore(backend.store)) backend.store.workIn(names.keyOf(workFolder(session.name, session.uid)));
    const growing = (limitBytes: number, next: () => Promise<{ object: string; number: number }>): GrowingFile =>
      new GrowingFile({
        store,
        clock,
        random,
        limitBytes,
        timeoutMs: settings.patienceMs,
        keyOf,
        next,
        opened: (object) => objects.opened(object),
        closed: (object) => objects.closed(object),
        pin: (object) => objects.pin(object),
        doubt: reportUnknownPut,
      });
    const leaseLost = (error: StorageError): void => {
      health.update('lease', error);
      lost(error);
    };
    const warnAbout = (part: string) => (warning: string | undefined) => {
      if (health.warn(part, warning) && warning !== undefined) logger.warn({}, warning);
    };
    const ownership = new StoreOwnership({
      meta,
      store,
      names,
      clock,
      random,
      place: backend.place,
      isOnDisk: backend.isOnDisk === true,
      retryTimeoutMs: settings.patienceMs,
      // a twentieth of the budget
      minIdleCheckMs: (20 * 3_600_000) / (settings.requestBudget.getsPerHour ?? Number.POSITIVE_INFINITY),
      onWarning: warnAbout('marker'),
      openLease: (id) =>
        leaseStore && storeLeases.open(leasedStore({ ...shared, store: leaseStore, names, id, lost: leaseLost })),
      onUnwritable: (error) => health.update('first write', error),
      onError: (error, isEmptied) => {
        health.update('ownership', error, isEmptied);
        if (error?.code === 'INSTANCE_CHANGED') lost(error);
      },
      ...(backend.createPlace === undefined ? {} : { createPlace: withStorageErrors(backend.createPlace, backend) }),
      // runs once the store is reachable, before any data is put
      prepare: async (mayWrite) => {
        for (const object of probes) reportUnknownPut(object);
        if (mayWrite && backend.creates === 'probed' && backend.skipsProbe !== true)
          isConditional = await probe(backend.store, { budget, meter, keys: probes.map(keyOf) });
        logger.info({ conditionalCreates: isConditional }, 'the store has been probed');
        const warning = await backend.warning?.(names.root);
        if (warning !== undefined) logger.warn({}, warning);
      },
    });
    owner = ownership;
    await ownership.open().catch(async (error: unknown) => {
      await ownership.close();
      throw error;
    });
    const reads = readsOf(store);
    const pieces = new PieceCache(reads, {
      clock,
      pieceBytes: settings.pieceBytes,
      cacheBytes: Math.floor(settings.cacheBytes * (1 - INDEX_CACHE_FRACTION)),
    });
    const indexes = new IndexCache(reads, pieces, {
      limitBytes: Math.floor(settings.cacheBytes * INDEX_CACHE_FRACTION),
      blockBytes: settings.blockBytes,
    });
    const { fileBytes } = backend;
    const logFile = fileBytes === undefined ? undefined : growing(fileBytes, async () => await nextLogFile(session));
    const environment: Environment = {
      hasFiles: logFile !== undefined,
      names,
      store,
      meta,
      session,
      objects,
      clock,
      random,
      logger,
      blockBytes: settings.blockBytes,
      partBytes: settings.partBytes,
      readRuns:
        (segment, limit) =>
        async ({ name, bytes: objectBytes, from }, at, bytes) =>
          joinViews(
            await pieces.range({ key: appendedKey(names.keyOf(name), from), objectBytes, isLog: true }, at, bytes, {
              for: [{ segment, share: 1 }],
              ...(limit && { limit }),
            }),
          ),
      openImage: (segment, { uid, base, end }, place) =>
        openImage(
          pieces,
          {
            key: appendedKey(names.keyOf(place.object), place.from),
            at: place.at,
            bytes: place.bytes,
            objectBytes: place.objectBytes,
          },
          {
            indexes,
            // reject another segment's object at this location
            expect: { uid: uid.replaceAll('-', ''), base, end },
            readAheadPieces: settings.readAheadPieces,
            for: [{ segment, share: 1 }],
            priority: 'cold',
          },
        ),
      doubt: reportUnknownPut,
      mayArriveLate: (object) => objects.mayArriveLate(object, clock.monotonic() + settings.orphanGraceMs),
      deletable: () => ownership.deletable(),
      forget: (object, from) => {
        const key = appendedKey(names.keyOf(object), from);
        pieces.drop(key);
        indexes.drop(key);
      },
      forgetIfStored: async (object, from) => {
        const key = appendedKey(names.keyOf(object), from);
        if (pieces.holds(key)) await reads.getRange(key, 0, 1, { priority: 'upkeep' });
        environment.forget(object, from);
      },
    };
    const keep = (key: string, body: Uint8Array, isExclusive?: boolean): void =>
      pieces.put({ key, isLog: true }, [body], isExclusive);
    const target =
      logFile === undefined
        ? new LogObjects({
            session,
            names,
            keep,
            store,
            random,
            doubt: reportUnknownPut,
            mayArriveLate: environment.mayArriveLate,
          })
        : new LogFile({ session, names, keep, file: logFile });
    const segments = new Segments(environment);
    const images = new Images(environment);
    const compaction = new Compaction(environment, segments, images);
    const window = new Window(settings.windowBytes);
    const sessions = new SessionWatch({
      ...ctx,
      environment,
      logFile,
      mayWrite: () => health.update('session', undefined),
    });
    const folders = (): string[] => [
      names.root,
      `${settings.prefix}snapshots/`,
      ...(tables.isUsed ? [`${tablesFolder(settings)}/`] : []),
    ];
    const engine: ObjectEngine = new ObjectEngine({
      incarnation: cluster,
      environment,
      segments,
      images,
      compaction,
      window,
      ownership,
      checkRules: expiryCheck(backend, folders, { clock, meter, warn: warnAbout('expiry') }),
      checkClass: storageClassCheck(backend.classSetting, { store, clock, random, nextKey, warn: warnAbout('class') }),
      health,
      tables,
      leaseStore,
      releaseDescriptors: descriptorsOf(ctx.fs)?.reserve(maxConnections(settings)),
      logFile,
      sessions,
      sweeper: new Sweeper(environment, compaction, sessions, settings.orphanGraceMs),
      log: new LogWriter({
        target,
        meta,
        session,
        clock,
        random,
        pace: settings,
        hasFreeRequests: backend.hasFreeRequests === true,
        budgetDelayMs: () => budget.delayMs('put'),
        stored: (object, uids) => {
          ownership.noteChange();
          objects.stored(object, uids);
        },
        fenced: (error) => health.update('session', error),
      }),
    });
    lost = (error) => engine.lost(error);
    registerPools(metrics, `engines.${instance}`, {
      window: { limit: settings.windowBytes, used: () => window.used },
      cache: { limit: settings.cacheBytes, used: () => pieces.stats().bytes + indexes.bytes },
    });
    registerMetrics(ctx, { window, objects, compaction, budget, pieces, isConditional: () => isConditional });
    return engine;
  } catch (error) {
    meta.close();
    await store.close();
    throw error;
  }
}

function withStorageErrors(createPlace: () => Promise<void>, { store, hints }: ObjectBackend): () => Promise<void> {
  return async () => {
    try {
      await createPlace();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      throw asStorageError(error, store.where, { mayBeApplied: error.mayBeApplied, isUnsure: false, hints });
    }
  };
}

async function nextLogFile(session: WriterSession): Promise<{ object: string; number: number }> {
  const number = await session.number();
  return { object: logObject(session.name, session.uid, number), number };
}

async function probe(
  store: ObjectStore,
  options: {
    readonly budget: RequestBudget;
    readonly meter: Meter;
    readonly keys: readonly string[];
  },
): Promise<boolean> {
  const { budget, meter, keys } = options;
  // Skip the probe on a tight budget, which is better spent on data. Startup also must not wait for a budget that
  // failed attempts have used up.
  if (budget.burst('put') < 4 * PROBE_REQUESTS || budget.left('put') < PROBE_REQUESTS) return false;
  for (let request = 0; request < PROBE_REQUESTS; request++) {
    await budget.take('put', 'hot');
    meter.count('PUT', { result: 'ok', seconds: 0, bytesOut: 1, bytesIn: 0 });
  }
  try {
    return await probeConditionalCreates(store, keys);
  } catch (error) {
    // the probe is inconclusive; later requests will find out themselves whether the store works
    if (error instanceof StoreError) return false;
    throw error;
  }
}

function registerMetrics(
  { metrics, instance }: EngineContext,
  parts: {
    readonly window: Window;
    readonly objects: ObjectTable;
    readonly compaction: Compaction;
    readonly budget: RequestBudget;
    readonly pieces: PieceCache;
    readonly isConditional: () => boolean;
  },
): void {
  const { window, objects, compaction, budget, pieces, isConditional } = parts;
  const labels = { instance };
  const finite = (value: number): number => (Number.isFinite(value) ? value : -1);
  metrics.gauge(
    'robust_objects_conditional_creates',
    '1 if the startup probe found that the store supports atomic create-if-absent',
    () => (isConditional() ? 1 : 0),
    labels,
  );
  metrics.gauge('robust_objects_window_bytes', 'Bytes of appends that are not durable yet', () => window.used, labels);
  metrics.gauge('robust_objects_garbage_objects', 'Objects waiting to be deleted', () => objects.garbage, labels);
  metrics.gauge(
    'robust_objects_uncompacted_segments',
    'Sealed segments that are still stored in write-ahead objects',
    () => compaction.waiting,
    labels,
  );
  metrics.gauge('robust_objects_cache_bytes', 'Bytes of objects cached in memory', () => pieces.stats().bytes, labels);
  metrics.gauge(
    'robust_objects_budget_puts_left',
    'PUT, POST and LIST requests that the budget allows right now; -1 if there is no budget',
    () => finite(budget.left('put')),
    labels,
  );
  metrics.gauge(
    'robust_objects_budget_gets_left',
    'GET and HEAD requests that the budget allows right now; -1 if there is no budget',
    () => finite(budget.left('get')),
    labels,
  );
}
