/**
 * The reference model of a segment or shard, built only from calls and their results. Each append is acknowledged,
 * definitely not applied, in flight, or of unknown outcome (aborted, crashed, fenced). Every result is checked against
 * that. An unknown outcome is fixed when it is first observed and must not change afterwards.
 */
import assert from 'node:assert/strict';
import { parseBatches, type Stored } from '../batches.ts';
import type { Call, Part } from './call.ts';

export class Oracle {
  /** The first offset that can be read. */
  start: number;
  /** Everything below this offset was acknowledged, or seen after a recovery. */
  confirmedEnd: number;
  readonly #calls: Call[] = [];
  readonly #parts = new Map<string, { readonly call: Call; readonly part: Part; readonly delta: number }>();
  #committed: number;

  constructor(start: number) {
    this.start = start;
    this.confirmedEnd = start;
    this.#committed = start;
  }

  /** The end of all appends that may have been applied and whose offset is known. */
  get next(): number {
    const last = this.#calls.findLast(({ fate, base }) => fate !== 'none' && base !== undefined);
    return last === undefined ? this.confirmedEnd : Math.max(this.confirmedEnd, endOf(last));
  }

  /** True if the offset of some append is not known. */
  get hasUnplacedAppends(): boolean {
    return this.#calls.some(({ fate, base }) => fate !== 'none' && base === undefined);
  }

  /** True if the outcome of some append is unknown. */
  get hasUnknownOutcomes(): boolean {
    return this.#calls.some(({ fate }) => fate === 'doubt');
  }

