import type { Access } from '@robustmq/broker-common/internal/access';
import type { Broker, Clock, Logger } from '@robustmq/core';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import type { TlsValues } from '@robustmq/core/internal/settings';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { MetaMember } from '@robustmq/meta';
import type { TopicExtension } from '../features/topics/topic-extension.ts';
import type { PrometheusMetrics } from '../metrics/prometheus.ts';
import type { DeletionWatch } from '../node/deletion-watch.ts';
import type { NodeEngine } from '../node/engine-facts.ts';
import type { NodeStatus, Readiness } from '../node/readiness.ts';
import type { RouteTable } from '../plugins/route-table.ts';
import type { AdminNames } from './browser-guard.ts';
import type { NodeReports } from './node-reports.ts';
import type { Services } from './services.ts';

/** The parts of a node that the Admin API uses. */
export interface AdminParts {
  readonly readiness: Readiness;
  readonly metrics: PrometheusMetrics;
  readonly status: () => NodeStatus;
  readonly logger: Logger;
  readonly access: Access;
  readonly tls?: TlsValues | undefined;
  readonly names?: AdminNames;
  readonly clock: Clock;
  readonly memory: MemoryShare;
  /** The brokers that are open. */
  readonly brokers: readonly Broker[];
  readonly services: Services;
  readonly reports: NodeReports;
  /** The engines that are open. */
  readonly engines: () => readonly NodeEngine[];
  readonly deletion: DeletionWatch;
  /** This node's member of the metadata group, if it is one and Meta is open. */
  readonly member: () => MetaMember | undefined;
  readonly routes: RouteTable;
}

/** The context passed to routes. Routes that need the storage respond with 503 until it is open. */
export interface AdminContext extends AdminParts {
  /** @throws NODE_STARTING */
  storage(): InternalStorage;
  /** Complete once all features are registered. */
  readonly topicExtensions: TopicExtension[];
  /** Aborted when the server closes, which ends open streams. */
  readonly signal: AbortSignal;
}
