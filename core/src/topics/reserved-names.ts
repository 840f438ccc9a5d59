import type { StorageAdapter } from '../adapter.ts';
import { StorageError } from '../errors.ts';
import { servicesOf } from '../shared-services.ts';
import { globMatches } from './settings.ts';

interface SourcePatterns {
  readonly name: string;
  readonly topics: readonly string[];
}

/** Keeps clients from creating, on first use, a topic that would block the mirror of a source's topic. */
export function reserveNames(storage: StorageAdapter, sources: readonly SourcePatterns[]): void {
  servicesOf(storage).set(ReservedNames, new ReservedNames()).sources = sources;
}

/** TOPIC_UNKNOWN if the topic does not exist, and must not be created on first use. */
export function reservedNameRefusal(storage: StorageAdapter, name: string): StorageError | undefined {
  const sources = servicesOf(storage).get(ReservedNames)?.sources;
  if (sources === undefined || storage.topic(name) !== undefined) return undefined;
  const source = sources.find(
    (one) => one.topics.some((pattern) => globMatches(pattern, name)) && !isFullyPromoted(storage, one.name),
  );
  if (source === undefined) return undefined;
  return new StorageError('TOPIC_UNKNOWN', `the name ${name} is reserved for a mirror of the source ${source.name}`, {
    hint: `Create the topic at the source, or here if it must not be mirrored: robust-server topic create ${name}`,
  });
}

/** Whether this cluster has taken over from the source: it has promoted topics, and no mirror is left. */
export function isFullyPromoted(storage: StorageAdapter, source: string): boolean {
  let hasPromoted = false;
  for (const { mirror, promoted } of storage.topics()) {
    if (mirror?.source === source) return false;
    hasPromoted ||= promoted?.source === source;
  }
  return hasPromoted;
}

class ReservedNames {
  sources: readonly SourcePatterns[] = [];
}
