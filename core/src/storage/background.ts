import type { Manifests } from '../archive/manifests.ts';
import { Moves, type Route, tryMove } from '../archive/moves/moves.ts';
import { Rounds } from '../archive/moves/rounds.ts';
import { chainPrefix, segmentCodec } from '../chain/chain.ts';
import { instancesWithDrops, sweepDrops } from '../cluster/sweep-drops.ts';
import type { StorageProblem } from '../engine/status.ts';
import type { SegmentConfigs } from '../engine.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { Lanes } from '../runtime/async/lanes.ts';
import { Loop, type Round } from '../runtime/async/loop.ts';
import { Pace } from '../runtime/async/pace.ts';
import { settlesWithin } from '../runtime/async/timeout.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { needsOperator } from '../shard/failure.ts';
import type { ShardLog } from '../shard/log.ts';
import { relievePressure } from '../shard/upkeep/pressure.ts';
import { freeSpace, upkeep } from '../shard/upkeep/upkeep.ts';
import type { Topic } from '../topic.ts';
import { DeletedTopics } from '../topics/deleted-topics.ts';
import type { KeptSegments } from '../topics/kept-segments.ts';
import { ScanSchedule } from '../topics/scan-schedule.ts';
import { followSegmentConfigs } from '../topics/segment-configs.ts';
import type { TopicTable, TopicView } from '../topics/table.ts';
import { EngineMaintenance } from './engine-maintenance.ts';
import { ErasureChecks } from './erasure-checks.ts';
import { absentEngine, MANIFEST_LOOP } from './status.ts';
import { unopenedShardsWithWork } from './unopened-work.ts';

const REOPEN_CONCURRENCY = 8;
/** Thousands of seals at once would delay the heartbeats and appends of the other nodes beyond their timeouts. */
const REPLICATED_SEAL_CONCURRENCY = 256;
/** The status has a warning about work that has waited this long. */
const BEHIND_AFTER_MS: number = 10 * 60 * 1000;
/** How often the topics that {@link ScanSchedule} finds due are scanned for unopened shards with pending work. */
const SCAN_INTERVAL_MS: number = 10 * 60 * 1000;
/** While space is short, the work that frees it runs at least this often. */
const SHORTAGE_INTERVAL_MS = 2000;
/**
 * The shards that are opened, or freed of expired segments, at once while space is short. Each takes many turns of the
 * event loop, which retrying producers make long.
 */
const SHORTAGE_CONCURRENCY = 64;
const FREEING_LANE = 'freeing ';
/** Half of the default `node.drainTimeoutMs`, which leaves time to list what has been moved. */
const LAST_ROUND_MS = 5000;
/** How long the last round's manifest waits for the other shards, so that one document serves all. */
const LAST_MANIFEST_WAIT_MS = 1000;

export interface BackgroundOptions {
  readonly environment: ShardEnvironment;
  readonly table: TopicTable;
  readonly manifests: Manifests;
  readonly kept: KeptSegments;
  /** The logs of all open shards. */
  logs(): Iterable<ShardLog>;
  isOpen(topicId: string, index: number): boolean;
  /** Opens the shard if necessary. */
  log(topic: Topic, index: number): ShardLog;
}

/**
 * A node's periodic background work for its shards and engines. The loops find the work. Whatever may wait for a store
 * runs in {@link Lanes}, so that no round waits for it.
 */
export class Background {
  readonly loops: Loop[];
  /** Engine instances that hold segments but are missing from the configuration, with the affected topics. */
  absent: ReadonlyMap<string, ReadonlySet<string>> = new Map();
  readonly scans: ScanSchedule = new ScanSchedule();
  readonly rounds: Rounds;
  readonly #options: BackgroundOptions;
  readonly #environment: ShardEnvironment;
  readonly #table: TopicView;
  readonly configs: (instance: string) => SegmentConfigs;
  /** Aborted as soon as the node begins to stop. Engine maintenance is cancelled, and resumes after the next start. */
  readonly #stopping = new AbortController();
  readonly #engines: EngineMaintenance;
  readonly #deletedTopics: DeletedTopics;
  readonly #erasure: ErasureChecks;
  readonly #upkeeps: Lanes<ShardLog>;
  readonly #moves: Lanes<ShardLog>;
  readonly #repairs: Lanes<ShardLog>;
  readonly #reopens: Lanes<ShardLog>;
  /** The subjects are `<topic id>/<shard>`. */
  readonly #opens: Lanes<string>;
  /** The subjects are names of instances. */
  readonly #drops: Lanes<string>;
  readonly #reliefs: Lanes<string>;
  #repeatedUpkeep: Promise<void> | undefined;
  #expeditedAt = Number.NEGATIVE_INFINITY;

