/** An archive has no consumer positions, so after a restore every consumer looks new, even one with a backlog. */
import type { Shard, ShardOffsets } from '../adapter.ts';

const ANNOTATION = 'robust.restored';

/** Marks a topic as restored. `nextOffsets` has each shard's offset for the first record after the restore. */
export function restoreAnnotations(nextOffsets: readonly number[]): Readonly<Record<string, string>> {
  return { [ANNOTATION]: JSON.stringify(nextOffsets) };
}

/**
 * Where a durable consumer starts that has neither a position nor a choice of its own. Undefined if the protocol's
 * default applies: the shard was not restored, or has since dropped a record that was written after the restore.
 */
export function startAfterRestore({ topic, index }: Shard, { logStart }: ShardOffsets): number | undefined {
  const next: number | undefined = JSON.parse(topic.annotations?.[ANNOTATION] ?? '[]')[index];
  return next !== undefined && logStart <= next ? logStart : undefined;
}
