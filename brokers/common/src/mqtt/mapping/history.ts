import { isDeepStrictEqual } from 'node:util';
import {
  type BrokerContext,
  FollowedRows,
  isStorageError,
  type Meta,
  Pace,
  rowCodec,
  type Topic,
} from '@robustmq/core';
import { Loop, type Service, settlesWithin } from '@robustmq/core/internal';
import { otherNodeIds } from '../../net/reachable-nodes.ts';
import { valueService } from '../../state/values.ts';
import type { Period, TopicMapping } from './mapping.ts';
import { type MappingRule, RuleSet } from './rule-set.ts';

const PREFIX = 'mappings/';
const INTERVAL_MS = 30_000;
/** How long a start waits for the other nodes, and for the shards at which the previous rules end. */
const START_TIMEOUT_MS = 5000;
const MAX_CONCURRENT_LOOKUPS = 16;

/** The part of the configuration that decides where messages are stored. */
interface Rules {
  readonly catchAll: string;
  readonly rules: readonly Omit<MappingRule, 'shards'>[];
}

/** The key of a row is the number of its period. */
interface Row extends Rules {
  readonly ends?: Period['ends'];
}

/** A row that the caller has just written, so that the other nodes need not wait for their watch. */
interface Request {
  readonly written?: readonly [key: string, row: Row, revision: number];
}

type Context = Pick<BrokerContext, 'storage' | 'clock' | 'random' | 'logger' | 'nodes' | 'node' | 'instance'>;

const CODEC = rowCodec<Row>('M', 1, (json) => {
  if (typeof json.catchAll !== 'string' || !Array.isArray(json.rules)) throw new Error('a field is missing');
  return json as unknown as Row; // checked above
});

/**
 * Stores the periods of a mapping in Meta. A period begins when a node starts with its rules, ends once every node has
 * started without them, and is deleted when its records are gone.
 */
export class MappingHistory {
  /** Called when the periods have changed. Resolves when this node's subscribers read by them. */
  onChange: () => Promise<void> = () => Promise.resolve();
  readonly #ctx: Context;
  readonly #mapping: TopicMapping;
  readonly #own: Rules;
  readonly #service: Service<Request, Rules>;
  readonly #loop: Loop;
  readonly #rows: FollowedRows<Row>;
  readonly #stopServing: () => void;
  #applied: { readonly rows: unknown; readonly done: Promise<void> } = { rows: [], done: Promise.resolve() };

  /** Call this before a message is stored or read. @throws META_UNAVAILABLE */
  static async open(ctx: Context, meta: Meta, mapping: TopicMapping): Promise<MappingHistory> {
    let history: MappingHistory | undefined;
    const changed = (): void => void (history === undefined || history.#apply());
    const rows = await FollowedRows.open({ ...ctx, meta, prefix: PREFIX, codec: CODEC, changed });
    history = new MappingHistory(ctx, mapping, rows);
    try {
      if (rows.size === 0) await history.#storeFirst();
      await history.#join();
    } catch (error) {
      await history.close();
      throw error;
    }
    await settlesWithin(ctx.clock, START_TIMEOUT_MS, history.#maintain());
    history.#loop.start();
    return history;
  }

  private constructor(ctx: Context, mapping: TopicMapping, rows: FollowedRows<Row>) {
    const { clock, logger } = ctx;
    this.#ctx = ctx;
    this.#mapping = mapping;
    this.#rows = rows;
    this.#own = rulesOf(mapping);
    this.#loop = new Loop({ name: 'mappings', intervalMs: INTERVAL_MS, clock, logger, round: () => this.#maintain() });
    this.#service = valueService(ctx.nodes, `${ctx.instance}.mappings`);
    this.#stopServing = this.#service.serve(async ({ written }) => {
      if (written === undefined) return this.#own;
      rows.take(...written);
      await this.#apply();
      return this.#own;
    });
  }

  async close(): Promise<void> {
    this.#stopServing();
    void this.#loop.stop();
    await this.#rows.close();
  }

  #all(): [key: string, row: Row][] {
    return [...this.#rows.entries()].sort(([a], [b]) => Number(a) - Number(b));
  }

