import type { Topic } from './adapter.ts';
import type { Manifests } from './archive/manifests.ts';
import { Loop, type Round } from './async/loop.ts';
import { Pace } from './async/pace.ts';
import { sweepDrops } from './cluster/drops.ts';
import type { SegmentConfigs } from './engine.ts';
import { isStorageError } from './errors.ts';
import type { ShardEnvironment } from './shard/environment.ts';
import { needsOperator } from './shard/failure.ts';
import type { ShardLog } from './shard/log.ts';
import { relievePressure } from './shard/pressure.ts';
import { upkeep } from './shard/upkeep.ts';
import { absentEngine } from './storage-status.ts';
import { ScanSchedule } from './topics/scan-schedule.ts';
import { followSegmentConfigs } from './topics/segment-configs.ts';
import { sweepDeletedTopics, unopenedShardsWithWork } from './topics/sweep.ts';
import type { TopicTable } from './topics/table.ts';

/** Requests that an engine may make to its store in one round of housekeeping. */
const MAINTENANCE_REQUESTS = 200;
const REOPEN_CONCURRENCY = 8;
const MANIFEST_LOOP = 'manifests ';
/** How often the topics that {@link ScanSchedule} finds due are scanned for unopened shards with pending work. */
const SCAN_INTERVAL_MS: number = 10 * 60 * 1000;

export interface BackgroundOptions {
  readonly environment: ShardEnvironment;
  readonly table: TopicTable;
  readonly manifests: Manifests;
  /** The logs of all open shards. */
  logs(): Iterable<ShardLog>;
  isOpen(topicId: string, index: number): boolean;
  /** Opens the shard if necessary. */
  log(topic: Topic, index: number): ShardLog;
}

/** A node's periodic background work for its shards and engines. */
export class Background {
  readonly loops: Loop[];
  /** Engine instances that hold segments but are missing from the configuration, with the affected topics. */
  absent: ReadonlyMap<string, ReadonlySet<string>> = new Map();
  readonly scans: ScanSchedule = new ScanSchedule();
  readonly #options: BackgroundOptions;
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;
  readonly configs: (instance: string) => SegmentConfigs;
  /** Aborted as soon as the node begins to stop. Engine maintenance is cancelled, and resumes after the next start. */
  readonly #stopping = new AbortController();

