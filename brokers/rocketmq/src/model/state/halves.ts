/**
 * The pure state machine for half messages, which are transactional messages that are not yet committed. Its
 * transitions are:
 *
 *     open, rolled back       the half message is deleted
 *     open, committed         it is publishing
 *     publishing, appended    it is deleted atomically with the append: a crash leaves both done or neither
 *     publishing, rejected    the commit is final, and the append to its topic is retried
 *
 * The first commit or rollback wins. A half message is stored here and not in its topic, so it blocks no reader.
 */
import {
  type Answer,
  answerTo,
  DueTimes,
  type Reply,
  type StateRecord,
  type Step,
} from '@robustmq/broker-common/internal/state';
import { decodeRecords, type Shard } from '@robustmq/core';
import { answer, type CommandOf, type DueHalf, type ShardRef } from './commands.ts';
import { type Half, halfRecord, type Progress, progressRecord } from './records.ts';

/**
 * The memory limit for each shard and target engine instance, so that commits that wait for one store leave room for
 * the others. Every message counts as its size plus {@link OVERHEAD_BYTES}.
 */
const MAX_BYTES = 16 * 1024 * 1024;
const OVERHEAD_BYTES = 512;
/**
 * How long a half message is kept while no producer is available for a transaction check. This matches RocketMQ's log
 * retention.
 */
const MAX_AGE_MS = 72 * 3_600_000;
/**
 * The first retry of a failed commit comes early, because a commit often fails only because this node does not know a
 * new topic yet.
 */
const FIRST_RETRY_MS = 1000;
const MAX_DUE_PER_TICK = 16;
const UNCHECKED: Progress = { checks: 0, isCommitted: false };

export interface HalfOptions {
  readonly checkMs: number;
  readonly maxChecks: number;
  /** Receives due messages and responds with a `checked` or `end` command. */
  readonly host: Reply<DueHalf>;
  shardAt(place: ShardRef): Shard | undefined;
  /**
   * Whether the disk is full. New half messages are then refused, so that the internal topic's reserved space is kept
   * for offsets and locks.
   */
  isDiskFull(): boolean;
}

export class HalfMessages {
  readonly due: DueTimes<string> = new DueTimes();
  readonly #options: HalfOptions;
  readonly #halves = new Map<string, Half>();
  readonly #progress = new Map<string, Progress>();
  /** Messages being published, with the commands that wait for the result. Not stored. */
  readonly #publishing = new Map<string, CommandOf<'end'>[]>();
  readonly #bytesByTopicId = new Map<string, number>();
  #bytes = 0;

  constructor(options: HalfOptions) {
    this.#options = options;
  }

  applyHalf(id: string, half: Half | null): void {
    this.#count(this.#halves.get(id), -1);
    this.#count(half, 1);
    if (half === null) {
      this.#halves.delete(id);
      this.due.delete(id);
    } else {
      this.#halves.set(id, half);
      this.due.set(id, half.checkAt);
    }
  }

  applyProgress(id: string, progress: Progress | null): void {
    if (progress === null) this.#progress.delete(id);
    else this.#progress.set(id, progress);
  }

