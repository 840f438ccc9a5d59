import {
  type BlobStore,
  type Clock,
  type Logger,
  type Meta,
  type Metrics,
  type Nodes,
  type Random,
  RobustError,
  type Storage,
  StorageError,
} from '@robustmq/core';
import { JSON_CODEC, registeredNodes, Service } from '@robustmq/core/internal/cluster';
import type { Config } from '@robustmq/core/internal/config';
import type { EngineInstance, StoreLeases } from '@robustmq/core/internal/engine';
import type { SnapshotManifest, SnapshotSchedule, TakeOptions } from '@robustmq/core/internal/snapshot';
import type { PauseRequest, PauseResponse } from '@robustmq/core/internal/storage';
import { VERSION } from '../../version.ts';
import { savedEngines } from '../engines/rows.ts';
import { DEFAULT_KEEP_MS } from './backup-cost.ts';

/** Caller errors, which need no stack trace in the log. */
const CALLER_ERRORS: readonly string[] = ['INVALID_ARGUMENT', 'SNAPSHOT_EXISTS', 'SNAPSHOTS_OFF'];

const SERVICE = 'snapshot.pause';
const SCHEDULE_SERVICE = 'snapshot.schedule';
const TIMEOUT_MS = 5000;

export interface NodeSnapshotsOptions {
  readonly config: Config;
  readonly storage: Storage;
  readonly instances: ReadonlyMap<string, EngineInstance>;
  readonly meta: Meta;
  readonly node: { readonly id: number; readonly clusterId: string };
  readonly nodes: Nodes | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** Takes snapshots on request and on schedule, and does this node's part when another node takes one. */
export class NodeSnapshots {
  schedule: SnapshotSchedule | undefined;
  readonly #options: NodeSnapshotsOptions;
  readonly #service: Service<PauseRequest, PauseResponse>;
  #takenAt = 0;

  constructor(options: NodeSnapshotsOptions) {
    this.#options = options;
    this.#service = new Service(options.nodes, SERVICE, { request: JSON_CODEC, response: JSON_CODEC });
    this.#service.serve((request) => this.#handle(request));
    options.metrics.gauge(
      'robust_snapshot_last_timestamp_seconds',
      'Time of the latest snapshot: a scheduled one, or one that this node has taken since startup; 0 if none',
      () => Math.max(this.#takenAt, this.schedule?.row?.newest?.takenAt ?? 0) / 1000,
    );
  }

  get cluster(): string {
    return this.#options.node.clusterId;
  }

  get hasLocation(): boolean {
    const { dir, engine } = this.#options.config.snapshots ?? {};
    return (dir ?? engine) !== undefined;
  }

  /** @throws SNAPSHOTS_OFF */
  async withStore<T>(signal: AbortSignal, run: (store: BlobStore) => Promise<T>): Promise<T> {
    const { config, instances, clock, random, logger } = this.#options;
    const { withSnapshotStore } = await import('./open-store.ts');
    const cluster = instances.get(config.snapshots?.engine ?? '')?.engine.incarnation;
    return await withSnapshotStore(config, { clock, random, logger, signal, ...(cluster && { cluster }) }, run);
  }

  /** @throws SNAPSHOTS_OFF, and as `takeSnapshot` */
  async take(asked: Pick<TakeOptions, 'name' | 'full' | 'signal' | 'progress'>): Promise<SnapshotManifest> {
    const { storage, meta, node, clock, random, logger } = this.#options;
    const { takeSnapshot } = await import('@robustmq/core/internal/snapshot');
    const parts = { ...asked, storage, meta, clock, random, cluster: node.clusterId, server: VERSION };
    try {
      const engines = await this.#engines();
      const manifest = await this.withStore(asked.signal, (store) =>
        takeSnapshot({ ...parts, ...engines, store, ask: (request) => this.#callAll(request) }),
      );
      const { name, takenAt, bytes, newBytes } = manifest;
      this.#takenAt = takenAt;
      logger.info({ snapshot: name, bytes, newBytes }, 'a snapshot was taken');
      return manifest;
    } catch (cause) {
      const error = asked.signal.aborted ? new StorageError('ABORTED', 'the snapshot was cancelled', { cause }) : cause;
      const isCallerError = error instanceof RobustError && CALLER_ERRORS.includes(error.code);
      logger.warn(isCallerError ? { why: error.message } : { err: error }, 'a snapshot was not taken');
      throw error;
    }
  }

  /**
   * From now on, records leave an archive only when a snapshot has them.
   * @param signal ends the schedule. An interrupted snapshot does no harm.
   */
  async prepareSchedule(signal: AbortSignal, leases: StoreLeases): Promise<void> {
    const { config, node, nodes, random } = this.#options;
    const { every: everyMs, keep: keepMs = DEFAULT_KEEP_MS, copyArchives = false } = config.snapshots ?? {};
    if (everyMs === undefined) return;
    const { SnapshotSchedule } = await import('@robustmq/core/internal/snapshot');
    const { directoryLease } = await import('./open-store.ts');
    const lease = await directoryLease(config, { leases, random, clusterId: node.clusterId });
    const service = new Service<null, boolean>(nodes, SCHEDULE_SERVICE, { request: JSON_CODEC, response: JSON_CODEC });
    const schedule = new SnapshotSchedule({
      ...this.#options,
      node: node.id,
      cluster: node.clusterId,
      server: VERSION,
      everyMs,
      keepMs,
      copiesArchives: copyArchives,
      keepsDeleted: config.snapshots?.keepDeleted !== false,
      signal,
      ask: (request) => this.#callAll(request),
      engines: () => this.#engines(),
      withStore: async (run) => {
        await lease?.confirm();
        await this.withStore(signal, run);
      },
      isWorking: (other) => service.call(other, null, { timeoutMs: TIMEOUT_MS }),
    });
    service.serve(() => schedule.isWorking);
    this.schedule = schedule;
  }

  async #engines(): Promise<Pick<TakeOptions, 'addedEngines' | 'archives'>> {
    const { meta, instances } = this.#options;
    const archives = [...instances.values()].filter(({ engine }) => engine.shelf !== undefined);
    return {
      addedEngines: await savedEngines(meta),
      archives: Object.fromEntries(archives.map(({ name, engine }) => [name, engine.incarnation])),
    };
  }

  /** Waits for all nodes, even if one fails, so that the next request cannot overtake this one. */
  async #callAll(request: PauseRequest): Promise<PauseResponse[]> {
    const { storage, meta, nodes, node } = this.#options;
    if (nodes === undefined) return [this.#handle(request)];
    // read the nodes from Meta: the local view may lag and miss a node that has just received shards
    const up =
      request.type === 'ends' ? (await registeredNodes(meta)).filter(({ isUp }) => isUp) : storage.placement.nodes();
    const ids = [...new Set([node.id, ...up.map(({ id }) => id)])];
    const { responses, failed } = await this.#service.gather(node.id, ids, request, { timeoutMs: TIMEOUT_MS });
    if (failed[0] !== undefined) throw failed[0].error;
    return responses.map(({ response }) => response);
  }

  #handle(request: PauseRequest): PauseResponse {
    return this.#options.storage.pauseForSnapshot(request);
  }
}