  constructor(options: BackgroundOptions) {
    const { environment, table, manifests } = options;
    this.#options = options;
    this.#environment = environment;
    this.#table = table;
    this.configs = followSegmentConfigs(table);
    const { clock, logger, tuning } = environment;
    const { maintenanceIntervalMs } = tuning;
    const loop = (name: string, intervalMs: number, round: Round) =>
      new Loop({ name, intervalMs, clock, logger, round });
    this.loops = [
      loop('upkeep', maintenanceIntervalMs, (topicIds) => (topicIds ? this.#sweep(topicIds) : this.#upkeep())),
      loop('overdue', 1000, () => this.#timeOutOverdue()),
      loop('scan', SCAN_INTERVAL_MS, (topicIds) => (topicIds ? this.#scan(topicIds) : this.#scanDue())),
      loop('reopen', maintenanceIntervalMs, () => this.#reopen()),
      loop('moves', maintenanceIntervalMs, () => this.#runMoves()),
      loop('engines', maintenanceIntervalMs, () => this.#maintainEngines()),
      ...manifests.instances.map((instance) => this.#manifestLoop(instance)),
      loop('pressure', 1000, () => relievePressure(environment, options.logs())),
    ];
  }

  start(): void {
    for (const loop of this.loops) loop.run();
  }

  /** Starts the manifest loops of added instances, and stops those of removed ones. */
  enginesChanged(): void {
    if (this.#stopping.signal.aborted) return;
    const { instances } = this.#options.manifests;
    for (const loop of this.loops.filter(({ name }) => name.startsWith(MANIFEST_LOOP))) {
      if (instances.includes(loop.name.slice(MANIFEST_LOOP.length))) continue;
      this.loops.splice(this.loops.indexOf(loop), 1);
      void loop.stop(); // a round in progress ends when its engine is closed
    }
    for (const instance of instances) {
      if (this.#loop(MANIFEST_LOOP + instance) !== undefined) continue;
      const loop = this.#manifestLoop(instance);
      this.loops.push(loop);
      loop.run();
    }
  }

  /** Each instance has its own loop, so that an unresponsive store does not block the others. */
  #manifestLoop(instance: string): Loop {
    const { clock, logger, tuning, cluster } = this.#environment;
    const intervalMs = Math.min(tuning.maintenanceIntervalMs, tuning.manifestIntervalMs);
    const round = async (): Promise<void> => {
      if (cluster === undefined || cluster.isController) await this.#options.manifests.round(instance);
      else this.#options.manifests.standBy(instance);
    };
    return new Loop({ name: MANIFEST_LOOP + instance, intervalMs, clock, logger, round });
  }

  /** Runs a round now. */
  run(name: 'upkeep' | 'scan' | 'moves' | 'engines' | 'pressure'): void {
    this.#loop(name)?.run();
  }

  /** Runs a round now for one topic: `upkeep` after a deletion, `scan` after a change. */
  runFor(name: 'upkeep' | 'scan', topicId: string): void {
    // a full round replaces the requested parts, and a full `scan` covers only the scheduled topics
    if (name === 'scan') this.scans.add(topicId);
    this.#loop(name)?.runFor(topicId);
  }

  /** Starts no more rounds, and resolves when the running ones have finished. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.loops.map((loop) => loop.stop()));
  }

  /**
   * Times out overdue shard operations. This has its own loop, because whatever blocks those operations may block the
   * upkeep loop too.
   */
  async #timeOutOverdue(): Promise<void> {
    await this.#pace().map([...this.#environment.appending], (log) => log.timeOutOverdue());
  }

  /**
   * Retries shards that failed to open. Such a shard keeps the node unready, so no client request may arrive to trigger
   * a retry.
   */
  async #reopen(): Promise<void> {
    const retry = async (log: ShardLog): Promise<void> => {
      if (this.#stopping.signal.aborted || !shouldReopen(log)) return;
      await log.own().catch(() => {}); // the shard stays unavailable, which the status reports
      this.#loop('reopen')?.progress();
    };
    await this.#pace().map([...this.#options.logs()].filter(shouldReopen), retry, REOPEN_CONCURRENCY);
  }

  async #upkeep(): Promise<void> {
    const loop = this.#loop('upkeep');
    const pace = this.#pace();
    for (const log of [...this.#options.logs()]) {
      await pace.step();
      if (this.#stopping.signal.aborted) return;
      try {
        await upkeep(log);
      } catch (error) {
        if (!isStorageError(error, 'CLOSED', 'NOT_OWNER'))
          this.#environment.logger.warn({ shard: log.where, err: error }, 'upkeep failed');
      }
      loop?.progress();
    }
    await this.#sweep();
    await sweepDrops(this.#environment);
  }

  async #sweep(topicIds?: readonly string[]): Promise<void> {
    const { cluster } = this.#environment;
    if (cluster === undefined || cluster.isController) await sweepDeletedTopics(this.#environment, topicIds);
  }

  /**
   * Moves segments to their target instances, several shards at a time, so that a slow engine does not block them all.
   * A shard under constant writes always has more to move, so it yields to the others after a while.
   */
  async #runMoves(): Promise<void> {
    const { clock, tuning } = this.#environment;
    const until = clock.monotonic() + tuning.maintenanceIntervalMs;
    const move = async (log: ShardLog) => !this.#stopping.signal.aborted && (await this.#move(log, until));
    const withSealedSegments = [...this.#options.logs()].filter((log) => log.rows.length > 0);
    const hasMoreMoves = await this.#pace().map(withSealedSegments, move, tuning.movesAtOnce);
    if (hasMoreMoves.includes(true)) this.run('moves');
  }

  /** Makes at least one move if any is due. @returns whether time ran out before all moves were done */
  async #move(log: ShardLog, until: number): Promise<boolean> {
    const progress = (): void => this.#loop('moves')?.progress();
    try {
      while (!this.#stopping.signal.aborted && (await log.moves.next(progress)))
        if (this.#environment.clock.monotonic() >= until) return true;
    } catch (error) {
      if (!isStorageError(error, 'CLOSED', 'NOT_OWNER'))
        this.#environment.logger.warn({ shard: log.where, err: error }, 'could not move segments; will retry');
    } finally {
      progress();
    }
    return false;
  }

  async #maintainEngines(): Promise<void> {
    const { engines, logger } = this.#environment;
    const { signal } = this.#stopping;
    for (const { name, engine } of engines.values()) {
      if (this.#stopping.signal.aborted) return;
      try {
        await engine.maintain?.({ requestBudget: MAINTENANCE_REQUESTS, signal, configs: this.configs(name) });
      } catch (error) {
        if (!isStorageError(error, 'CLOSED')) logger.warn({ engine: name, err: error }, 'engine maintenance failed');
      }
      this.#loop('engines')?.progress();
    }
  }

  async #scanDue(): Promise<void> {
    // only a scan of all topics shows that a missing instance is no longer needed
    if (this.absent.size > 0) this.scans.addAll();
    await this.#scan(this.scans.take(this.#environment.clock.wall())).catch((error: unknown) => {
      this.scans.addAll();
      throw error;
    });
  }

  /** Opens shards that have not been used since startup but have segments to recover, move or delete. */
  async #scan(topicIds?: readonly string[]): Promise<void> {
    const absent = new Map<string, Set<string>>();
    const shardsWithWork = unopenedShardsWithWork(this.#environment, this.#table, {
      topicIds,
      isOpen: (id, index) => this.#options.isOpen(id, index),
      dueAt: (id, wall) => this.scans.add(id, wall),
      absent: (instance, topic) => absent.set(instance, (absent.get(instance) ?? new Set()).add(topic)),
    });
    for await (const { topicId, shard } of shardsWithWork) {
      const topic = this.#table.byId(topicId)?.topic;
      if (topic === undefined || this.#stopping.signal.aborted) continue;
      await this.#options
        .log(topic, shard)
        .opened()
        .catch(() => this.scans.add(topicId)); // the shard is unavailable, which the status reports
    }
    if (topicIds !== undefined) {
      if (absent.size === 0) return;
      this.scans.addAll();
      return this.run('scan');
    }
    for (const [instance, topics] of absent)
      if (!this.absent.has(instance)) {
        const { code, detail } = absentEngine(instance, [...topics]);
        this.#environment.logger.error({ code, engine: instance }, detail);
      }
    this.absent = absent;
  }

  #loop(name: string): Loop | undefined {
    return this.loops.find((loop) => loop.name === name);
  }

  #pace(): Pace {
    return new Pace(this.#environment.clock);
  }
}

function shouldReopen({ phase, unavailable }: ShardLog): boolean {
  return (phase === 'new' || phase === 'idle') && unavailable !== undefined && !needsOperator(unavailable);
}
