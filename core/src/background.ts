import type { Topic } from './adapter.ts';
import type { Manifests } from './archive/manifests.ts';
import { sweepDrops } from './cluster/drops.ts';
import type { SegmentConfigs } from './engine.ts';
import { isStorageError } from './errors.ts';
import { Loop, type Round } from './loop.ts';
import { Pace } from './pace.ts';
import type { ShardEnvironment } from './shard/environment.ts';
import { needsOperator } from './shard/failure.ts';
import type { ShardLog } from './shard/log.ts';
import { relieve } from './shard/pressure.ts';
import { upkeep } from './shard/upkeep.ts';
import { absentEngine } from './storage-status.ts';
import { followSegmentConfigs } from './topics/segment-configs.ts';
import { sweepDeletedTopics, unopenedInNeed } from './topics/sweep.ts';
import type { TopicTable } from './topics/table.ts';

/** Requests that an engine may make to its store in one round of housekeeping. */
const MAINTENANCE_REQUESTS = 200;
const REOPENED_AT_ONCE = 8;
/** How often shards that nobody has used yet are looked through for work. */
const SCAN_INTERVAL_MS: number = 10 * 60 * 1000;

export interface BackgroundOptions {
  readonly environment: ShardEnvironment;
  readonly table: TopicTable;
  readonly manifests: Manifests;
  /** Of all shards in use. */
  logs(): Iterable<ShardLog>;
  isOpen(topicId: string, index: number): boolean;
  /** Takes the shard into use if it is not. */
  log(topic: Topic, index: number): ShardLog;
}

/** What a node does for its shards and engines beside serving them, round after round. */
export class Background {
  readonly loops: readonly Loop[];
  /** Instances that hold segments and are not configured, with the names of the topics concerned. */
  absent: ReadonlyMap<string, ReadonlySet<string>> = new Map();
  readonly #options: BackgroundOptions;
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;
  readonly configs: (instance: string) => SegmentConfigs;
  /** Aborted as soon as the node begins to stop: housekeeping of engines is given up, it goes on after the next start. */
  readonly #leaving = new AbortController();

