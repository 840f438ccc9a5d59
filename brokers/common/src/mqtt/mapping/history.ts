import { isDeepStrictEqual } from 'node:util';
import { type BrokerContext, isStorageError, type Meta, StorageError } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { FollowedRows, pagesOf } from '@robustmq/core/internal/meta';
import { Loop, settlesWithin } from '@robustmq/core/internal/runtime';
import { otherNodeIds } from '../../net/reachable-nodes.ts';
import { valueService } from '../../state/values.ts';
import type { TopicMapping } from './mapping.ts';
import { endsOf, isEmptyBelow, startsOf } from './period-offsets.ts';
import { isSame, PERIOD_CODEC, PERIOD_PREFIX, type PeriodRow, type Rules, rulesOf } from './period-rows.ts';
import { nextStep, type Outcome, type PeriodStep, type StoredPeriod } from './period-steps.ts';
import { RuleSet } from './rule-set.ts';
import { leaveUnnamed } from './unmapped-topics.ts';

const INTERVAL_MS = 30_000;
/** How long each step of a start waits for the other nodes, or for shards. */
const START_TIMEOUT_MS = 5000;
/** In one round. Nodes that start together all write one row, and one of them succeeds each time. */
const MAX_CONFLICTS = 100;
/** A failure is logged as a warning once it has lasted for a minute, and then every hour. */
const QUIET_ROUNDS = 2;
const ROUNDS_PER_WARNING = 120;

/** The rows of a caller that has just written one, so that the other nodes need not wait for their watch. */
interface Request {
  readonly periods?: readonly StoredPeriod[];
}

interface Failure {
  readonly err: unknown;
  readonly step?: PeriodStep['type'];
  readonly period?: number;
}

type Context = Pick<BrokerContext, 'storage' | 'clock' | 'random' | 'logger' | 'nodes' | 'node' | 'instance'>;

/** Follows the periods of a mapping in Meta, and performs the steps that period-steps.ts decides on. */
export class MappingHistory {
  /** Called when the periods have changed. Resolves when this node's subscribers read by them. */
  onChange: () => Promise<void> = () => Promise.resolve();
  readonly #ctx: Context;
  readonly #meta: Meta;
  readonly #mapping: TopicMapping;
  readonly #own: Rules;
  readonly #service: Service<Request, Rules>;
  readonly #loop: Loop;
  readonly #rows: FollowedRows<PeriodRow>;
  readonly #stopServing: () => void;
  #applied: { readonly rows: unknown; readonly done: Promise<void> } = { rows: [], done: Promise.resolve() };
  #failedRounds = 0;
  #isClosed = false;

