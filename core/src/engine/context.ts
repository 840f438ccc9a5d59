import type { Nodes } from '../broker/nodes.ts';
import type { NodeTraits, RegisteredNode } from '../broker/roles.ts';
import type { Meta } from '../meta/port.ts';
import type { DirectoryMarker } from '../runtime/fs/directory-marker.ts';
import type { Clock, FileSystem, Logger, Metrics, Random } from '../runtime/world.ts';
import type { SegmentUsage } from './cost.ts';

/** The environment of one engine instance. An engine must get time, randomness, files and names only from here. */
export interface EngineContext<Config = unknown> {
  /** The instance's name in the config, for messages. */
  readonly instance: string;
  /** The node's id. Only one process runs with this id at a time, so any work of an earlier process has ended. */
  readonly node: number;
  /** Whether another node will never write again, so that its leftover data may be deleted. */
  isGone(node: number): Promise<boolean>;
  /**
   * Calls to this instance on other nodes, for engines that keep replicas there. Absent on a standalone node. Other
   * nodes may not be reachable yet while this one opens.
   */
  readonly nodes?: Nodes;
  /** Roles, zone and machine of this node. Empty if none are configured. */
  readonly traits: NodeTraits;
  /**
   * The nodes of the cluster, read from Meta at each call. A node registers after its engines have opened.
   * @throws META_UNAVAILABLE
   */
  registeredNodes(): Promise<readonly RegisteredNode[]>;
  /**
   * An existing directory reserved for this instance. If the engine has its own directory setting, that takes
   * precedence.
   */
  readonly dir: string;
  /** Valid against `configSchema`, with defaults filled in. */
  readonly config: Config;
  /** Like `config`, with the latest values of {@link EngineDefinition.reloadableSettings}. */
  readonly currentConfig: () => Readonly<Record<string, unknown>>;
  readonly fs: FileSystem;
  /**
   * Locks the directory until `release` is called or the process ends, even by kill -9.
   * @throws DIRECTORY_LOCKED if another process, or another instance in this one, holds the lock.
   */
  lock(dir: string): Promise<{ release(): Promise<void> }>;
  /**
   * For engines with replicas: detects whether a locked directory was restored from a backup. Absent if no such check
   * is made.
   */
  markDirectory?(dir: string): Promise<DirectoryMarker>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Scoped to a prefix that belongs to this instance. */
  readonly meta: Meta;
  /**
   * Reports the instance's health, which `/readyz` shows. Call it on every change. After `ok`, core retries the moves
   * that failed in the meantime.
   */
  health(report: EngineHealth): void;
  /**
   * Reports the store requests made for a segment, so that core can compute the cost of a topic. For engines that pay
   * per request.
   */
  usage(report: SegmentUsage): void;
  /** Aborted when the node stops without a graceful shutdown. Cancel pending work, then expect `close`. */
  readonly signal: AbortSignal;
}

export interface EngineHealth {
  /**
   * `ok`: healthy. `pressure`: close to its own byte limit, so core drops this instance's oldest data. `full`: rejects
   * appends with DISK_FULL until space is freed. `failed`: needs an operator.
   */
  readonly status: 'ok' | 'pressure' | 'full' | 'failed';
  /** For an operator: what is wrong and what to do. */
  readonly detail: string;
  /**
   * With `failed`: only a new process can use this instance again, for example because its thread has ended. The node
   * then fails `/livez` and exits. Never set it for a cause outside the process, such as a store or a disk.
   */
  readonly needsRestart?: boolean;
  /** With `failed`: the store has lost its data, and takes no writes until Meta has no segments on it. */
  readonly isEmptied?: boolean;
  /** What puts the instance's data at risk, even if it works now. `status` shows each as STORE_AT_RISK. */
  readonly warnings?: readonly string[];
}
