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
    (one) => one.topics.some((pattern) => globMatches(pattern, name)) && !hasPromoted(storage, one.name),
  );
  if (source === undefined) return undefined;
  return new StorageError('TOPIC_UNKNOWN', `the name ${name} is reserved for a mirror of the source ${source.name}`, {
    hint: `Create the topic at the source, or here if it must not be mirrored: robust-server topic create ${name}`,
  });
}

/** After a promotion, the source's applications run here, and must be able to create topics. */
function hasPromoted(storage: StorageAdapter, source: string): boolean {
  return [...storage.topics()].some(({ promoted }) => promoted?.source === source);
}

class ReservedNames {
  sources: readonly SourcePatterns[] = [];
}
