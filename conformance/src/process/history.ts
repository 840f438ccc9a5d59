/**
 * Compares the calls and results of killed processes with what is found afterwards. This module does no I/O. An append
 * without a result may be missing or complete; an acknowledged one must be stored at its offset.
 */
export type Anomaly =
  /** An acknowledged append, or a whole segment, is missing. */
  | 'lost'
  /** Stored twice. */
  | 'duplicated'
  /** Stored after a later append. */
  | 'reordered'
  /** Stored, but never appended to this segment, or failed with outcome none. */
  | 'phantom'
  /** Different bytes than were appended at this offset. */
  | 'changed'
  /** Stored at a different offset than it was appended at. */
  | 'renumbered'
  /** Only part of an append is stored. */
  | 'torn'
  /** The end of a segment changed after it was final. */
  | 'moved';

export interface Violation {
  readonly anomaly: Anomaly;
  readonly detail: string;
}

/** Identifies a batch uniquely. */
export interface Fingerprint {
  readonly crc: number;
  readonly records: number;
}

/** What a child process reports before and after each call. */
export type ChildEvent = OpenEvent | SegmentEvent | AppendCallEvent | AppendResultEvent | SegmentEndEvent;

interface OpenEvent {
  readonly tell: 'opening' | 'open';
}
interface SegmentEvent {
  readonly tell: 'create' | 'created' | 'recover' | 'gone';
  readonly id: string;
}
interface AppendCallEvent {
  readonly tell: 'call';
  readonly id: string;
  readonly base: number;
  readonly prints: readonly Fingerprint[];
}
type AppendResultEvent = { readonly id: string; readonly base: number } & (
  | { readonly tell: 'acknowledged'; readonly next: number }
  | { readonly tell: 'failed'; readonly outcome: 'none' | 'unknown'; readonly code: string }
);
interface SegmentEndEvent {
  readonly tell: 'ended';
  readonly id: string;
  readonly end: number;
}

interface Call {
  readonly order: number;
  readonly base: number;
  readonly next: number;
  readonly prints: readonly Fingerprint[];
  fate: 'unknown' | 'acknowledged' | 'none';
}

interface Segment {
  readonly calls: Call[];
  created: boolean;
  end: number | undefined;
}

const MAX_VIOLATIONS = 20;

export class History {
  readonly violations: Violation[] = [];
  readonly counts = { calls: 0, acknowledged: 0, read: 0 };
  readonly #segments = new Map<string, Segment>();

