/** Finds records that are stored on one node's own disk, or in its memory, and nowhere else. */

import { hasRole, type NodeTraits } from '../broker/roles.ts';
import { chainPrefix, type SegmentRow, segmentCodec } from '../chain/chain.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { Cluster } from '../membership/cluster.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { Pace } from '../runtime/async/pace.ts';
import { RobustError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import type { Topic } from '../topic.ts';

/** Maximum number of topics that a message names. */
const MAX_NAMED_TOPICS = 5;

/** The shards of one topic on one node. */
export interface ShardsOnNode {
  readonly node: number;
  readonly topic: string;
  readonly shards: readonly number[];
}

export interface ScanOptions {
  readonly cluster: Cluster;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly engines: ReadonlyMap<string, EngineInstance>;
  topics(): Iterable<Topic>;
  topicById(id: string): Topic | undefined;
}

/** A segment that is part of a shard. */
export interface StoredSegment {
  readonly topic: string;
  readonly shard: number;
  readonly row: SegmentRow;
  /** The node that has the only copy, if any. */
  readonly node: number | undefined;
}

/** The segments that only one node stores, and that hold or may hold records. From Meta's current rows. */
export async function localSegments(options: ScanOptions): Promise<StoredSegment[]> {
  const rows = await options.cluster.localSegments.current();
  const segments = await new Pace(options.clock).map(rows, ([key, row]) => storedSegment(options, key, row) ?? []);
  return segments.flat();
}

/** Describes the chain row under `key`. `undefined` if its records were deleted or lost. */
export function storedSegment(options: ScanOptions, key: string, row: SegmentRow): StoredSegment | undefined {
  const { cluster, engines, topicById } = options;
  const [, topicId = '', shard = ''] = key.split('/');
  const topic = topicById(topicId)?.name;
  const node = cluster.diskOf(row, engines.get(row.instance)?.capabilities.placement);
  const isGivenUp = row.state === 'LOST' || (node !== undefined && cluster.stateOf(node) === 'removed');
  if (topic === undefined || isGivenUp || row.state === 'DELETING') return undefined;
  return { topic, shard: Number(shard), row, node };
}

export async function onlyCopies(options: ScanOptions): Promise<(ShardsOnNode & { readonly bytes: number })[]> {
  const found = new ShardsByNode();
  const segments = await localSegments(options);
  await new Pace(options.clock).map(segments, ({ node, topic, shard, row }) => {
    if (node !== undefined) found.add(node, topic, shard, row.bytes);
  });
  return found.all();
}

/**
 * Refuses to start without the broker role if this node has the only copy of some records, since no other node could
 * own them. Called before this node registers.
 * @throws ROLES_INVALID
 */
export async function refuseStrandedRecords(options: ScanOptions, traits: NodeTraits = {}): Promise<void> {
  const { cluster } = options;
  if (hasRole(traits, 'broker') || !hasRole(cluster.traitsOf(cluster.node), 'broker')) return;
  const only = (await onlyCopies(options)).filter(({ node }) => node === cluster.node);
  if (only.length > 0)
    throw new RobustError(
      'ROLES_INVALID',
      `roles lacks broker, and this node has the only copy of records of ${namesOf(only)}`,
      {
        hint: 'Start it with the role broker, and move them first: robust-server topic alter TOPIC --engine journal',
      },
    );
}

/** An owner does not hand over a shard that has segments on its own disk. @throws ONLY_COPY */
export async function refusePinnedShard(
  { cluster, engines, meta }: Pick<ScanOptions, 'cluster' | 'engines' | 'meta'>,
  { topic, index, to }: { readonly topic: Topic; readonly index: number; readonly to: number },
): Promise<void> {
  const owner = cluster.ownerOf(topic.id, index)?.node;
  if (owner === undefined || owner === to) return;
  for await (const { key, value } of rowsOf(meta, chainPrefix(topic.id, index))) {
    const row = segmentCodec.decode(value, key);
    const isHeld = row.state !== 'LOST' && row.state !== 'DELETING';
    if (isHeld && cluster.diskOf(row, engines.get(row.instance)?.capabilities.placement) === owner)
      throw new RobustError(
        'ONLY_COPY',
        `${topic.name}/${index} cannot move: node ${owner} has the only copy of its records`,
        {
          hint: `Move the topic to an engine that all nodes reach first: robust-server topic alter ${topic.name} --engine journal --wait`,
        },
      );
  }
}

export function namesOf(found: readonly { readonly topic: string }[]): string {
  const names = [...new Set(found.map(({ topic }) => topic))];
  return `${names.slice(0, MAX_NAMED_TOPICS).join(', ')}${names.length > MAX_NAMED_TOPICS ? ` and ${names.length - MAX_NAMED_TOPICS} more topics` : ''}`;
}

export class ShardsByNode {
  readonly #found = new Map<string, { node: number; topic: string; shards: Set<number>; bytes: number }>();

  add(node: number, topic: string, shard: number, bytes: number): void {
    const key = `${node} ${topic}`;
    const group = this.#found.get(key) ?? { node, topic, shards: new Set(), bytes: 0 };
    this.#found.set(key, group);
    group.shards.add(shard);
    group.bytes += bytes;
  }

  all(): (ShardsOnNode & { readonly bytes: number })[] {
    return [...this.#found.values()].map((group) => ({ ...group, shards: [...group.shards].sort((a, b) => a - b) }));
  }
}