  /** Call this before a message is stored or read. @throws META_UNAVAILABLE */
  static async open(ctx: Context, meta: Meta, mapping: TopicMapping): Promise<MappingHistory> {
    let history: MappingHistory | undefined;
    const changed = (): void => void (history === undefined || history.#apply());
    const rows = await FollowedRows.open({ ...ctx, meta, prefix: PERIOD_PREFIX, codec: PERIOD_CODEC, changed });
    history = new MappingHistory(ctx, meta, mapping, rows);
    try {
      // a period that began since the rows were listed may have been announced before this node was listening
      await (ctx.nodes === undefined ? history.#apply() : history.#reload());
      // the steps that may fail here are tried again by the next round
      await history.#round(true);
    } catch (error) {
      await history.close();
      throw error;
    }
    await settlesWithin(ctx.clock, START_TIMEOUT_MS, history.#maintain());
    history.#loop.start();
    return history;
  }

  private constructor(ctx: Context, meta: Meta, mapping: TopicMapping, rows: FollowedRows<PeriodRow>) {
    const { clock, logger } = ctx;
    this.#ctx = ctx;
    this.#meta = meta;
    this.#mapping = mapping;
    this.#rows = rows;
    this.#own = rulesOf(mapping);
    this.#loop = new Loop({ name: 'mappings', intervalMs: INTERVAL_MS, clock, logger, round: () => this.#maintain() });
    this.#service = valueService(ctx.nodes, `${ctx.instance}.mappings`);
    this.#stopServing = this.#service.serve(async ({ periods }) => {
      if (periods === undefined) return this.#own;
      for (const { number, row, revision } of periods) rows.take(String(number), row, revision);
      await this.#apply();
      return this.#own;
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stopServing();
    void this.#loop.stop();
    await this.#rows.close();
  }

  /** Never rejects. Until a period has ended, its rules apply to more records than they need to. */
  async #maintain(): Promise<void> {
    const failures = await this.#round(false).catch((err: unknown): Failure[] => [{ err }]);
    if (this.#isClosed) return;
    const level = this.#failedRounds % ROUNDS_PER_WARNING === QUIET_ROUNDS ? 'warn' : 'debug';
    this.#failedRounds = failures.length > 0 ? this.#failedRounds + 1 : 0;
    for (const failure of failures)
      this.#ctx.logger[level](failure, 'cannot update the periods of earlier MQTT mappings; retrying');
  }

  /**
   * Performs steps until none is left. A failure in one period does not hold up the others.
   * @throws if this node's own period cannot be stored
   */
  async #round(isStarting: boolean): Promise<Failure[]> {
    const outcomes = new Map<string, Outcome>();
    const node = { rules: this.#own, isStarting, isInCluster: this.#ctx.nodes !== undefined, outcomes };
    const failures: Failure[] = [];
    for (let conflicts = 0; conflicts < MAX_CONFLICTS;) {
      const step = nextStep(this.#periods(), { ...node, topicIds: this.#topicIds() });
      if (step === undefined || this.#isClosed) return failures;
      const outcome = await this.#perform(step).catch((err: unknown) => {
        if (step.type === 'write' || step.type === 'start') throw err;
        failures.push({ err, step: step.type, period: step.period.number });
        return 'failed' as const;
      });
      if (outcome === 'conflict') {
        conflicts++;
        await this.#reload();
      } else outcomes.set(step.id, outcome);
    }
    throw new StorageError('META_UNAVAILABLE', 'other nodes keep changing the periods of the MQTT mappings');
  }

  async #perform({ type, period }: PeriodStep): Promise<Outcome | 'conflict'> {
    const [ctx, { row }, { current }] = [this.#ctx, period, this.#mapping];
    switch (type) {
      case 'write':
        return await this.#commit(period, row);
      case 'start':
        return await this.#commit(period, { ...row, starts: await startsOf(ctx, current, START_TIMEOUT_MS) });
      case 'ask':
        return (await this.#isUsed(row)) ? 'refused' : 'done';
      case 'unname':
        await leaveUnnamed(ctx.storage, new RuleSet(row.rules, row.catchAll), row.olderTopics, current);
        return 'done';
      case 'end':
        return await this.#commit(period, {
          ...row,
          ends: await endsOf(ctx, new RuleSet(row.rules, row.catchAll), current),
        });
      case 'delete':
        return (await isEmptyBelow(ctx, row.ends ?? {})) ? await this.#commit(period, undefined) : 'refused';
    }
  }

  /** Writes or deletes the row unless it has changed, and tells the other nodes of a written one. */
  async #commit({ number, revision }: StoredPeriod, row: PeriodRow | undefined): Promise<'done' | 'conflict'> {
    const { storage, node, random } = this.#ctx;
    const key = PERIOD_PREFIX + number;
    const change = row === undefined ? { deletes: [key] } : { puts: [{ key, value: PERIOD_CODEC.encode(row) }] };
    const result = await this.#meta.commit({ id: random.uuid(), guards: [{ key, revision }], ...change });
    if (!result.ok) return 'conflict';
    this.#rows.take(String(number), row, result.revision);
    void this.#apply();
    if (row !== undefined && this.#mapping.hasChanged) {
      const periods = this.#periods();
      await this.#service.callAll(otherNodeIds(storage, node.id), { periods }, { timeoutMs: START_TIMEOUT_MS });
    }
    return 'done';
  }

  /** @throws if a node is down or its broker does not answer, since it may have these rules */
  async #isUsed(row: PeriodRow): Promise<boolean> {
    const { storage, node, instance } = this.#ctx;
    const brokers = storage.placement.replicationOf(storage.topicDefaults).brokers;
    for (const id of brokers.filter((each) => each !== node.id))
      try {
        if (isSame(row, await this.#service.call(id, {}))) return true;
      } catch (error) {
        const { listeners = {} } = storage.placement.nodes().find((each) => each.id === id) ?? {};
        const hasBroker = Object.keys(listeners).some((setting) => setting.split('.')[1] === instance);
        if (hasBroker || !isStorageError(error, 'NOT_SUPPORTED')) throw error;
      }
    return false;
  }

  /** Reads the rows without waiting for the watch. */
  async #reload(): Promise<void> {
    const pages = await Array.fromAsync(pagesOf(this.#meta, { prefix: PERIOD_PREFIX }));
    const missing = new Set(this.#periods().map(({ number }) => String(number)));
    for (const { key, value, revision } of pages.flatMap(({ entries }) => entries)) {
      missing.delete(key.slice(PERIOD_PREFIX.length));
      this.#rows.take(key.slice(PERIOD_PREFIX.length), PERIOD_CODEC.decode(value, key), revision);
    }
    for (const key of missing) this.#rows.take(key, undefined, pages[0]?.revision ?? 0);
    void this.#apply();
  }

  #apply(): Promise<void> {
    const [mapping, rows] = [this.#mapping, this.#periods().map(({ row }) => row)];
    // each start of a node writes its row again, and there may be a million subscriptions
    if (isDeepStrictEqual(rows, this.#applied.rows)) return this.#applied.done;
    mapping.setPeriods(
      rows.map((row) => ({
        rules: isSame(row, this.#own) ? mapping.current : new RuleSet(row.rules, row.catchAll),
        starts: row.starts,
        ends: row.ends,
      })),
    );
    this.#applied = { rows, done: this.onChange() };
    return this.#applied.done;
  }

  #periods(): StoredPeriod[] {
    return [...this.#rows.entries()]
      .map(([key, row]) => ({ number: Number(key), row, revision: this.#rows.revisionOf(key) }))
      .sort((a, b) => a.number - b.number);
  }

  #topicIds(): Map<string, string> {
    const topics = [...this.#mapping.current.topics].flatMap((name) => this.#ctx.storage.topic(name) ?? []);
    return new Map(topics.map(({ name, id }) => [name, id]));
  }
}
