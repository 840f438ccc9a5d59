import { resolve } from 'node:path';
import type { Config, ConfiguredEngine, CoreValues } from './config.ts';
import { type Draft, valueIssue } from './draft.ts';
import type { ConfigIssue } from './issue.ts';

/** `from` is the directory against which a relative path is resolved. */
export function snapshotsOf({ snapshots = {} }: CoreValues, from: string): NonNullable<Config['snapshots']> {
  return snapshots.dir === undefined ? snapshots : { ...snapshots, dir: resolve(from, snapshots.dir) };
}

export function snapshotIssues(
  draft: Draft,
  { snapshots: { dir, engine, every, keep, copyArchives, keepDeleted } = {} }: CoreValues,
  engines: readonly ConfiguredEngine[],
): ConfigIssue[] {
  const issue = (key: string, message: string, hint: string): ConfigIssue[] => [
    valueIssue(draft, ['snapshots', key], message, hint),
  ];
  if (every !== undefined && (dir ?? engine) === undefined)
    return issue('every', 'snapshots have no location', 'Set snapshots.engine or snapshots.dir');
  for (const [key, value] of Object.entries({ keep, copyArchives, keepDeleted }))
    if (every === undefined && value !== undefined)
      return issue(key, 'it applies only to scheduled snapshots', 'Set snapshots.every, such as 1m');
  if (engine === undefined) return [];
  if (dir !== undefined) return issue('engine', 'snapshots.dir is also set', 'Set one of the two');
  const snapshotEngines = engines
    .filter(({ definition }) => definition.openBlobs !== undefined)
    .map(({ name }) => name);
  if (snapshotEngines.includes(engine)) return [];
  const hint =
    snapshotEngines.length > 0
      ? `Use one of: ${snapshotEngines.join(', ')}`
      : 'Add an instance of s3 or azure, or set snapshots.dir';
  return issue('engine', `"${engine}" is not an engine instance that can store snapshots`, hint);
}
