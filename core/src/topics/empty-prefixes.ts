import type { SegmentId, StorageEngine } from '../engine.ts';
import type { ShardEnvironment } from '../shard/environment.ts';

const PAGE_SIZE = 1000;

/** Whether an instance is known to have no segment of a deleted topic. */
export type IsEmpty = (instance: string, prefix: string) => boolean;

/**
 * Checks many deleted topics for remaining segments in one pass. Only for node-local engines, which read a whole
 * directory for each `list`, regardless of its prefix.
 * @param prefixes as returned by `segmentIdPrefix`
 */
export async function emptyPrefixes({ engines }: ShardEnvironment, prefixes: readonly string[]): Promise<IsEmpty> {
  const empty = new Map<string, ReadonlySet<string>>();
  for (const { name, engine, capabilities } of engines.values()) {
    if (capabilities.placement === 'cluster' || prefixes.length < 2) continue;
    // on failure each prefix is listed separately, which reports the error
    empty.set(name, new Set(await emptyPrefixesOn(engine, prefixes).catch(() => [])));
  }
  return (instance, prefix) => empty.get(instance)?.has(prefix) === true;
}

async function emptyPrefixesOn(engine: Pick<StorageEngine, 'list'>, prefixes: readonly string[]): Promise<string[]> {
  const empty: string[] = [];
  let ids: readonly SegmentId[] | undefined;
  const reaches = (prefix: string): boolean => ids !== undefined && (ids.at(-1) ?? prefix) >= prefix;
  for (const prefix of prefixes.toSorted()) {
    if (!reaches(prefix)) ids = await engine.list({ prefix: '', after: prefix.slice(0, -1), limit: PAGE_SIZE });
    if (reaches(prefix) && ids?.some((id) => id.startsWith(prefix)) === false) empty.push(prefix);
  }
  return empty;
}