  #ownKey(): string | undefined {
    return this.#all().find(([, row]) => row.ends === undefined && isSame(row, this.#own))?.[0];
  }

  #apply(): Promise<void> {
    const [mapping, rows] = [this.#mapping, this.#all()];
    // each start of a node writes its row again, and there may be a million subscriptions
    if (isDeepStrictEqual(rows, this.#applied.rows)) return this.#applied.done;
    mapping.setPeriods(
      rows.map(([, row]) => ({
        rules: isSame(row, this.#own) ? mapping.current : new RuleSet(row.rules, row.catchAll),
        ends: row.ends,
      })),
    );
    this.#applied = { rows, done: this.onChange() };
    return this.#applied.done;
  }

  /** Messages can be older than the first row. A rule whose topic does not exist has stored none of them. */
  async #storeFirst(): Promise<void> {
    const { storage } = this.#ctx;
    const { catchAll, rules } = this.#own;
    if (storage.topic(catchAll) === undefined) return;
    const used = rules.filter(({ topic }) => storage.topic(topic) !== undefined);
    await this.#rows.change('1', (row) => row ?? { catchAll, rules: used });
  }

  /** In a cluster, always writes the row, so that a node that is about to end the period has to ask again. */
  async #join(): Promise<void> {
    if (this.#ctx.nodes === undefined && this.#ownKey() !== undefined) return await this.#apply();
    let key: string;
    do {
      key = this.#ownKey() ?? String(Number(this.#all().at(-1)?.[0] ?? 0) + 1);
      await this.#rows.change(key, (row) => row ?? this.#own);
    } while (key !== this.#ownKey()); // another node has taken the number, or ended the period
    await this.#announce(key);
  }

  async #announce(key: string): Promise<void> {
    const { storage, node } = this.#ctx;
    const row = this.#rows.get(key);
    if (row === undefined || !this.#mapping.hasChanged) return;
    const written = [key, row, this.#rows.revisionOf(key)] as const;
    await this.#service.callAll(otherNodeIds(storage, node.id), { written }, { timeoutMs: START_TIMEOUT_MS });
  }

  /** Never rejects. Until a period has ended, its rules apply to more records than they need to. */
  async #maintain(): Promise<void> {
    try {
      if (this.#ownKey() === undefined) await this.#join();
      for (const [key, row] of this.#all()) if (row.ends === undefined) await this.#endIfUnused(key, row);
      for (const [key, { ends }] of this.#all())
        if (ends !== undefined && (await this.#isEmpty(ends))) await this.#rows.change(key, () => undefined);
    } catch (err) {
      this.#ctx.logger.debug({ err }, 'cannot update the periods of earlier MQTT mappings; retrying');
    }
  }

  async #endIfUnused(key: string, row: Row): Promise<void> {
    const revision = this.#rows.revisionOf(key);
    if (this.#rows.get(key) !== row || isSame(row, this.#own) || (await this.#isUsed(row))) return;
    const { storage, clock } = this.#ctx;
    const rules = new RuleSet(row.rules, row.catchAll);
    const { current } = this.#mapping;
    const isRenamed = (topic: Topic): boolean =>
      rules.mayHold(topic, '#') && rules.nameOf(topic, undefined) !== current.nameOf(topic, undefined);
    const ends: Record<string, number[]> = {};
    for (const topic of [...storage.topics()].filter((each) => rules.topics.has(each.name) || isRenamed(each)))
      ends[topic.id] = await new Pace(clock).map(
        storage.shards(topic),
        async (shard) => (await shard.offsets()).committed,
        MAX_CONCURRENT_LOOKUPS,
      );
    await this.#rows.putMany(new Map([[key, { row: { ...row, ends }, revision }]]));
    await this.#announce(key);
  }

  /** @throws if a node is down or its broker does not answer, since it may have these rules */
  async #isUsed(row: Row): Promise<boolean> {
    const { storage, node, instance } = this.#ctx;
    const brokers = storage.replicationOf?.(storage.topicDefaults).brokers ?? [];
    for (const id of brokers.filter((each) => each !== node.id))
      try {
        if (isSame(row, await this.#service.call(id, {}))) return true;
      } catch (error) {
        const { listeners = {} } = storage.nodes?.().find((each) => each.id === id) ?? {};
        const hasBroker = Object.keys(listeners).some((setting) => setting.split('.')[1] === instance);
        if (hasBroker || !isStorageError(error, 'NOT_SUPPORTED')) throw error;
      }
    return false;
  }

  async #isEmpty(ends: NonNullable<Row['ends']>): Promise<boolean> {
    const { storage } = this.#ctx;
    for (const [id, offsets] of Object.entries(ends)) {
      const topic = storage.topicById(id);
      if (topic === undefined && (await storage.isDeleted?.(id)) === false) return false;
      for (const shard of topic === undefined ? [] : storage.shards(topic))
        if ((await shard.offsets()).logStart < (offsets[shard.index] ?? 0)) return false;
    }
    return true;
  }
}

function rulesOf({ catchAll, rules }: Rules): Rules {
  return {
    catchAll,
    rules: rules.map(({ match, topic, template }) => ({ match, topic, ...(template && { template }) })),
  };
}

function isSame(a: Rules, b: Rules): boolean {
  return isDeepStrictEqual(rulesOf(a), rulesOf(b));
}
