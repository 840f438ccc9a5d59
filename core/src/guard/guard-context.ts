import { isStorageError, type StorageCode, StorageError } from '../runtime/errors.ts';
import type { Clock, Counter, Histogram, Metrics } from '../runtime/world.ts';

export interface GuardOptions {
  /** The instance's name, used in metric labels and messages. */
  readonly instance: string;
  readonly clock: Clock;
  readonly metrics: Metrics;
  /** Called when the guard silently corrects a result that violates the contract. At most once per writer. */
  readonly onCorrected?: (what: string, where: string) => void;
}

const LATENCY_BUCKETS_SECONDS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10,
];

/** State shared by all guard objects of one engine instance: its name, its metrics and its error conversion. */
export class GuardContext {
  readonly instance: string;
  readonly clock: Clock;
  readonly maxBatchBytes: number;
  /** The limit on all batches of one append, which fits in every engine's window. */
  readonly maxAppendBytes: number;
  readonly appendSeconds: Histogram;
  readonly appendBytes: Counter;
  readonly readBytes: Counter;
  readonly onCorrected: (what: string, where: string) => void;
  readonly #metrics: Metrics;
  readonly #errors = new Map<StorageCode, Counter>();
  inFlightBytes = 0;
  openWriters = 0;
  closed = false;

  constructor(options: GuardOptions, maxBatchBytes: number) {
    const { instance, metrics } = options;
    const labels = { instance };
    this.instance = instance;
    this.clock = options.clock;
    this.onCorrected = options.onCorrected ?? (() => {});
    this.maxBatchBytes = maxBatchBytes;
    this.maxAppendBytes = 2 * maxBatchBytes;
    this.#metrics = metrics;
    this.appendSeconds = metrics.histogram(
      'robust_engine_append_seconds',
      'Time from the call of an append to its acknowledgement by the engine',
      LATENCY_BUCKETS_SECONDS,
      labels,
    );
    this.appendBytes = metrics.counter('robust_engine_append_bytes_total', 'Bytes of acknowledged appends', labels);
    this.readBytes = metrics.counter('robust_engine_read_bytes_total', 'Bytes read from segments', labels);
    metrics.gauge(
      'robust_engine_in_flight_bytes',
      'Bytes of appends that have not settled',
      () => this.inFlightBytes,
      labels,
    );
    metrics.gauge('robust_engine_open_writers', 'Segments open for writing', () => this.openWriters, labels);
  }

  /** Converts an engine failure to a typed error and counts it. A storage error is returned unchanged. */
  failure(error: unknown, what: string, where: string, code: 'IO_ERROR' | 'WRITER_FAILED' = 'IO_ERROR'): StorageError {
    const typed = isStorageError(error)
      ? error
      : new StorageError(hasErrno(error) ? 'IO_ERROR' : code, `Engine instance ${this.instance} failed to ${what}`, {
          where,
          cause: error,
          hint: error instanceof Error ? `It said: ${error.message}` : `It threw ${String(error)}`,
        });
    this.count(typed.code);
    return typed;
  }

  /**
   * The error for a result that violates the contract. Nothing that the engine reports about this segment can be
   * trusted.
   */
  violation(what: string, where: string, code: 'IO_ERROR' | 'WRITER_FAILED' | 'CORRUPT' = 'IO_ERROR'): StorageError {
    return new StorageError(code, `Engine instance ${this.instance} broke its contract: ${what}`, {
      where,
      hint: 'This is a bug in the engine: report it to its author, who can verify a fix with the conformance suite',
    });
  }

  count(code: StorageCode): void {
    let counter = this.#errors.get(code);
    if (counter === undefined) {
      const labels = { instance: this.instance, code };
      counter = this.#metrics.counter(
        'robust_engine_errors_total',
        'Failed calls of the engine, by error code',
        labels,
      );
      this.#errors.set(code, counter);
    }
    counter.value++;
  }
}

function hasErrno(error: unknown): boolean {
  return error instanceof Error && typeof (error as NodeJS.ErrnoException).errno === 'number';
}