  /** The start offset and the end of each append, for choosing a position in the log. */
  boundaries(): number[] {
    return [this.start, ...this.#placed().map(endOf)].filter((offset) => offset >= this.start);
  }

  called(parts: readonly Part[], base?: number): Call {
    const records = parts.reduce((sum, part) => sum + part.records, 0);
    const call: Call = { index: this.#calls.length, parts, records, fate: 'flight', base };
    let delta = 0;
    for (const part of parts) {
      this.#parts.set(keyOf(part.body), { call, part, delta });
      delta += part.records;
    }
    this.#calls.push(call);
    return call;
  }

  acknowledged(call: Call, base: number, next: number): void {
    assert.notEqual(call.fate, 'none', `append ${call.index} was acknowledged after it was known not to be applied`);
    assert.equal(next, base + call.records, `end of append ${call.index}, with ${call.records} records at ${base}`);
    const before = this.#calls.find(({ index, fate }) => index < call.index && fate === 'flight');
    assert.equal(before, undefined, `append ${call.index} was acknowledged before append ${before?.index}`);
    this.#place(call, base);
    call.fate = 'acknowledged';
    this.confirmedEnd = Math.max(this.confirmedEnd, next);
  }

  /**
   * Records a failed append. With `refused`, the writer continues as if the call had not been made, so later calls in
   * flight are rejected too.
   */
  failed(call: Call, outcome: 'none' | 'unknown', refused: boolean): void {
    if (outcome === 'unknown') {
      if (call.fate === 'flight') call.fate = 'doubt';
      return;
    }
    assert.notEqual(call.fate, 'acknowledged', `append ${call.index} failed with outcome none but was stored`);
    if (refused && call.base !== undefined)
      for (const behind of this.#calls) if (behind.index > call.index && behind.fate === 'flight') behind.fate = 'none';
    call.fate = 'none';
  }

  /**
   * Records that everything has settled and the log ends at `end`. Appends of unknown outcome beyond it were rejected.
   */
  settled(end: number): void {
    for (const call of this.#calls) if (call.fate === 'doubt' && (call.base ?? 0) >= end) call.fate = 'none';
  }

  /** Records a recovery to `end`. Appends below it are stored, and the others never will be. */
  cut(end: number): void {
    assert.ok(end >= this.confirmedEnd, `recovered to ${end}, acknowledged up to ${this.confirmedEnd}`);
    this.checkBoundary(end, 'the end after recovery');
    for (const call of this.#calls)
      if (call.fate !== 'none') call.fate = call.base !== undefined && endOf(call) <= end ? 'acknowledged' : 'none';
    this.confirmedEnd = end;
    this.#committed = end;
  }

  /** Records that the storage lost all its data and the log continues at `start`. */
  lost(start: number): void {
    assert.ok(start >= this.next, `offsets up to ${this.next} were assigned, but the log continues at ${start}`);
    for (const call of this.#calls) call.fate = 'none';
    this.start = start;
    this.confirmedEnd = start;
    this.#committed = start;
  }

  /**
   * Checks a reported committed offset. `confirmedEnd` is the acknowledged end at the time when that offset was
   * requested.
   */
  checkCommitted(committed: number, confirmedEnd: number = this.confirmedEnd): void {
    assert.ok(committed >= this.#committed, `committed went from ${this.#committed} to ${committed}`);
    assert.ok(committed >= confirmedEnd, `committed is ${committed}, acknowledged up to ${confirmedEnd}`);
    this.#committed = committed;
    if (!this.hasUnplacedAppends) this.checkBoundary(committed, 'committed');
  }

  checkBoundary(offset: number, what: string): void {
    if (offset === this.start || offset === this.confirmedEnd) return;
    const inside = this.#placed().some((call) => endOf(call) === offset);
    assert.ok(inside, `${what} ${offset} is not where an append ends (${this.boundaries().join(', ')})`);
  }

  /** `before` and `after` are the committed offsets when the read started and ended. */
  checkRead(
    from: number,
    maxBytes: number,
    read: { readonly bytes: Uint8Array; readonly next: number },
    [before, after]: readonly [number, number],
  ): void {
    const found = parseBatches(read.bytes);
    let next = from;
    for (const [i, batch] of found.entries()) {
      if (i > 0) assert.equal(batch.base, next, `a read from ${from} skips or repeats`);
      else assert.ok(batch.base <= from && from < batch.next, `a read from ${from} begins at ${batch.base}`);
      this.#checkBatch(batch);
      next = batch.next;
    }
    assert.equal(read.next, next, `next offset of a read from ${from}`);
    assert.ok(next <= after, `a read from ${from} ends at ${next}, committed is ${after}`);
    assert.ok(found.length > 0 || from >= before, `a read from ${from} gives nothing, committed is ${before}`);
    assert.ok(
      found.length < 2 || read.bytes.length <= maxBytes,
      `${read.bytes.length} bytes were read, ${maxBytes} asked for`,
    );
  }

  /** The base offset of the first batch below `end` whose timestamp is at or after `time`. */
  offsetForTime(time: number, end: number): number | undefined {
    for (const call of this.#placed()) {
      let base = call.base ?? 0;
      for (const part of call.parts) {
        if (part.time >= time && base >= this.start) return base + part.records <= end ? base : undefined;
        base += part.records;
      }
    }
    return undefined;
  }

  #checkBatch(batch: Stored): void {
    const known = this.#parts.get(keyOf(batch.body));
    assert.ok(known !== undefined, `the batch at ${batch.base} was never appended, or has changed`);
    const { call, part, delta } = known;
    assert.ok(part.body.equals(batch.body), `the batch at ${batch.base} has changed`);
    assert.notEqual(call.fate, 'none', `append ${call.index} was known not to be applied, but is at ${batch.base}`);
    assert.equal(batch.next - batch.base, part.records, `records of the batch at ${batch.base}`);
    this.#place(call, batch.base - delta);
  }

  #place(call: Call, base: number): void {
    if (call.base !== undefined) assert.equal(base, call.base, `offset of append ${call.index}`);
    call.base = base;
    for (const other of this.#placed()) {
      if (other === call) continue;
      const [first, second] = other.index < call.index ? [other, call] : [call, other];
      assert.ok(
        endOf(first) <= (second.base ?? 0),
        `append ${first.index} ends at ${endOf(first)}, but the later append ${second.index} begins at ${second.base}`,
      );
    }
  }

  #placed(): Call[] {
    return this.#calls.filter(({ fate, base }) => fate !== 'none' && base !== undefined);
  }
}

function endOf(call: Call): number {
  return (call.base ?? 0) + call.records;
}

/** CRC and length: enough to find the candidate batch before comparing it in full. */
function keyOf(body: Buffer): string {
  return `${body.length}/${body.readUInt32BE(1)}`;
}
