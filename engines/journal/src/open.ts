import { resolve } from 'node:path';
import {
  type DirectoryMarker,
  type EngineContext,
  isStorageError,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import { combiningMeta, RetryingMeta } from '@robustmq/core/internal/meta';
import type { WalEndContext } from '@robustmq/core/internal/recovery';
import { registerPools } from '@robustmq/core/internal/runtime';
import { openSegmentStore } from '@robustmq/engine-segment-store';
import { Census } from './census.ts';
import { CreationQueue } from './creation-queue.ts';
import { DiskProbe } from './disk-probe.ts';
import { JournalEngine } from './engine.ts';
import { THRESHOLDS, type Thresholds } from './limits.ts';
import { Members } from './members.ts';
import { freeBatches } from './replica/held-batches.ts';
import { type CopyStore, Replica } from './replica/replica.ts';
import { serveReplica } from './replica/serve-replica.ts';
import { describeReplication } from './replication.ts';
import { RestoredDisk } from './restored-disk.ts';
import { ENSEMBLE_KEY, ensembleCodec } from './rows.ts';
import { SegmentRows } from './segment-rows.ts';
import { DEFAULT_SETTINGS, type JournalSettings } from './settings.ts';
import { SpaceGauge } from './space.ts';
import { Upkeep } from './upkeep/upkeep.ts';

/** Opens this node's disk and serves it to the other nodes. */
export async function openJournal(
  ctx: EngineContext<Partial<JournalSettings>> & WalEndContext,
): Promise<StorageEngine> {
  let durableEnd = (): number => 0;
  const tracked: typeof ctx = {
    ...ctx,
    trackWalEnd: (read) => {
      durableEnd = read;
    },
  };
  const storeOptions = { name: 'journal', holdsCopies: true, onGroup: () => {} };
  const store = await openSegmentStore(tracked, storeOptions).catch((cause: unknown) => {
    if (ctx.nodes === undefined || !isStorageError(cause, 'CORRUPT')) throw cause;
    // Replace the store's hint: it assumes that there is no other replica, and following it would lose records.
    throw new StorageError('CORRUPT', cause.message, {
      cause,
      outcome: 'none',
      hint: `Move ${ctx.config.dir ?? ctx.dir} away, and start the node: it restores its copies from the other nodes`,
    });
  });
  const dir = resolve(ctx.config.dir ?? ctx.dir);
  const probe = new DiskProbe(ctx.fs, dir);
  let marker: DirectoryMarker | undefined;
  const close = async (): Promise<void> => {
    await Promise.all([probe.close(), store.close()]);
    await marker?.close();
  };
  try {
    marker = await (ctx.markWalDirectory?.(dir, { incarnation: store.incarnation, durableEnd }) ??
      ctx.markDirectory?.(dir));
    return await openOn(ctx, {
      store,
      marker,
      close,
      probe: () => probe.run(),
      freeBytes: () => ctx.fs.freeBytes(dir),
    });
  } catch (error) {
    await close();
    throw error;
  }
}

export interface JournalDisk {
  readonly store: CopyStore;
  readonly marker?: DirectoryMarker | undefined;
  /** Resolves once a small write is durable. */
  probe(): Promise<void>;
  freeBytes(): Promise<number>;
  close(): Promise<void>;
}

type JournalContext = Pick<
  EngineContext<Partial<JournalSettings>>,
  | 'instance'
  | 'node'
  | 'nodes'
  | 'config'
  | 'meta'
  | 'clock'
  | 'random'
  | 'logger'
  | 'metrics'
  | 'isGone'
  | 'traits'
  | 'registeredNodes'
>;

/** Creates the engine on an already open disk. */
export async function openOn(
  ctx: JournalContext,
  { store, marker, probe, freeBytes, close }: JournalDisk,
  thresholds: Thresholds = THRESHOLDS,
): Promise<StorageEngine> {
  const { instance, node, nodes, clock, random, logger, metrics } = ctx;
  const settings = { ...DEFAULT_SETTINGS, ...ctx.config };
  const meta = new RetryingMeta(combiningMeta(ctx.meta, random), clock);
  const rows = new SegmentRows(meta, random, ctx.meta);
  const members = new Members({
    instance,
    nodes,
    meta,
    clock,
    random,
    logger,
    self: { node, storage: store.incarnation },
    traits: ctx.traits,
    replaceAfterMs: settings.replaceAfterMs,
    hasCopies: async () => (await store.list({ prefix: '', limit: 1 })).length > 0,
    registered: () => ctx.registeredNodes(),
    isGone: (other) => ctx.isGone(other),
  });
  if (marker?.isCopy === true && nodes === undefined) {
    logger.warn({}, "the journal's directory is a copy: if it is a backup, the records written since are missing");
    await marker.trust();
  }
  const restored = marker?.isCopy === true ? await RestoredDisk.open(marker, store, logger) : undefined;
  const { reserveBytes } = settings;
  const gauge = new SpaceGauge({ freeBytes, reserveBytes });
  await gauge.measure();
  const replica = new Replica({ store, gauge, reserveBytes, restored: restored?.copies, of: (id) => members.of(id) });
  members.serve(replica);
  const incarnation = await getOrCreateEnsembleId(meta, ctx);
  await members.join({ isUnverified: restored !== undefined });
  if (nodes === undefined)
    logger.warn({}, 'there is one node: data on this engine is not replicated until the node joins a cluster');
  const labels = { instance };
  const upkeep = new Upkeep(
    { settings, thresholds, rows, members, replica, store, gauge, restored, clock, random, logger },
    metrics.counter('robust_journal_rebalanced_bytes_total', HELP.rebalanced, labels),
  );
  metrics.gauge('robust_journal_lacking_segments', HELP.lacking, () => upkeep.audit.lacking.size, labels);
  metrics.gauge('robust_journal_misplaced_segments', HELP.misplaced, () => upkeep.audit.misplaced.size, labels);
  metrics.gauge('robust_journal_replica_bytes', HELP.replicaBytes, () => gauge.usedBytes, labels);
  metrics.gauge('robust_journal_rebalancing', HELP.rebalancing, () => Number(gauge.isRebalancing), labels);
  registerPools(metrics, 'node', { 'journal-buffers': freeBatches });
  const counters = {
    leftOut: metrics.counter('robust_journal_left_out_total', HELP.leftOut, labels),
    takeovers: metrics.counter('robust_journal_takeovers_total', HELP.takeovers, labels),
  };
  const end = nodes === undefined ? undefined : serveReplica(nodes, members.service, replica);
  const census = new Census({ settings, nodes, members, index: upkeep.index, clock });
  const endCensus = census.serve();
  const probeDisk = async (): Promise<void> => void (await Promise.all([probe(), store.copies.synced()]));
  return new JournalEngine({
    incarnation,
    meta,
    rows,
    members,
    replica,
    store,
    clock,
    random,
    logger,
    settings,
    upkeep,
    creations: new CreationQueue(members, clock, thresholds.creations),
    counters,
    replication: describeReplication({ settings, rows, members, probeDisk, census: census.take.bind(census) }),
    leave: () => {
      end?.();
      endCensus();
    },
    closeDisk: close,
  });
}

async function getOrCreateEnsembleId(meta: RetryingMeta, { random }: Pick<JournalContext, 'random'>): Promise<string> {
  for (;;) {
    const found = await meta.get(ENSEMBLE_KEY);
    if (found !== undefined) return ensembleCodec.decode(found.value, found.key).id;
    const id = random.uuid();
    const puts = [{ key: ENSEMBLE_KEY, value: ensembleCodec.encode({ id }) }];
    if ((await meta.commit({ id, guards: [{ key: ENSEMBLE_KEY, revision: 0 }], puts })).ok) return id;
  }
}

const HELP = {
  lacking: 'Under-replicated sealed segments, as of the last check by this node; 0 without the role journal',
  misplaced: 'Segments with a copy that still has to be created, moved or deleted, as of the last check by this node',
  replicaBytes: 'Total size of the sealed replicas on this node',
  rebalancing: '1 while this node is taking replicas from fuller nodes',
  rebalanced: 'Bytes of replicas that this node has taken from fuller nodes',
  leftOut: 'Unresponsive replicas that were dropped from segments written by this node',
  takeovers: 'Segments that this node has recovered',
} as const;
