/** Tells core what persistent sessions are owed, and ends those that lose a message to a written retention. */

import type { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { valueService } from '@robustmq/broker-common/internal/state';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import { type BrokerContext, type Counter, RobustError, type Topic } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { deletionTime, Pace } from '@robustmq/core/internal/runtime';
import type { Claim, Question, ReaderKind } from '@robustmq/core/internal/shard';
import { BRIDGE_CLIENT_PREFIX } from '../../bridges/session-id.ts';
import type { GroupProgressStore } from '../../fanout/group-progress.ts';
import { OffsetRanges } from '../../fanout/offset-ranges.ts';
import type { Positions } from '../records.ts';
import type { SessionHost } from '../session-host.ts';
import type { Sessions } from '../sessions.ts';
import { type Backlog, backlogsIn, keyOfBacklog, type Range, type Search } from './backlogs.ts';
import { ConnectedReaders } from './connected-readers.ts';
import { groupOf, SessionClaim } from './session-claim.ts';

const TOPIC = '__sessions';
/** An answer with more is asked for again in parts. */
const MAX_BACKLOGS = 20_000;
const MAX_PARTS = 4096;
const PART_FACTOR = 8;
const MAX_LOSSES = 20_000;
const MAX_ENDS_PER_STEP = 100;
const CALL_TIMEOUT_MS = 60_000;

interface Request extends Search {
  /** Of `__sessions`. */
  readonly shard: number;
  /** Set to end the sessions that lose a message: by {@link keyOfBacklog}, the highest offset that is lost. */
  readonly losses?: readonly (readonly [key: string, offset: number])[];
}

/** For each key, the backlog that begins first. Absent if there are too many. */
interface Response {
  readonly backlogs?: readonly Backlog[];
}

type Context = Pick<BrokerContext, 'storage' | 'clock' | 'nodes' | 'node' | 'instance' | 'metrics'>;

interface Parts {
  readonly host: Pick<SessionHost, 'stateOf' | 'end' | 'connected' | 'isCluster'>;
  readonly mapping: TopicMapping;
  readonly progress: GroupProgressStore;
}

export class SessionReaders implements ReaderKind {
  readonly #ctx: Context;
  readonly #parts: Parts;
  readonly #service: Service<Request, Response>;
  readonly #stopServing: () => void;
  readonly #connected: ConnectedReaders;
  readonly #ended: Counter;

  constructor(ctx: Context, parts: Parts) {
    this.#ctx = ctx;
    this.#parts = parts;
    this.#service = valueService(ctx.nodes, `${ctx.instance}.owed`);
    this.#stopServing = this.#service.serve((request) => this.#answer(request));
    this.#connected = new ConnectedReaders(ctx, parts.host);
    this.#ended = ctx.metrics.counter(
      'robust_mqtt_sessions_overtaken_total',
      'Persistent sessions that were ended because a configured retention deleted a message that they were owed',
    );
  }

  close(): void {
    this.#stopServing();
    this.#connected.close();
  }

  mayRead(topic: Topic): boolean {
    const { mapping } = this.#parts;
    return this.#ctx.storage.topic(TOPIC) !== undefined && mapping.reads(topic);
  }

  async claims(questions: readonly Question[]): Promise<Claim[]> {
    const { storage, clock } = this.#ctx;
    const ranges = questions.map(rangeOf);
    const first = new Map<string, Backlog>();
    for (const shard of this.#shards()) for await (const some of this.#search(shard, ranges)) keepFirst(first, some);
    const consumed = new Map<string, OffsetRanges>();
    const byRange = new Map<number, SessionClaim>();
    const pace = new Pace(clock);
    for (const backlog of first.values()) {
      const { topic, shard } = questions[backlog.range] as Question; // an index that this call has sent
      const group = groupOf(backlog);
      if (group !== undefined && !consumed.has(group))
        consumed.set(group, new OffsetRanges((await this.#parts.progress.read(group))?.consumed));
      const claim =
        byRange.get(backlog.range) ??
        new SessionClaim(storage.shard(topic, shard), this.#parts.mapping, () => deletionTime(clock));
      byRange.set(backlog.range, claim);
      claim.add(backlog, group === undefined ? undefined : consumed.get(group));
      await pace.step();
    }
    return ranges.flatMap((range, at) => {
      const claim = byRange.get(at);
      return claim === undefined ? [] : this.#claimOf(range, claim, questions[at]?.isUndoable === true);
    });
  }

  /** What a bridge's session is owed, for each question. */
  async owedToBridge(bridge: string, questions: readonly Question[]): Promise<SessionClaim[]> {
    const { storage, clock } = this.#ctx;
    const shard = shardOf(Buffer.from(bridge), this.#shards().length);
    const ranges = questions.map(rangeOf);
    const { backlogs = [] } = await this.#call({ shard, ranges, part: { index: 0, count: 1 }, bridge });
    const claims = questions.map(
      ({ topic, shard }) =>
        new SessionClaim(storage.shard(topic, shard), this.#parts.mapping, () => deletionTime(clock)),
    );
    for (const backlog of backlogs) claims[backlog.range]?.add(backlog, undefined);
    return claims;
  }

  #claimOf(range: Range, claim: SessionClaim, isUndoable: boolean): Claim {
    return {
      topicId: range.topicId,
      shard: range.shard,
      reader: 'MQTT sessions',
      from: claim.from,
      wants(record) {
        const [backlog] = claim.backlogsWith(record);
        return backlog && `MQTT session ${JSON.stringify(backlog.client)}`;
      },
      lose: async (records) => {
        const lost = new Map<Backlog, number>();
        for await (const record of records) for (const one of claim.backlogsWith(record)) lost.set(one, record.offset);
        // an undo could not bring back a session that has ended
        if (isUndoable) return;
        const losses = [...lost].map(([one, offset]) => [keyOfBacklog({ ...one, range: 0 }), offset] as const);
        const search = { ranges: [range], part: { index: 0, count: 1 } };
        for (let at = 0; at < losses.length; at += MAX_LOSSES)
          for (const shard of this.#shards())
            await this.#call({ ...search, shard, losses: losses.slice(at, at + MAX_LOSSES) });
      },
    };
  }

  #shards(): number[] {
    return Array.from({ length: this.#ctx.storage.topic(TOPIC)?.shards ?? 0 }, (_, shard) => shard);
  }

  async *#search(shard: number, ranges: Range[], index = 0, count = 1): AsyncGenerator<readonly Backlog[]> {
    const { backlogs } = await this.#call({ shard, ranges, part: { index, count } });
    if (backlogs !== undefined) return yield backlogs;
    for (let at = 0; at < PART_FACTOR; at++)
      yield* this.#search(shard, ranges, index + at * count, count * PART_FACTOR);
  }

  async #call(request: Request): Promise<Response> {
    const { storage, nodes, node } = this.#ctx;
    const topic = storage.topic(TOPIC);
    const owner = topic && storage.shard(topic, request.shard).owner;
    if (nodes === undefined || owner === undefined || owner === node.id) return await this.#answer(request);
    return await this.#service.call(owner, request, { timeoutMs: CALL_TIMEOUT_MS });
  }

  async #answer(request: Request): Promise<Response> {
    const { storage, clock } = this.#ctx;
    const { host, mapping } = this.#parts;
    const { shard, losses, part, ranges } = request;
    if (ranges.some(({ topicId }) => storage.topicById(topicId) === undefined))
      throw new RobustError('TOPIC_UNKNOWN', 'a topic is unknown to the node of these sessions', { retryable: true });
    const sessions = await host.stateOf(shard);
    const behind = await this.#behind(sessions, request);
    const found = backlogsIn(sessions, request, { storage, mapping, pace: new Pace(clock), behind });
    if (losses !== undefined) return this.#end(shard, sessions, found, new Map(losses)).then(() => ({}));
    const first = new Map<string, Backlog>();
    for await (const { backlogs } of found) {
      if (first.size > MAX_BACKLOGS && part.count < MAX_PARTS) return {};
      keepFirst(first, backlogs);
    }
    return { backlogs: [...first.values()] };
  }

  async #behind(sessions: Sessions, { ranges, bridge }: Search): Promise<Map<string, Positions>> {
    const ends = ranges
      .filter(({ isLost }) => isLost)
      .map(({ topicId, shard, before }) => [topicId, shard, before] as const);
    if (ends.length === 0 || bridge !== undefined) return new Map();
    const connections: string[] = [];
    const pace = new Pace(this.#ctx.clock);
    for (const client of sessions.kept('')) {
      const connection = sessions.connections.get(client);
      if (connection !== undefined && !client.startsWith(BRIDGE_CLIENT_PREFIX)) connections.push(connection);
      const turn = pace.step();
      if (turn !== undefined) await turn;
    }
    return await this.#connected.behind(connections, ends);
  }

  async #end(
    shard: number,
    sessions: Sessions,
    found: ReturnType<typeof backlogsIn>,
    losses: ReadonlyMap<string, number>,
  ): Promise<void> {
    const losers: { client: string; away: number | undefined; connection: string | undefined }[] = [];
    for await (const { session, backlogs } of found) {
      const { client } = backlogs.find((one) => one.from <= (losses.get(keyOfBacklog(one)) ?? -1)) ?? {};
      if (client !== undefined)
        losers.push({ client, away: session.away, connection: sessions.connections.get(client) });
    }
    const closed = await this.#connected.end(losers.flatMap(({ connection }) => connection ?? []));
    this.#ended.value += closed;
    // a client may have disconnected meanwhile
    const ending = losers.flatMap(({ client, away = sessions.get(client)?.away }) =>
      away === undefined ? [] : { client, away },
    );
    while (ending.length > 0) {
      const count = await this.#parts.host.end(shard, ending.splice(0, MAX_ENDS_PER_STEP));
      this.#ended.value += count;
    }
  }
}

function rangeOf({ topic, shard, before, purpose }: Question): Range {
  return { topicId: topic.id, shard, before, isLost: purpose === 'written' };
}

function keepFirst(first: Map<string, Backlog>, backlogs: readonly Backlog[]): void {
  for (const backlog of backlogs) {
    const key = keyOfBacklog(backlog);
    if (backlog.from < (first.get(key)?.from ?? Number.POSITIVE_INFINITY)) first.set(key, backlog);
  }
}