  /** Segments whose end is not known yet and that need recovery. */
  get open(): string[] {
    return [...this.#segments].flatMap(([id, { end }]) => (end === undefined ? [id] : []));
  }

  get ids(): string[] {
    return [...this.#segments.keys()];
  }

  tell(event: ChildEvent): void {
    if (!('id' in event)) return;
    const segment = this.#segment(event.id);
    if (event.tell === 'created') segment.created = true;
    else if (event.tell === 'gone') this.#gone(event.id, segment);
    else if (event.tell === 'ended') this.#ended(event.id, segment, event.end);
    else if (event.tell === 'call') this.#called(event, segment);
    else if (event.tell === 'acknowledged' || event.tell === 'failed') this.#answered(event, segment);
  }

  /** Checks the batches that a reader found in a segment, and the end that it reported. */
  read(id: string, found: readonly (Fingerprint & { readonly base: number })[], end: number): void {
    const segment = this.#segment(id);
    this.counts.read += found.length;
    this.#ended(id, segment, end);
    const places = this.#places(id, segment);
    const seen = new Map<Call, Set<number>>();
    let last = { order: -1, part: -1 };
    for (const { crc, records, base } of found) {
      const place = places.get(crc);
      const where = `${id} at ${base}`;
      if (place === undefined) {
        const called = segment.calls.some((call) => call.base <= base && base < call.next && call.fate !== 'none');
        this.#violate(
          called ? 'changed' : 'phantom',
          `${where}: ${called ? 'not the bytes that were appended there' : 'this batch was never appended'}`,
        );
        continue;
      }
      const { call, part, at } = place;
      const parts = seen.get(call) ?? new Set();
      seen.set(call, parts);
      if (parts.has(part))
        this.#violate('duplicated', `${where}: the batch appended at ${at} is stored more than once`);
      else if (call.fate === 'none') this.#violate('phantom', `${where}: its append had failed with outcome none`);
      else if (call.order < last.order || (call.order === last.order && part < last.part))
        this.#violate('reordered', `${where}: it was appended before the batch that precedes it`);
      else if (base !== at) this.#violate('renumbered', `${where}: it was appended at ${at}`);
      else if (records !== call.prints[part]?.records) this.#violate('changed', `${where}: ${records} records`);
      parts.add(part);
      last = { order: call.order, part };
    }
    for (const call of segment.calls) this.#verify(id, call, seen.get(call)?.size ?? 0);
  }

  #verify(id: string, call: Call, found: number): void {
    const { base, next, fate, prints } = call;
    if (found === prints.length) return;
    if (fate === 'acknowledged')
      this.#violate(
        'lost',
        `${id} at ${base} to ${next}: acknowledged, and ${found} of ${prints.length} batches are there`,
      );
    else if (found > 0)
      this.#violate('torn', `${id} at ${base} to ${next}: ${found} of the ${prints.length} batches of one append`);
  }

  #called({ base, prints }: AppendCallEvent, segment: Segment): void {
    const records = prints.reduce((sum, print) => sum + print.records, 0);
    segment.calls.push({ order: segment.calls.length, base, next: base + records, prints, fate: 'unknown' });
    this.counts.calls++;
  }

  #answered(event: AppendResultEvent, segment: Segment): void {
    const call = segment.calls.findLast(({ base, fate }) => base === event.base && fate === 'unknown');
    if (call === undefined) throw new Error(`a result for ${event.id} at ${event.base} has no matching call`);
    if (event.tell === 'failed') {
      if (event.outcome === 'none') call.fate = 'none';
      return;
    }
    call.fate = 'acknowledged';
    this.counts.acknowledged++;
    if (event.next !== call.next)
      this.#violate('renumbered', `${event.id} at ${event.base}: acknowledged up to ${event.next}, not ${call.next}`);
    if (segment.end !== undefined && call.next > segment.end)
      this.#violate(
        'lost',
        `${event.id} at ${event.base}: acknowledged past the end ${segment.end} after that end was final`,
      );
  }

  #ended(id: string, segment: Segment, end: number): void {
    if (segment.end !== undefined && segment.end !== end)
      this.#violate('moved', `${id} ended at ${segment.end}, but now ends at ${end}`);
    segment.end = end;
    for (const { fate, base, next } of segment.calls)
      if (fate === 'acknowledged' && next > end)
        this.#violate('lost', `${id} at ${base} to ${next}: acknowledged, it ends at ${end}`);
  }

  /** Records that the engine does not know the segment. */
  #gone(id: string, segment: Segment): void {
    if (segment.created) this.#violate('lost', `${id}: it was created but is now unknown`);
    else this.#segments.delete(id);
  }

  #places(
    id: string,
    segment: Segment,
  ): Map<number, { readonly call: Call; readonly part: number; readonly at: number }> {
    const places = new Map<number, { call: Call; part: number; at: number }>();
    for (const call of segment.calls) {
      let at = call.base;
      for (const [part, { crc, records }] of call.prints.entries()) {
        if (places.has(crc))
          throw new Error(`two batches of ${id} have the same checksum; the load generator must not produce that`);
        places.set(crc, { call, part, at });
        at += records;
      }
    }
    return places;
  }

  #segment(id: string): Segment {
    let segment = this.#segments.get(id);
    if (segment === undefined) {
      segment = { calls: [], created: false, end: undefined };
      this.#segments.set(id, segment);
    }
    return segment;
  }

  #violate(anomaly: Anomaly, detail: string): void {
    if (this.violations.length < MAX_VIOLATIONS) this.violations.push({ anomaly, detail });
  }
}
