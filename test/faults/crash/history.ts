import { decodePayload, type Payload } from './payload.ts';

/**
 * Cross-checks what clients sent, what was acknowledged and what they read. It does no I/O; callers report events to
 * it.
 *
 * An unanswered send may or may not be in the log. Records of `once` (idempotent) writers appear at most once, in
 * sequence order. Records of other writers may repeat, and their first occurrences are in order: `oncePerSend` at most
 * as often as they were sent, and `atLeastOnce` any number of times, for libraries whose number of sends is unknown.
 */
export type Guarantee = 'once' | 'oncePerSend' | 'atLeastOnce';

export type Anomaly =
  /** Acknowledged or read before, but missing. */
  | 'lost'
  /** Stored twice despite idempotence, or more often than it was sent. */
  | 'duplicated'
  /** A later record of the same writer precedes it. */
  | 'reordered'
  /** Stored but never sent, or not sent to this shard. */
  | 'phantom'
  /** Not the bytes that were sent, or not what was read at this offset before. */
  | 'changed'
  /** Acknowledged at one offset and read at another, or two records acknowledged at the same offset. */
  | 'renumbered'
  /** An empty offset followed by records. */
  | 'gap';

export interface Violation {
  readonly anomaly: Anomaly;
  readonly detail: string;
}

/** What was sent by one writer, by sequence. */
interface Writer {
  readonly name: string;
  readonly guarantee: Guarantee;
  /** The target shard, or undefined if the server chooses it. */
  readonly shards: (string | undefined)[];
  readonly states: (Ack | undefined)[];
  /** The record's first position in its shard. */
  readonly seen: (ShardOffset | undefined)[];
  /** The number of sends, for sequences sent more than once. */
  readonly sends: Map<number, number>;
  /** All offsets, for sequences stored more than once. */
  readonly repeats: Map<number, Set<number>>;
}

interface Ack {
  /** Undefined if the protocol does not report offsets. */
  readonly offset: number | undefined;
}

interface ShardOffset {
  readonly shard: string;
  readonly offset: number;
}

interface RecordId {
  readonly writer: Writer;
  readonly sequence: number;
}

/** A snapshot of the acknowledged sends that have not been read yet. */
export type Outstanding = readonly RecordId[];

/** The offsets [base, end). */
export interface OffsetRange {
  readonly base: number;
  readonly end: number;
}

interface ShardHistory {
  readonly records: Map<number, RecordId>;
  /** The record acknowledged at each offset. */
  readonly acknowledged: Map<number, RecordId>;
  readonly gone: OffsetRange[];
  /** The offsets read since {@link History.readingAgain}. */
  again: Set<number> | undefined;
}

const MAX_VIOLATIONS = 50;

export class History {
  readonly violations: Violation[] = [];
  readonly counts = { sent: 0, acknowledged: 0, read: 0, goneWithProcess: 0 };
  readonly #writers = new Map<string, Writer>();
  readonly #shards = new Map<string, ShardHistory>();
  readonly #gone = new Set<string>();
  #unseen: RecordId[] = [];

  writer(name: string, guarantee: Guarantee): void {
    if (this.#writers.has(name)) throw new Error(`two writers called ${name}`);
    const sends = new Map<number, number>();
    this.#writers.set(name, { name, guarantee, shards: [], states: [], seen: [], sends, repeats: new Map() });
  }

  /** Call before sending. A writer's sequences are 0, 1, 2, ... */
  sent(name: string, sequence: number, shard?: string): void {
    const writer = this.#writer(name);
    if (sequence !== writer.shards.length) throw new Error(`${name} sent ${sequence}, not ${writer.shards.length}`);
    writer.shards.push(shard);
    this.counts.sent++;
  }

  /** Call before resending. */
  sentAgain(name: string, sequence: number): void {
    const { sends } = this.#writer(name);
    sends.set(sequence, (sends.get(sequence) ?? 1) + 1);
  }

  acknowledged(name: string, sequence: number, offset?: number): void {
    const writer = this.#writer(name);
    if (sequence >= writer.shards.length)
      throw new Error(`${name} got an acknowledgement for sequence ${sequence}, which it never sent`);
    if (writer.states[sequence] !== undefined) return;
    writer.states[sequence] = { offset };
    this.counts.acknowledged++;
    if (offset !== undefined) this.#checkAckedOffsetUnique(writer, sequence, offset);
    const place = writer.seen[sequence];
    if (place === undefined) this.#unseen.push({ writer, sequence });
    else this.#checkAckedOffset(writer, sequence, place);
  }

  /** @returns a function that tells whether anything the writer sends after this call has been acknowledged */
  progress(name: string): () => boolean {
    const { shards, states } = this.#writer(name);
    const next = shards.length;
    return () => states.length > next;
  }

  /** One past the writer's last sent sequence. */
  sentEnd(name: string): number {
    return this.#writer(name).shards.length;
  }

  /** One past the writer's last acknowledged sequence. */
  acknowledgedEnd(name: string): number {
    return this.#writer(name).states.length;
  }

  /** Notes that a reader received a record. */
  read(shard: string, offset: number, value: Uint8Array | null): void {
    this.counts.read++;
    const payload = value === null ? undefined : decodePayload(value);
    if (payload === undefined) {
      this.#report('changed', `${shard} at ${offset}: ${value?.length ?? 'no'} bytes that are not what was written`);
      return;
    }
    const { sequence } = payload;
    const writer = this.#writers.get(payload.writer);
    if (writer === undefined || sequence >= writer.shards.length || (writer.shards[sequence] ?? shard) !== shard) {
      this.#report('phantom', `${shard} at ${offset}: ${payload.writer} never sent ${sequence} there`);
      return;
    }
    const { records, again } = this.#shard(shard);
    again?.add(offset);
    const before = records.get(offset);
    if (before === undefined) records.set(offset, { writer, sequence });
    else if (before.writer !== writer || before.sequence !== sequence)
      this.#report(
        'changed',
        `${shard} at ${offset}: was ${before.writer.name} ${before.sequence}, is ${writer.name} ${sequence}`,
      );
    this.#recordPosition(writer, sequence, { shard, offset });
  }