  constructor(options: BackgroundOptions) {
    const { environment, table, manifests } = options;
    this.#options = options;
    this.#environment = environment;
    this.#table = table;
    this.configs = followSegmentConfigs(table);
    const { clock, logger, tuning } = environment;
    const { maintenanceIntervalMs, manifestIntervalMs } = tuning;
    const loop = (name: string, intervalMs: number, round: Round) =>
      new Loop({ name, intervalMs, clock, logger, round });
    this.loops = [
      loop('upkeep', maintenanceIntervalMs, (topicIds) => (topicIds ? this.#sweep(topicIds) : this.#upkeep())),
      loop('overdue', 1000, () => this.#giveUpOverdue()),
      loop('scan', SCAN_INTERVAL_MS, (topicIds) => this.#scan(topicIds)),
      loop('reopen', maintenanceIntervalMs, () => this.#reopen()),
      loop('moves', maintenanceIntervalMs, () => this.#moves()),
      loop('engines', maintenanceIntervalMs, () => this.#maintainEngines()),
      // a loop each: a store that does not answer keeps no other waiting
      ...manifests.instances.map((instance) =>
        loop(`manifests ${instance}`, Math.min(maintenanceIntervalMs, manifestIntervalMs), async () => {
          const { cluster } = environment;
          if (cluster === undefined || cluster.isController) await manifests.round(instance);
        }),
      ),
      loop('pressure', 1000, () => relieve(environment, options.logs())),
    ];
  }

  start(): void {
    for (const loop of this.loops) loop.run();
  }

  /** A round now. */
  run(name: 'upkeep' | 'scan' | 'moves' | 'engines' | 'pressure'): void {
    this.#loop(name)?.run();
  }

  /** A round now for one topic: `upkeep` for one that was deleted, `scan` for one that was altered. */
  runFor(name: 'upkeep' | 'scan', topicId: string): void {
    this.#loop(name)?.runFor(topicId);
  }

  /** Begins nothing more, and resolves when what runs is done. */
  async stop(): Promise<void> {
    this.#leaving.abort();
    await Promise.all(this.loops.map((loop) => loop.stop()));
  }

  /** Apart from upkeep, which may itself wait for what the overdue ones wait for. */
  async #giveUpOverdue(): Promise<void> {
    await this.#pace().map(this.#options.logs(), (log) => log.giveUpOverdue());
  }

  /** A shard that failed to open keeps the node unready, and then no client may come whose request would try it again. */
  async #reopen(): Promise<void> {
    const retry = async (log: ShardLog): Promise<void> => {
      if (this.#leaving.signal.aborted || !isWorthReopening(log)) return;
      await log.own().catch(() => {}); // it stays unavailable, and status says so
      this.#loop('reopen')?.progress();
    };
    await this.#pace().map([...this.#options.logs()].filter(isWorthReopening), retry, REOPENED_AT_ONCE);
  }

  async #upkeep(): Promise<void> {
    const loop = this.#loop('upkeep');
    const pace = this.#pace();
    for (const log of [...this.#options.logs()]) {
      await pace.step();
      if (this.#leaving.signal.aborted) return;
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
   * Brings segments to where they belong, several shards at once: a slow engine keeps some of them waiting, not all. A shard that always has more to
   * move, since more is written all the time, is left after a while: the others get their turn.
   */
  async #moves(): Promise<void> {
    const { clock, tuning } = this.#environment;
    const until = clock.monotonic() + tuning.maintenanceIntervalMs;
    const move = async (log: ShardLog) => !this.#leaving.signal.aborted && (await this.#move(log, until));
    const isMore = await this.#pace().map([...this.#options.logs()], move, tuning.movesAtOnce);
    if (isMore.includes(true)) this.run('moves');
  }

  /** At least one move, if there is one to make. @returns whether the time was over before the last */
  async #move(log: ShardLog, until: number): Promise<boolean> {
    const progress = (): void => this.#loop('moves')?.progress();
    try {
      while (!this.#leaving.signal.aborted && (await log.moves.next(progress)))
        if (this.#environment.clock.monotonic() >= until) return true;
    } catch (error) {
      if (!isStorageError(error, 'CLOSED', 'NOT_OWNER'))
        this.#environment.logger.warn({ shard: log.where, err: error }, 'segments could not be moved yet');
    } finally {
      progress();
    }
    return false;
  }

  async #maintainEngines(): Promise<void> {
    const { engines, logger } = this.#environment;
    const { signal } = this.#leaving;
    for (const { name, engine } of engines.values()) {
      if (this.#leaving.signal.aborted) return;
      try {
        await engine.maintain?.({ requestBudget: MAINTENANCE_REQUESTS, signal, configs: this.configs(name) });
      } catch (error) {
        if (!isStorageError(error, 'CLOSED'))
          logger.warn({ engine: name, err: error }, 'maintenance of an engine failed');
      }
      this.#loop('engines')?.progress();
    }
  }

  /** Shards of an earlier run that nobody has asked for: those with something to recover, to move or to delete are opened. */
  async #scan(topicIds?: readonly string[]): Promise<void> {
    const absent = new Map<string, Set<string>>();
    const needy = unopenedInNeed(this.#environment, this.#table, {
      topicIds,
      isOpen: (id, index) => this.#options.isOpen(id, index),
      absent: (instance, topic) => absent.set(instance, (absent.get(instance) ?? new Set()).add(topic)),
    });
    for await (const { topicId, shard } of needy) {
      const topic = this.#table.byId(topicId)?.topic;
      if (topic === undefined || this.#leaving.signal.aborted) continue;
      await this.#options
        .log(topic, shard)
        .opened()
        .catch(() => {}); // it is unavailable, and status says so
    }
    if (topicIds !== undefined) return;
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

function isWorthReopening({ phase, unavailable }: ShardLog): boolean {
  return (phase === 'new' || phase === 'idle') && unavailable !== undefined && !needsOperator(unavailable);
}
