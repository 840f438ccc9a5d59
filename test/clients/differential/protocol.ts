/** What each protocol's folder provides to the differential runner. See README.md. */
import type { SeededRandom } from '@robustmq/core/internal/testing';

export type ProtocolName = 'mqtt' | 'amqp' | 'kafka' | 'rocketmq';

export interface Protocol<Step> {
  readonly name: ProtocolName;
  /** Settings (`path=value`) that make our nodes match the original broker's configuration. */
  readonly sets: readonly string[];
  /** How many scenarios run against a broker at once. A batch shares one fault. */
  readonly batchSize: number;
  /** The versions of the original broker, if scenarios are compared with several. */
  readonly versions?: readonly string[];
  startOriginal(version?: string): Promise<OriginalBroker>;
  /**
   * Steps are plain JSON. The player must accept any subsequence of them, so that a failure can be shrunk.
   * @param version the original's version, whose known bugs the steps avoid
   */
  generate(random: SeededRandom, version?: string): Step[];
  /** Plays the steps and closes its connections. If it throws, the scenario counts as failed. */
  play(steps: readonly (Step | Interrupt)[], broker: Broker): Promise<Transcript>;
  /**
   * Removes from a transcript what may differ after a fault, such as redelivery. It is applied to both runs of a
   * scenario that has an interrupt.
   */
  withoutRedelivery(transcript: Transcript): Transcript;
}

export interface OriginalBroker {
  readonly port: number;
  readonly managementPort?: number;
  readonly remotingPort?: number;
  stop(): Promise<void>;
}

/** At this step the player calls `broker.interrupt()`, drops the connections that are left, and reconnects. */
export interface Interrupt {
  readonly do: 'interrupt';
}

export interface Broker {
  /** Lowercase letters and digits, unique to this play. It starts every name, and must not appear in the transcript. */
  readonly prefix: string;
  readonly isOriginal: boolean;
  /** The port on 127.0.0.1 for a new connection. On a cluster, each call returns the next running node's. */
  port(): number;
  /** Likewise for the HTTP API. */
  httpPort?(): number | undefined;
  /** Likewise for RocketMQ's name server. */
  remotingPort?(): number | undefined;
  /** Resolves after the run's fault has happened, or at once in a run without a fault. */
  interrupt(): Promise<void>;
}

/**
 * What the clients observed, as lines under a key. Lines under one key are compared in order; keys are independent.
 * A player expresses an order that the protocol leaves open by using separate keys, or by sorting.
 */
export type Transcript = Readonly<Record<string, readonly string[]>>;
