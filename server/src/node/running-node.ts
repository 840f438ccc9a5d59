import type { Listener, RobustError, Storage } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import type { PrometheusMetrics } from '../metrics/prometheus.ts';
import type { NodeStatus } from './readiness.ts';

export interface RunningNode {
  readonly config: Config;
  readonly clusterId: string;
  /** The password of the user `admin`, if the start or a reload generated it. It is shown only once. */
  readonly firstPassword?: string | undefined;
  /** Whether clients without a login are refused. */
  readonly requiresLogin: boolean;
  readonly storage: Storage;
  readonly metrics: PrometheusMetrics;
  /** For a disposable broker: resolves when the cluster has removed it. Stop it then, and start a new one. */
  readonly removed?: Promise<RobustError>;
  /** Resolves when `/livez` has failed for a few seconds. Stop the node then, and start it again. */
  readonly failed?: Promise<void>;
  status(): NodeStatus;
  listeners(): readonly Listener[];
  /**
   * Applies the settings that can change at runtime. A refused configuration changes nothing.
   * @returns the changed settings that need a restart
   * @throws ConfigError, as `Storage.setPolicy`, and what a store answers when it is probed
   */
  reload(config: Config): Promise<readonly string[]>;
  /** Marks the node as failed, which `/livez` and `/readyz` report from then on. */
  fail(detail: string): void;
  /** Drains and closes, in the reverse of the start order. Idempotent. @throws STOP_TIMED_OUT */
  stop(): Promise<void>;
}