  constructor(options: BackgroundOptions) {
    const { environment, table, manifests } = options;
    this.#options = options;
    this.#environment = environment;
    this.#table = table.stored;
    this.configs = followSegmentConfigs(table.stored);
    const { clock, logger, tuning } = environment;
    const { maintenanceIntervalMs } = tuning;
    this.#engines = new EngineMaintenance(environment, this.configs, this.#stopping.signal);
    this.#deletedTopics = new DeletedTopics({ ...environment, signal: this.#stopping.signal }, table, (topicId) =>
      this.runFor('upkeep', topicId),
    );
    this.#erasure = new ErasureChecks(environment, () => {
      this.scans.addAll();
      this.run('scan');
      options.kept.changed();
    });
    this.rounds = new Rounds(environment, this.#stopping.signal);
    const upkeepsAtOnce = (lane: string): number => (lane.startsWith(FREEING_LANE) ? SHORTAGE_CONCURRENCY : 1);
    const opensAtOnce = (): number => (environment.shortage.affectsAny ? SHORTAGE_CONCURRENCY : 1);
    this.#upkeeps = new Lanes({ name: 'upkeep', atOnce: upkeepsAtOnce, clock, logger });
    this.#moves = new Lanes({ name: 'moves', atOnce: tuning.movesAtOnce, clock, logger });
    this.#repairs = new Lanes({ name: 'repairs', atOnce: tuning.movesAtOnce, clock, logger });
    this.#reopens = new Lanes({ name: 'reopen', atOnce: REOPEN_CONCURRENCY, clock, logger });
    this.#opens = new Lanes({ name: 'scan', atOnce: opensAtOnce, clock, logger });
    this.#drops = new Lanes({ name: 'drops', atOnce: 1, clock, logger });
    this.#reliefs = new Lanes({ name: 'pressure', atOnce: 1, clock, logger });
    const loop = (name: string, intervalMs: number, round: Round) =>
      new Loop({ name, intervalMs, clock, logger, round });
    this.loops = [
      loop('upkeep', maintenanceIntervalMs, (topicIds) =>
        topicIds ? this.#deletedTopics.sweep(topicIds) : this.#planUpkeep(),
      ),
      loop('overdue', 1000, () => this.#timeOutOverdue()),
      loop('scan', SCAN_INTERVAL_MS, (topicIds) => (topicIds ? this.#scan(topicIds) : this.#scanDue())),
      loop('reopen', maintenanceIntervalMs, () => this.#reopen()),
      loop('moves', maintenanceIntervalMs, () => this.#forEachLog((log) => this.#planMoves(log))),
      loop('engines', maintenanceIntervalMs, () => this.#planEngines()),
      ...manifests.instances.map((instance) => this.#manifestLoop(instance)),
      loop('pressure', 1000, async () => this.#planReliefs()),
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

  runManifests(instance: string): void {
    this.#loop(MANIFEST_LOOP + instance)?.run();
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
    this.#erasure.stop();
    this.#options.kept.stop();
    await Promise.all([...this.loops, this.#engines.lanes, ...this.#lanes].map((work) => work.stop()));
  }

  /** Stops, seals every shard, runs the last round of `archive.within`, and writes the last manifests. */
  async drain(): Promise<void> {
    const { manifests } = this.#options;
    const { clock, engines } = this.#environment;
    const logs = (): ShardLog[] => [...this.#options.logs()];
    const sealed = this.stop().then(() => this.#drainAll(logs()));
    const finish = async (instance: string): Promise<void> => {
      const hadRound = await this.#lastRound(instance, logs());
      if (!manifests.instances.includes(instance)) return;
      // work on another store may hang beyond the stop's deadline
      if (hadRound && !(await settlesWithin(clock, LAST_MANIFEST_WAIT_MS, sealed))) {
        await this.#loop(MANIFEST_LOOP + instance)?.stop();
        await manifests.drain(instance);
      }
      await sealed;
      await manifests.drain(instance);
    };
    await Promise.all([sealed, ...[...engines.keys()].map(finish)]);
  }

  async #drainAll(logs: readonly ShardLog[]): Promise<void> {
    const isReplicated = ({ open }: ShardLog): boolean => open?.instance.engine.replication !== undefined;
    const replicated = logs.filter(isReplicated);
    const others = logs.filter((log) => !isReplicated(log)).map((log) => log.drain());
    await Promise.all([...others, this.#pace().map(replicated, (log) => log.drain(), REPLICATED_SEAL_CONCURRENCY)]);
  }

  /** @returns whether any shard is archived to the instance in rounds */
  async #lastRound(instance: string, all: readonly ShardLog[]): Promise<boolean> {
    const logs = all.filter(({ topic: { settings } }) => settings.archive.within && settings.archive.to === instance);
    if (logs.length === 0) return false;
    const { clock, logger } = this.#environment;
    const deadline = new AbortController();
    const finished = new Rounds(this.#environment, deadline.signal).finish(logs);
    await settlesWithin(clock, LAST_ROUND_MS, finished).finally(() => deadline.abort());
    const behind = logs.filter(({ open, rows, topic }) => open || rows.at(-1)?.instance === topic.settings.engine);
    if (behind.length > 0)
      logger.warn({ engine: instance, shards: behind.length }, 'stopping with records that are not archived yet');
    return true;
  }

  /** Reports the instances whose background work is far behind or makes no progress. */
  warnings(): StorageProblem[] {
    const warnings: StorageProblem[] = [];
    const check = (where: string, ms: number, what: string): void => {
      if (ms < BEHIND_AFTER_MS) return;
      warnings.push({ code: 'MAINTENANCE_BEHIND', where, detail: `${what} for ${Math.round(ms / 1000)} s` });
    };
    for (const name of this.#environment.engines.keys())
      check(name, this.#engines.backlogMs(name), 'deletions or rewrites have been waiting');
    for (const lanes of this.#lanes)
      for (const [key, ms] of lanes.sinceProgressMs()) check(key, ms, `no progress in ${lanes.name}`);
    return warnings;
  }

  get #lanes(): readonly Pick<Lanes<never>, 'name' | 'stop' | 'sinceProgressMs'>[] {
    return [
      this.#upkeeps,
      this.#moves,
      ...Object.values(this.rounds.lanes),
      this.#repairs,
      this.#reopens,
      this.#opens,
      this.#drops,
      this.#reliefs,
      this.#deletedTopics.lanes,
    ];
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
      if (shouldReopen(log)) await log.own().catch(() => {}); // the shard stays unavailable, which the status reports
    };
    for (const log of [...this.#options.logs()].filter(shouldReopen)) {
      if (this.#stopping.signal.aborted) return;
      this.#reopens.add(await this.#laneOfUnopened(log.topic, log.index), log, () => retry(log));
      this.#loop('reopen')?.progress();
    }
  }

  async #planUpkeep(): Promise<void> {
    await this.#forEachLog((log) => {
      if (this.#environment.shortage.affectsAny && (log.open ?? log.rows[0] ?? log.deleting[0]) !== undefined)
        this.#upkeeps.add(FREEING_LANE + laneOf(log), log, () => this.#upkeep(log, freeSpace));
      this.#upkeeps.add(laneOf(log), log, () => this.#upkeep(log));
      if (log.repairs.isDue) this.#repairs.add(laneOf(log), log, (progress) => this.#repair(log, progress));
    });
    await this.#deletedTopics.sweep();
    await this.#planDrops();
    this.#options.kept.runIfDue();
  }

  async #planEngines(): Promise<void> {
    this.#erasure.runIfDue();
    this.#engines.round();
  }

  async #upkeep(log: ShardLog, steps = upkeep): Promise<void> {
    try {
      await steps(log);
    } catch (error) {
      if (!isStorageError(error, 'CLOSED', 'NOT_OWNER'))
        this.#environment.logger.warn({ shard: log.where, err: error }, 'upkeep failed');
    }
    if (this.#environment.pause.isBrieflyPaused) this.#repeatedUpkeep ??= this.#repeatUpkeep();
  }

  /** Upkeep skips retention and compaction during a scheduled snapshot, and its next round may meet the next one. */
  async #repeatUpkeep(): Promise<void> {
    await this.#environment.pause.briefPauseEnded(this.#stopping.signal);
    this.#repeatedUpkeep = undefined;
    if (!this.#stopping.signal.aborted) this.run('upkeep');
  }

  async #repair(log: ShardLog, progress: () => void): Promise<void> {
    await log.repairs.run(() => {
      if (this.#stopping.signal.aborted) throw new StorageError('CLOSED', 'the node is stopping');
      progress();
    });
    // local copies may have waited for the check
    this.#upkeeps.add(laneOf(log), log, () => this.#upkeep(log));
  }

  #planReliefs(): void {
    this.#expediteIfShort();
    for (const instance of this.#environment.engines.values())
      if (instance.health.status === 'full' || instance.health.status === 'pressure')
        this.#reliefs.add(instance.name, instance.name, () => relievePressure(instance, this.#options.logs()));
  }

  #expediteIfShort(): void {
    const { shortage, engines, clock } = this.#environment;
    const wasShort = shortage.affectsAny;
    const withSpace = [...engines.values()].filter(({ name }) => !shortage.affects(name));
    shortage.update();
    // unopened shards may hold deleted records that were not worth a rewrite before
    if (shortage.affectsAny && !wasShort) this.scans.addAll();
    // a file is deleted only once it is closed for appends
    for (const { name, engine } of withSpace) if (shortage.isStoreFull(name)) engine.erasure?.expedite();
    const affected = [...engines.values()].filter(({ name }) => shortage.affects(name));
    if (affected.length === 0 || clock.monotonic() - this.#expeditedAt < SHORTAGE_INTERVAL_MS) return;
    this.#expeditedAt = clock.monotonic();
    for (const name of ['scan', 'reopen', 'upkeep']) this.#loop(name)?.run();
    // a replicated engine may have copies whose deletion this node missed
    this.#engines.round(affected.filter(({ engine }) => engine.replication !== undefined));
  }

  async #planDrops(): Promise<void> {
    const environment = { ...this.#environment, signal: this.#stopping.signal };
    for (const instance of await instancesWithDrops(environment))
      this.#drops.add(instance, instance, () => sweepDrops(environment, instance));
  }

  #planMoves(log: ShardLog): void {
    for (const route of log.part(Moves).routes())
      if (!this.rounds.plan(log, route))
        this.#moves.add(`${route.from} to ${route.to}`, log, (progress) => this.#move(log, route, progress));
  }

  /** Makes one move. A shard under constant writes always has more to move, so it then queues behind the others. */
  async #move(log: ShardLog, route: Route, progress: () => void): Promise<void> {
    if (await tryMove(log, () => log.part(Moves).next(progress, route))) this.#planMoves(log);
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
      signal: this.#stopping.signal,
      isOpen: (id, index) => this.#options.isOpen(id, index),
      dueAt: (id, wall) => this.scans.add(id, wall),
      absent: (instance, topic) => absent.set(instance, (absent.get(instance) ?? new Set()).add(topic)),
    });
    for await (const { topicId, shard } of shardsWithWork) {
      const topic = this.#table.byId(topicId)?.topic;
      if (topic === undefined || this.#stopping.signal.aborted) continue;
      const lane = await this.#laneOfUnopened(topic, shard);
      this.#opens.add(lane, `${topicId}/${shard}`, () => this.#open(topicId, shard));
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

  async #open(topicId: string, shard: number): Promise<void> {
    const topic = this.#table.byId(topicId)?.topic;
    if (topic === undefined) return;
    await this.#options
      .log(topic, shard)
      .opened()
      .catch(() => this.scans.add(topicId)); // the shard is unavailable, which the status reports
  }

  /** Like {@link laneOf}, from the rows in Meta. The topic may have left the instance that its recovery waits for. */
  async #laneOfUnopened({ id, settings }: Topic, shard: number): Promise<string> {
    const instances = new Set([settings.engine]);
    try {
      for await (const { key, value } of rowsOf(this.#environment.meta, chainPrefix(id, shard)))
        instances.add(segmentCodec.decode(value, key).instance);
    } catch {
      // opening the shard reads the same rows, and reports the error
    }
    return laneName(instances);
  }

  async #forEachLog(visit: (log: ShardLog) => void): Promise<void> {
    await this.#pace().map([...this.#options.logs()], visit);
  }

  #loop(name: string): Loop | undefined {
    return this.loops.find((loop) => loop.name === name);
  }

  #pace(): Pace {
    return new Pace(this.#environment.clock);
  }
}

/** Shards share a lane if they use the same instances. */
function laneOf({ topic, open, rows, deleting }: ShardLog): string {
  const instances = new Set([topic.settings.engine]);
  if (open !== undefined) instances.add(open.row.instance);
  for (const { instance } of rows) instances.add(instance);
  for (const { instance } of deleting) instances.add(instance);
  return laneName(instances);
}

function laneName(instances: ReadonlySet<string>): string {
  return [...instances].sort().join(', ');
}

function shouldReopen({ phase, unavailable }: ShardLog): boolean {
  return (phase === 'new' || phase === 'idle') && unavailable !== undefined && !needsOperator(unavailable);
}
