import { isDeepStrictEqual } from 'node:util';
import { type BrokerContext, FollowedRows, isStorageError, type Meta } from '@robustmq/core';
import { Loop, type Service, settlesWithin } from '@robustmq/core/internal';
import { otherNodeIds } from '../../net/reachable-nodes.ts';
import { valueService } from '../../state/values.ts';
import type { TopicMapping } from './mapping.ts';
import { endsOf, isEmptyBelow, startsOf } from './period-offsets.ts';
import { isSame, PERIOD_CODEC, PERIOD_PREFIX, type PeriodRow, type Rules, rulesOf } from './period-rows.ts';
import { RuleSet } from './rule-set.ts';
import { leaveUnnamed } from './unmapped-topics.ts';

const INTERVAL_MS = 30_000;
/** How long each step of a start waits for the other nodes, or for shards. */
const START_TIMEOUT_MS = 5000;

/** A row that the caller has just written, so that the other nodes need not wait for their watch. */
interface Request {
  readonly written?: readonly [key: string, row: PeriodRow, revision: number];
}

type Context = Pick<BrokerContext, 'storage' | 'clock' | 'random' | 'logger' | 'nodes' | 'node' | 'instance'>;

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
  readonly #rows: FollowedRows<PeriodRow>;
  readonly #stopServing: () => void;
  #applied: { readonly rows: unknown; readonly done: Promise<void> } = { rows: [], done: Promise.resolve() };

  /** Call this before a message is stored or read. @throws META_UNAVAILABLE */
  static async open(ctx: Context, meta: Meta, mapping: TopicMapping): Promise<MappingHistory> {
    let history: MappingHistory | undefined;
    const changed = (): void => void (history === undefined || history.#apply());
    const rows = await FollowedRows.open({ ...ctx, meta, prefix: PERIOD_PREFIX, codec: PERIOD_CODEC, changed });
    history = new MappingHistory(ctx, mapping, rows);
    try {
      if (rows.size === 0) await history.#storeFirst();
      await history.#join(history.#own);
      await history
        .#leaveUnnamed()
        .catch((err: unknown) => ctx.logger.warn({ err }, "cannot remove the MQTT name of a removed mapping's topic"));
    } catch (error) {
      await history.close();
      throw error;
    }
    await settlesWithin(ctx.clock, START_TIMEOUT_MS, history.#maintain());
    history.#loop.start();
    return history;
  }

  private constructor(ctx: Context, mapping: TopicMapping, rows: FollowedRows<PeriodRow>) {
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

  #all(): [key: string, row: PeriodRow][] {
    return [...this.#rows.entries()].sort(([a], [b]) => Number(a) - Number(b));
  }

  /** After a change was taken back, the rules get a new period, since their messages follow those of the ended one. */
  #ownKey(): string | undefined {
    const all = this.#all();
    const open = all.slice(all.findLastIndex(([, { ends }]) => ends !== undefined) + 1);
    return open.find(([, row]) => isSame(row, this.#own))?.[0];
  }

  #apply(): Promise<void> {
    const [mapping, rows] = [this.#mapping, this.#all()];
    // each start of a node writes its row again, and there may be a million subscriptions
    if (isDeepStrictEqual(rows, this.#applied.rows)) return this.#applied.done;
    mapping.setPeriods(
      rows.map(([, row]) => ({
        rules: isSame(row, this.#own) ? mapping.current : new RuleSet(row.rules, row.catchAll),
        starts: row.starts,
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
    const hasMessages = storage.topic(catchAll) !== undefined;
    const used = hasMessages ? rules.filter(({ topic }) => storage.topic(topic) !== undefined) : rules;
    await this.#rows.change('1', (row) => row ?? { catchAll, rules: used, starts: null });
  }

  /** In a cluster, always writes the row, so that a node that is about to end the period has to ask again. */
  async #join(own: PeriodRow): Promise<void> {
    await this.#apply();
    let key = this.#ctx.nodes === undefined ? this.#ownKey() : undefined;
    // another node may take the number, or end the period
    while (key === undefined || key !== this.#ownKey()) {
      key = this.#ownKey() ?? String(Number(this.#all().at(-1)?.[0] ?? 0) + 1);
      await this.#rows.change(key, (row) => row ?? own);
    }
    // from now on the other nodes store each message's name with it, so the new rules cannot misread one
    await this.#announce(key);
    if (this.#rows.get(key)?.starts !== undefined) return;
    const starts = await startsOf(this.#ctx, this.#mapping.current, START_TIMEOUT_MS);
    await this.#rows.change(key, (row) => row && { starts, ...row });
    await this.#announce(key);
  }

  async #leaveUnnamed(): Promise<void> {
    for (const [key, { rules, catchAll, starts, ends }] of this.#all()) {
      // no topic is known to be older than the first period
      const older = key === '1' ? {} : starts;
      if (older && ends === undefined)
        await leaveUnnamed(this.#ctx.storage, new RuleSet(rules, catchAll), older, this.#mapping.current);
    }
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
      await this.#rejoin();
      for (const [key, row] of this.#all()) if (!isSame(row, this.#own)) await this.#endIfUnused(key, row);
      await this.#rejoin();
      for (const [key, row] of this.#all()) if (isSame(row, this.#own)) await this.#endIfUnused(key, row);
      for (const [key, { ends }] of this.#all())
        if (ends !== undefined && (await isEmptyBelow(this.#ctx, ends))) await this.#rows.change(key, () => undefined);
    } catch (err) {
      this.#ctx.logger.debug({ err }, 'cannot update the periods of earlier MQTT mappings; retrying');
    }
  }

  async #rejoin(): Promise<void> {
    if (this.#rows.get(this.#ownKey() ?? '')?.starts !== undefined) return;
    const isCovered = this.#all().some(([, row]) => row.ends === undefined && isSame(row, this.#own));
    // otherwise this node has stored messages since its period ended, so the new one must not start after them
    await this.#join(isCovered ? this.#own : { ...this.#own, starts: null });
  }

  async #endIfUnused(key: string, row: PeriodRow): Promise<void> {
    const revision = this.#rows.revisionOf(key);
    if (row.ends !== undefined || this.#rows.get(key) !== row) return;
    const ownKey = this.#ownKey();
    const isReplaced =
      ownKey !== undefined && Number(ownKey) > Number(key) && this.#rows.get(ownKey)?.starts !== undefined;
    if (isSame(row, this.#own) ? !isReplaced : await this.#isUsed(row)) return;
    const ends = await endsOf(this.#ctx, new RuleSet(row.rules, row.catchAll), this.#mapping.current);
    await this.#rows.putMany(new Map([[key, { row: { ...row, ends }, revision }]]));
    await this.#announce(key);
  }

  /** @throws if a node is down or its broker does not answer, since it may have these rules */
  async #isUsed(row: PeriodRow): Promise<boolean> {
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
}
