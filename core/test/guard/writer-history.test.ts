import { isStorageError, type SegmentWriter, StorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, it } from 'vitest';
import { batch, guarded, openWriter, TestMetrics, tick } from './scripted-engine.ts';

const RUNS = 60;
const STEPS = 60;

describe('a guarded writer over a correct engine that settles appends in any order', () => {
  for (const kind of ['healthy', 'refusing', 'failing'] as const)
    it(`keeps its guarantees under any interleaving (${kind})`, async () => {
      for (let seed = 1; seed <= RUNS; seed++) await new History(kind, seed).run();
    });
});

interface AppendAttempt {
  readonly base: number;
  readonly next: number;
  /** Whether the engine applied the append. */
  applied: boolean;
  aborted: boolean;
  settled: 'applied' | 'none' | 'unknown' | undefined;
}

/** One random run. The engine decides outcomes in call order but reports them in any order. */
class History {
  readonly #kind: 'healthy' | 'refusing' | 'failing';
  readonly #seed: number;
  readonly #random: SeededRandom;
  readonly #metrics = new TestMetrics();
  readonly #guarded = guarded({ metrics: this.#metrics });
  /** Outcomes that are decided but not yet reported. */
  readonly #unreported: (() => void)[] = [];
  readonly #attempts: AppendAttempt[] = [];
  readonly #order: number[] = [];
  #engineEnd = 0;
  #engineFailed = false;
  #flushes = 0;
  /** Number of flushes that finished before an earlier append settled. */
  #earlyFlushes = 0;

  constructor(kind: 'healthy' | 'refusing' | 'failing', seed: number) {
    this.#kind = kind;
    this.#seed = seed;
    this.#random = new SeededRandom(seed);
  }

  async run(): Promise<void> {
    const { engine, inner, clock } = this.#guarded;
    inner.answers = { append: (given: Uint8Array[], options: { base: number }) => this.#decide(given.length, options) };
    const writer = await openWriter(engine);
    for (let step = 0; step < STEPS; step++) {
      const chance = this.#random.next();
      if (chance < 0.55) this.#append(writer);
      else if (chance < 0.85)
        this.#unreported.splice(Math.floor(this.#random.next() * this.#unreported.length), 1)[0]?.();
      else if (chance < 0.9) this.#flush(writer);
      else await tick();
    }
    while (this.#unreported.length > 0) this.#unreported.shift()?.();
    await tick();
    await clock.advance(1000);
    this.#checkInvariants();
    await writer.close();
    expect(this.#metrics.inFlightBytes, this.#name).toBe(0);
    expect(clock.pending, this.#name).toBe(0);
  }

  get #name(): string {
    return `${this.#kind}, seed ${this.#seed}`;
  }

  #decide(batches: number, { base }: { readonly base: number }): Promise<{ next: number }> {
    const attempt = this.#attempts.at(-1); // the guard dispatches appends synchronously
    const error = this.#chooseError(base);
    if (error === undefined && attempt !== undefined) {
      attempt.applied = true;
      this.#engineEnd = base + batches;
    }
    return new Promise((resolve, reject) => {
      this.#unreported.push(() => (error === undefined ? resolve({ next: base + batches }) : reject(error)));
    });
  }

  #chooseError(base: number): Error | undefined {
    if (this.#engineFailed) return new StorageError('WRITER_FAILED', 'failed before');
    if (base !== this.#engineEnd) return new StorageError('OFFSET_MISMATCH', `${this.#engineEnd} is next`);
    if (this.#kind === 'refusing' && this.#random.next() < 0.3) return new StorageError('DISK_FULL', 'no room');
    if (this.#kind !== 'failing' || this.#random.next() > 0.08) return undefined;
    this.#engineFailed = true;
    return new StorageError('IO_ERROR', 'torn');
  }

  #append(writer: SegmentWriter): void {
    const batches = 1 + Math.floor(this.#random.next() * 3);
    // the next offset as the caller sees it: the end of its last append that was not refused
    const base = this.#attempts.findLast(({ settled }) => settled !== 'none')?.next ?? 0;
    const index = this.#attempts.length;
    const attempt: AppendAttempt = { base, next: base + batches, applied: false, aborted: false, settled: undefined };
    this.#attempts.push(attempt);
    const abort = new AbortController();
    const given = Array.from({ length: batches }, (_, i) => batch(base + i));
    const append = writer.append(given, this.#random.next() < 0.5 ? { base } : { base, signal: abort.signal });
    append.then(
      ({ next }) => {
        expect(next, this.#name).toBe(attempt.next);
        attempt.settled = 'applied';
        this.#order.push(index);
      },
      (error: unknown) => {
        attempt.settled = isStorageError(error) ? error.outcome : undefined;
        attempt.aborted = isStorageError(error, 'ABORTED');
        if (!attempt.aborted) this.#order.push(index);
      },
    );
    if (this.#random.next() < 0.1) abort.abort();
  }

  #flush(writer: SegmentWriter): void {
    const soFar = this.#attempts.length;
    this.#flushes++;
    const flushed = (): void => {
      this.#flushes--;
      if (this.#attempts.slice(0, soFar).some(({ settled }) => settled === undefined)) this.#earlyFlushes++;
    };
    writer.flush().then(flushed, flushed);
  }

  #checkInvariants(): void {
    expect({ pending: this.#flushes, early: this.#earlyFlushes }, this.#name).toEqual({ pending: 0, early: 0 });
    const dispatched = this.#attempts;
    for (const attempt of dispatched) {
      expect(attempt.settled, this.#name).toBeDefined();
      if (attempt.settled === 'applied') expect(attempt.applied, this.#name).toBe(true);
      if (attempt.settled === 'none') expect(attempt.applied, this.#name).toBe(false);
      if (this.#kind === 'healthy' && !attempt.aborted) expect(attempt.settled, this.#name).toBe('applied');
    }
    // a refusal before dispatch is reported immediately; all other outcomes in call order
    const ordered = this.#order.filter((index) => dispatched[index]?.settled !== 'none');
    expect(ordered, this.#name).toEqual([...ordered].sort((a, b) => a - b));
    // applied appends have no gaps or duplicates
    const applied = dispatched.filter((attempt) => attempt.applied);
    expect(
      applied.map(({ base }) => base),
      this.#name,
    ).toEqual([0, ...applied.map(({ next }) => next)].slice(0, applied.length));
  }
}
