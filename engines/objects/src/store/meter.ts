import type { Counter, Histogram, Metrics, SegmentUsage } from '@robustmq/core';
import { BILLED_GB } from '@robustmq/core/internal/engine';
import type { Prices } from '../settings.ts';
import type { Shares } from './retrying-options.ts';

export const REQUEST_NAMES = ['PUT', 'POST', 'LIST', 'GET', 'HEAD', 'DELETE'] as const;
type Request = (typeof REQUEST_NAMES)[number];

const DURATION_BUCKETS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];

/** The price of one request, excluding data transfer. The cost forecast uses this too. */
export function priceOf(request: Request, prices: Prices): number {
  if (request === 'DELETE') return 0;
  return (request === 'GET' || request === 'HEAD' ? prices.per1000Gets : prices.per1000Puts) / 1000;
}

/** One attempt of a request. */
export interface Attempt {
  /** `ok`, or the kind of error. */
  readonly result: string;
  readonly seconds: number;
  readonly bytesOut: number;
  readonly bytesIn: number;
}

const NO_SEGMENT: Shares = [{ segment: '', share: 1 }];

/**
 * Counts every attempt of a request, as the store bills it. Charges each to the instance and the request's segments.
 */
export class Meter {
  readonly #instance: string;
  readonly #metrics: Metrics;
  readonly #prices: Prices;
  readonly #usage: (report: SegmentUsage) => void;
  readonly #counters = new Map<string, Counter>();
  readonly #seconds: ReadonlyMap<Request, Histogram>;
  readonly #bytesOut: Counter;
  readonly #bytesIn: Counter;
  readonly #cost: Counter;

  constructor(instance: string, metrics: Metrics, prices: Prices, usage: (report: SegmentUsage) => void) {
    this.#instance = instance;
    this.#metrics = metrics;
    this.#prices = prices;
    this.#usage = usage;
    const histogram = (kind: Request) =>
      metrics.histogram('robust_objects_request_seconds', 'Duration of a request to the store', DURATION_BUCKETS, {
        instance,
        kind,
      });
    this.#seconds = new Map(REQUEST_NAMES.map((kind) => [kind, histogram(kind)]));
    const bytes = (direction: string) =>
      metrics.counter('robust_objects_bytes_total', 'Bytes sent to the store and read from it', {
        instance,
        direction,
      });
    this.#bytesOut = bytes('out');
    this.#bytesIn = bytes('in');
    this.#cost = metrics.counter('robust_objects_cost_total', 'Cost of requests and reads at the configured prices', {
      instance,
    });
  }

  /** @param shares the segments that the request was made for; omitted for housekeeping */
  count(request: Request, { result, seconds, bytesOut, bytesIn }: Attempt, shares: Shares = NO_SEGMENT): void {
    this.#counter(request, result).value++;
    this.#seconds.get(request)?.observe(seconds);
    const cost = priceOf(request, this.#prices) + (bytesIn / BILLED_GB) * this.#prices.perGbRead;
    this.#bytesOut.value += bytesOut;
    this.#bytesIn.value += bytesIn;
    this.#cost.value += cost;
    for (const { segment, share } of shares)
      this.#usage({
        segment,
        puts: request === 'PUT' || request === 'POST' ? share : 0,
        gets: request === 'GET' || request === 'HEAD' ? share : 0,
        lists: request === 'LIST' ? share : 0,
        bytesOut: bytesOut * share,
        bytesIn: bytesIn * share,
        cost: cost * share,
      });
  }

  #counter(kind: Request, result: string): Counter {
    const key = `${kind} ${result}`;
    let counter = this.#counters.get(key);
    if (counter === undefined) {
      counter = this.#metrics.counter('robust_objects_requests_total', 'Requests to the store, counting each attempt', {
        instance: this.#instance,
        kind,
        result,
      });
      this.#counters.set(key, counter);
    }
    return counter;
  }
}
