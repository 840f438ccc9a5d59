/** Keeps the records of node-local engines off disposable brokers, whose disks may vanish at any time. */

import { hasRole, type RegisteredNode } from '../broker/roles.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { Meta } from '../meta/port.ts';
import { StorageError } from '../runtime/errors.ts';
import { instancesOf } from '../settings/tiers.ts';
import type { TopicSettings } from '../topic.ts';
import { readDisposableIds } from './disposable-rows.ts';

const HINT = 'Use an engine that all nodes reach, such as the journal or S3, or add a broker without node.disposable';

/** The topic's engine or archive tier, if it stores records on the shard's owner. */
export function localInstanceOf(
  settings: TopicSettings,
  engines: ReadonlyMap<string, EngineInstance>,
): string | undefined {
  return instancesOf(settings).find((name) => engines.get(name)?.capabilities.placement === 'node');
}

/**
 * Refuses settings that no broker could serve, because the cluster relies on disposable brokers alone.
 * @throws NOT_SUPPORTED
 */
export async function refuseLocalTopic(
  parts: {
    readonly cluster: { registered(): readonly RegisteredNode[] } | undefined;
    readonly meta: Meta;
    readonly engines: ReadonlyMap<string, EngineInstance>;
  },
  settings: TopicSettings,
): Promise<void> {
  const { cluster, meta, engines } = parts;
  const instance = localInstanceOf(settings, engines);
  if (cluster === undefined || instance === undefined) return;
  if (cluster.registered().some((node) => hasRole(node, 'broker') && node.isDisposable !== true)) return;
  if ((await readDisposableIds(meta)).joined === 0) return;
  throw new StorageError(
    'NOT_SUPPORTED',
    `engine ${instance} stores records on the broker itself, and this cluster has only disposable brokers`,
    { hint: HINT },
  );
}

/** The topic was altered to use a node-local engine. The controller gives the shard to another broker, if one is up. */
export function disposableDiskError(instance: string, node: number): StorageError {
  return new StorageError('NODE_DOWN', `engine ${instance} needs another broker, because node ${node} is disposable`, {
    outcome: 'none',
    hint: HINT,
  });
}
