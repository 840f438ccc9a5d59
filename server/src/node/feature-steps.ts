import type { Clock, Logger, Meta, Random } from '@robustmq/core';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { followAddedEngines } from '../features/engines/rows.ts';
import type { PrometheusMetrics } from '../metrics/prometheus.ts';
import type { NodeEngines } from './node-engines.ts';
/** The dependencies passed to all engines, brokers and services on top of the storage. */
export interface CommonContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: PrometheusMetrics;
  readonly meta: Meta;
  readonly signal: AbortSignal;
}

/** The node's identity and common dependencies, available once Meta is open. */
export interface NodeContext {
  readonly node: { readonly id: number; readonly clusterId: string };
  readonly common: CommonContext;
}

export interface OpenNode extends NodeContext {
  readonly storage: InternalStorage;
  readonly engines: NodeEngines;
  readonly addedEngines: Awaited<ReturnType<typeof followAddedEngines>>;
}

/** A feature's part in the life of its node. Each step runs for one feature after another, in registration order. */
export interface FeatureSteps {
  /** The storage is open, but the Admin API and other nodes cannot use it yet. */
  prepare?(node: OpenNode): Promise<void> | void;
  /** The cluster has formed, and the brokers open next. */
  start?(node: OpenNode): Promise<void>;
}