  #recordPosition(writer: Writer, sequence: number, place: ShardOffset): void {
    const first = writer.seen[sequence];
    if (first === undefined) {
      writer.seen[sequence] = place;
      this.#checkAckedOffset(writer, sequence, place);
      return;
    }
    if (first.shard === place.shard && first.offset === place.offset) return;
    this.#checkRepeat(writer, sequence, { first, place });
    if (writer.guarantee !== 'once' && first.shard === place.shard && place.offset < first.offset)
      writer.seen[sequence] = place;
  }

  #checkRepeat(writer: Writer, sequence: number, { first, place }: { first: ShardOffset; place: ShardOffset }): void {
    if (writer.guarantee === 'atLeastOnce') return;
    const places = writer.repeats.get(sequence) ?? new Set([first.offset]);
    if (first.shard === place.shard && places.has(place.offset)) return;
    places.add(place.offset);
    writer.repeats.set(sequence, places);
    const sends = writer.sends.get(sequence) ?? 1;
    if (writer.guarantee === 'oncePerSend' && places.size <= sends) return;
    const sent = writer.guarantee === 'once' ? '' : `sent ${sends === 1 ? 'once' : `${sends} times`}, `;
    this.#report(
      'duplicated',
      `${writer.name} ${sequence}: ${sent}${first.shard} at ${first.offset} and ${place.shard} at ${place.offset}`,
    );
  }

  #checkAckedOffsetUnique(writer: Writer, sequence: number, offset: number): void {
    const shard = writer.shards[sequence];
    if (shard === undefined) return;
    const { acknowledged: told } = this.#shard(shard);
    const other = told.get(offset);
    if (other === undefined) told.set(offset, { writer, sequence });
    else
      this.#report(
        'renumbered',
        `${shard}: both ${other.writer.name} ${other.sequence} and ${writer.name} ${sequence} acknowledged at ${offset}`,
      );
  }

  #checkAckedOffset(writer: Writer, sequence: number, { shard, offset }: ShardOffset): void {
    const told = writer.states[sequence]?.offset;
    if (told !== undefined && told !== offset)
      this.#report('renumbered', `${writer.name} ${sequence}: acknowledged at ${told}, read at ${offset} of ${shard}`);
  }

  /**
   * Declares that the records in this range were only held in memory by a process that has ended. Missing ones are not
   * violations, but acknowledged ones are counted. Their offsets stay used. Records that were read but not acknowledged
   * will reappear at other offsets.
   */
  markLostWithProcess(shard: string, range: OffsetRange): void {
    const { records, gone } = this.#shard(shard);
    if (range.end <= range.base) return;
    gone.push(range);
    for (const [offset, { writer, sequence }] of records) {
      if (offset < range.base || offset >= range.end || writer.states[sequence] !== undefined) continue;
      writer.repeats.get(sequence)?.delete(offset);
      if (writer.seen[sequence]?.offset === offset) writer.seen[sequence] = undefined;
    }
  }

  /**
   * The end of the range passed to {@link markLostWithProcess} that contains this offset, or undefined if there is
   * none.
   */
  lostRangeEnd(shard: string, offset: number): number | undefined {
    return this.#shards.get(shard)?.gone.find(({ base, end }) => base <= offset && offset < end)?.end;
  }

  hasLostRanges(shard: string): boolean {
    return (this.#shards.get(shard)?.gone.length ?? 0) > 0;
  }

  /** Every record ever read from a shard, by offset, including those since lost with their process. */
  log(shard: string): Map<number, Payload> {
    const records = this.#shards.get(shard)?.records ?? new Map<number, RecordId>();
    return new Map(
      [...records].map(([offset, { writer, sequence }]) => [offset, { writer: writer.name, sequence }] as const),
    );
  }

  /**
   * Returns the acknowledged sends that have not been read yet. Call this before a reader fetches the shards' end
   * offsets, and pass the result to {@link expectSeen} once it has read up to them.
   */
  outstanding(): Outstanding {
    return [...this.#unseen];
  }

  /** Checks that all of these sends have been read by now. */
  expectSeen(outstanding: Outstanding): void {
    for (const held of outstanding) {
      const { writer, sequence } = held;
      if (writer.seen[sequence] !== undefined) continue;
      const offset = writer.states[sequence]?.offset;
      if (this.#mayBeInLostRange(held)) this.#countLostWithProcess(held);
      else
        this.#report('lost', `${writer.name} ${sequence}, acknowledged${offset === undefined ? '' : ` at ${offset}`}`);
    }
    const reported = new Set(outstanding);
    this.#unseen = this.#unseen.filter((one) => !reported.has(one) && one.writer.seen[one.sequence] === undefined);
  }

  /** Starts tracking a second read of the whole shard. */
  readingAgain(shard: string): void {
    this.#shard(shard).again = new Set();
  }

  /** Checks that everything ever read from the shard has been read again. */
  expectAllAgain(shard: string): void {
    const history = this.#shard(shard);
    const { records, again } = history;
    history.again = undefined;
    if (again === undefined) throw new Error(`${shard} has not been read again`);
    for (const [offset, held] of records) {
      if (again.has(offset)) continue;
      if (this.lostRangeEnd(shard, offset) === undefined)
        this.#report('lost', `${held.writer.name} ${held.sequence}, once read at ${offset} of ${shard}`);
      else if (isFirstOccurrence(held, offset)) this.#countLostWithProcess(held);
    }
  }

  /**
   * Checks everything read so far for order and gaps. Call it once, at the end, because each call reports the same
   * violations again.
   */
  checkLogs(): void {
    for (const [shard, { records }] of this.#shards) this.#checkLog(shard, records);
  }

  #checkLog(shard: string, records: ReadonlyMap<number, RecordId>): void {
    const highest = new Map<Writer, number>();
    let next = 0;
    for (const offset of [...records.keys()].sort((a, b) => a - b)) {
      this.#checkNoGaps(shard, { base: next, end: offset });
      next = offset + 1;
      const held = records.get(offset) as RecordId; // the offset is one of the map's keys
      const { writer, sequence } = held;
      const isFirst = isFirstOccurrence(held, offset);
      // this copy was lost with its process, and the record was stored again
      if (!isFirst && this.lostRangeEnd(shard, offset) !== undefined) continue;
      const before = highest.get(writer) ?? -1;
      if (sequence > before) highest.set(writer, sequence);
      else if (isFirst) this.#report('reordered', `${shard} at ${offset}: ${writer.name} ${sequence} behind ${before}`);
    }
  }

  #checkNoGaps(shard: string, { base, end }: OffsetRange): void {
    let at = base;
    while (at < end) {
      const until = this.lostRangeEnd(shard, at);
      if (until === undefined) this.#report('gap', `${shard} at ${at}: nothing, and ${end} is there`);
      at = until ?? end;
    }
  }

  /**
   * Whether the record may have been in a range lost with its process. If its offset is unknown, its neighbours'
   * offsets decide.
   */
  #mayBeInLostRange({ writer, sequence }: RecordId): boolean {
    const shard = writer.shards[sequence];
    if (shard === undefined) return false;
    const placeOf = (other: number) => writer.states[other]?.offset ?? writer.seen[other]?.offset;
    const told = placeOf(sequence);
    if (told !== undefined) return this.lostRangeEnd(shard, told) !== undefined;
    let before: number | undefined;
    for (let other = sequence - 1; other >= 0 && before === undefined; other--) before = placeOf(other);
    let behind: number | undefined;
    for (let other = sequence + 1; other < writer.shards.length && behind === undefined; other++)
      behind = placeOf(other);
    const { gone } = this.#shard(shard);
    return gone.some(({ base, end }) => Math.max(base, (before ?? -1) + 1) < Math.min(end, behind ?? end));
  }

  #countLostWithProcess({ writer, sequence }: RecordId): void {
    this.#gone.add(`${writer.name} ${sequence}`);
    this.counts.goneWithProcess = this.#gone.size;
  }

  #shard(shard: string): ShardHistory {
    const known = this.#shards.get(shard);
    if (known !== undefined) return known;
    const made: ShardHistory = { records: new Map(), acknowledged: new Map(), gone: [], again: undefined };
    this.#shards.set(shard, made);
    return made;
  }

  #writer(name: string): Writer {
    const writer = this.#writers.get(name);
    if (writer === undefined) throw new Error(`no writer called ${name}`);
    return writer;
  }

  #report(anomaly: Anomaly, detail: string): void {
    if (this.violations.length < MAX_VIOLATIONS) this.violations.push({ anomaly, detail });
  }
}

function isFirstOccurrence({ writer, sequence }: RecordId, offset: number): boolean {
  return writer.seen[sequence]?.offset === offset;
}
