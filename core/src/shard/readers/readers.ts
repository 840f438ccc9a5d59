/**
 * Durable readers: those that are owed records while they are away, such as sessions, queues and bridges. They store
 * nothing for this. Before records are deleted, each kind of reader is asked what it is still owed (`claims.ts`), and
 * nothing is deleted while a kind cannot answer. `upkeep/owed.ts` does that for retention.
 */

import { Pace } from '../../runtime/async/pace.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { Clock, Counter, Metrics } from '../../runtime/world.ts';
import type { Shard } from '../../shard.ts';
import {
  batchesIn,
  type Claim,
  lowestFloor,
  messagesIn,
  type Question,
  type ReaderKind,
  readerOwed,
} from './claims.ts';
import { HeldBytes } from './held-bytes.ts';
import { Surveys } from './surveys.ts';

const READ_BYTES = 1024 * 1024;

interface ReadersOptions {
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly signal: AbortSignal;
  readonly hasAllReaders?: () => boolean;
}

export interface CountedClaim extends Claim {
  /** The records that its kind has lost. */
  readonly lost: Counter;
}

export interface OwedRecord {
  readonly offset: number;
  readonly reader: string;
}

interface Kind {
  readonly surveys: Surveys;
  readonly lost: Counter;
}

/** `servicesOf(storage).readers` */
export class Readers {
  readonly held: HeldBytes;
  readonly #options: ReadersOptions;
  readonly #kinds = new Map<string, Kind>();

  constructor(options: ReadersOptions) {
    this.#options = options;
    this.held = new HeldBytes(options.clock);
  }

  /**
   * Call it on every node, before the broker's `start` resolves. A kind is never removed: once its broker has stopped,
   * it must reject instead of answering that nothing is owed.
   * @param name the label `kind` of its metric, such as `queue`. It replaces an earlier kind of this name and instance.
   */
  register(name: string, kind: ReaderKind, instance = ''): void {
    const lost = this.#options.metrics.counter(
      'robust_reader_lost_records_total',
      'Records that a configured retention deleted while a session, queue, bridge or dead letter was still owed them',
      { kind: name },
    );
    this.#kinds.set(`${name}/${instance}`, { surveys: new Surveys(kind, this.#options), lost });
  }

  /** Whether {@link claims} can begin at once. */
  isIdle(question: Question): boolean {
    return this.#kindsFor(question).every(({ surveys }) => surveys.isIdle);
  }

  /** The claims below `question.before`, as of a moment after this call. Rejects if a kind cannot answer. */
  async claims(question: Question): Promise<CountedClaim[]> {
    if (this.#options.hasAllReaders?.() === false)
      throw new StorageError('TIMEOUT', 'the readers of a topic are not known while the node starts or stops');
    const answers = this.#kindsFor(question).map(async ({ surveys, lost }) =>
      (await surveys.ask(question)).map((claim) => ({ ...claim, lost })),
    );
    return (await Promise.all(answers)).flat();
  }

  /**
   * For a work queue, which may run on any node: the first record below `before` that another reader is owed, consumer
   * groups included. `status` then counts the bytes from there on as held.
   * @throws as {@link claims}, or as a read
   */
  async firstOwed(shard: Shard, before: number): Promise<OwedRecord | undefined> {
    const { topic, index } = shard;
    const { logStart } = await shard.offsets();
    const claims = logStart < before ? await this.claims({ topic, shard: index, before, purpose: 'work-queue' }) : [];
    const floor = lowestFloor(claims, before);
    const first =
      (await this.#firstWanted(shard, claims, logStart, floor?.from ?? before)) ??
      (floor && { offset: Math.max(floor.from, logStart), reader: floor.reader });
    const held = first ? [[first.reader, await bytesBetween(shard, first.offset, before)] as const] : [];
    this.held.set('work queue', topic, index, held);
    return first;
  }

  async #firstWanted(shard: Shard, claims: Claim[], logStart: number, end: number): Promise<OwedRecord | undefined> {
    const { clock, signal } = this.#options;
    const pace = new Pace(clock);
    const from = claims.reduce((min, claim) => Math.min(min, claim.from), end);
    for (let at = Math.max(from, logStart); at < end;) {
      const { chunks, next } = await shard.read(at, { maxBytes: READ_BYTES, signal });
      if (next <= at) throw new StorageError('TIMEOUT', `offset ${at} of ${shard.topic.name} cannot be read now`);
      for (const batch of chunks.flatMap(batchesIn))
        for (const record of await messagesIn(batch)) {
          const reader = record.offset >= at && record.offset < end ? readerOwed(claims, record) : undefined;
          if (reader !== undefined) return { offset: record.offset, reader };
          await pace.step();
        }
      at = next;
    }
    return undefined;
  }

  #kindsFor({ topic, purpose }: Question): Kind[] {
    return [...this.#kinds.values()].filter(
      ({ surveys: { kind } }) =>
        (purpose === 'work-queue' || kind.isOnlyForWorkQueues !== true) && kind.mayRead?.(topic) !== false,
    );
  }
}

/** An estimate that assumes records of equal size. */
async function bytesBetween(shard: Shard, from: number, before: number): Promise<number> {
  const { committed } = await shard.offsets();
  let sum = 0;
  for (const { state, base, end = committed, bytes } of await shard.segments())
    if ((state === 'OPEN' || state === 'SEALED') && end > base)
      sum += (bytes * Math.max(0, Math.min(end, before) - Math.max(base, from))) / (end - base);
  return Math.round(sum);
}