  /**
   * Reschedules the checked messages after a load, so that a producer that got a transaction check just before a
   * restart has the full time to answer.
   */
  loaded(now: number): void {
    for (const [id, { isCommitted }] of this.#progress)
      if (this.#halves.has(id)) this.due.set(id, isCommitted ? now : now + this.#options.checkMs);
  }

  begin(command: CommandOf<'begin'>, now: number): Step<Answer> {
    const { id, about, batch, checkAfterMs } = command;
    const known = this.#halves.get(id)?.about;
    if (this.#isCommitted(id)) return answer(command, 'ending');
    if (known !== undefined)
      return answer(command, known.topicId === about.topicId && known.digest === about.digest ? 'stored' : 'taken');
    const half = { about, batch, storedAt: now, checkAt: now + checkAfterMs };
    if (this.#exceedsLimit(half) || this.#options.isDiskFull()) return answer(command, 'full');
    return answer(command, 'stored', [halfRecord(id, half)]);
  }

  about(command: CommandOf<'about'>): Step<Answer> {
    return answer(command, this.#halves.get(command.id)?.about ?? null);
  }

  checked(command: CommandOf<'checked'>, now: number): Step<Answer> {
    const { id } = command;
    if (!this.#halves.has(id) || this.#isCommitted(id)) return answer(command, null);
    this.due.set(id, now + this.#options.checkMs);
    return answer(command, null, [progressRecord(id, { checks: this.#progressOf(id).checks + 1, isCommitted: false })]);
  }

  end(command: CommandOf<'end'>, now: number): Step<Answer> {
    const { id, outcome } = command;
    const half = this.#halves.get(id);
    if (half?.about.topicId !== command.topicId) return answer(command, 'unknown');
    const waiting = this.#publishing.get(id);
    if (waiting !== undefined) {
      waiting.push(command);
      return { records: [], out: [] };
    }
    if (outcome === 'commit') return this.#publish(command, half, now);
    if (outcome === 'rollback' && this.#isCommitted(id)) return answer(command, 'postponed');
    return answer(command, 'ended', this.#deletion(id));
  }

  tick(now: number): Step<Answer> {
    const { checkMs, maxChecks, host } = this.#options;
    const out: Answer[] = [];
    while (out.length < MAX_DUE_PER_TICK) {
      const id = this.due.take(now);
      if (id === undefined) break;
      const half = this.#halves.get(id);
      if (half === undefined) continue;
      this.due.set(id, now + checkMs);
      if (this.#publishing.has(id)) continue;
      const { checks, isCommitted } = this.#progressOf(id);
      const shouldRollBack = checks >= maxChecks || now - half.storedAt >= MAX_AGE_MS;
      const verdict = isCommitted ? 'commit' : shouldRollBack ? 'rollback' : 'ask';
      out.push(answerTo(host, { id, about: half.about, batch: half.batch, checks, verdict }));
    }
    return { records: [], out };
  }

  #publish(command: CommandOf<'end'>, { about, batch }: Half, now: number): Step<Answer> {
    const { id } = command;
    const waiting = [command];
    const finish = (result: 'ended' | 'postponed', records: readonly StateRecord[]): Step<Answer> => {
      this.#publishing.delete(id);
      const replyFor = ({ to, outcome }: CommandOf<'end'>): Answer =>
        answerTo(to, outcome === 'commit' || result === 'postponed' ? result : 'unknown');
      return { records, out: waiting.map(replyFor) };
    };
    const refused = (): Step<Answer> => {
      const progress = this.#progressOf(id);
      if (!progress.isCommitted) this.due.set(id, now + Math.min(this.#options.checkMs, FIRST_RETRY_MS));
      return finish('postponed', progress.isCommitted ? [] : [progressRecord(id, { ...progress, isCommitted: true })]);
    };
    const shard = this.#options.shardAt(about);
    if (shard === undefined) return refused();
    const messages = decodeRecords(batch).map(({ key, value, headers }) => ({
      shard,
      record: { timestamp: now, key, value, headers },
    }));
    this.#publishing.set(id, waiting);
    return {
      records: [],
      out: [],
      publish: { messages, published: () => finish('ended', this.#deletion(id)), refused },
    };
  }

  #count(half: Half | null | undefined, sign: 1 | -1): void {
    if (!half) return;
    const { topicId } = half.about;
    const bytes = (this.#bytesByTopicId.get(topicId) ?? 0) + sign * bytesOf(half);
    if (bytes === 0) this.#bytesByTopicId.delete(topicId);
    else this.#bytesByTopicId.set(topicId, bytes);
    this.#bytes += sign * bytesOf(half);
  }

  /** A topic that is deleted or not known yet counts as being on every instance. */
  #exceedsLimit(half: Half): boolean {
    if (this.#bytes + bytesOf(half) <= MAX_BYTES) return false;
    const instanceOf = (topicId: string): string | undefined =>
      this.#options.shardAt({ topicId, shard: 0 })?.topic.settings.engine;
    const instance = instanceOf(half.about.topicId);
    let used = 0;
    for (const [topicId, bytes] of this.#bytesByTopicId)
      if (instance === undefined || (instanceOf(topicId) ?? instance) === instance) used += bytes;
    return used > 0 && used + bytesOf(half) > MAX_BYTES;
  }

  #deletion(id: string): StateRecord[] {
    return [halfRecord(id, null), ...(this.#progress.has(id) ? [progressRecord(id, null)] : [])];
  }

  #progressOf(id: string): Progress {
    return this.#progress.get(id) ?? UNCHECKED;
  }

  #isCommitted(id: string): boolean {
    return this.#publishing.has(id) || this.#progressOf(id).isCommitted;
  }
}

function bytesOf(half: Half): number {
  return half.batch.length + OVERHEAD_BYTES;
}
