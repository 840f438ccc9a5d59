import type { Latencies } from './latencies.ts';

export interface Outcome {
  /** Bytes, or messages delivered. */
  readonly amount: number;
  readonly seconds: number;
  /** Empty if latency is not meaningful for the workload. */
  readonly latencies: Latencies;
  readonly lost: number;
}

/** The clients of one workload on one broker. */
export interface Load {
  /** The client processes that live through all turns. */
  readonly pids?: readonly number[];
  run(seconds: number): Promise<Outcome>;
  close?(): Promise<void>;
}
