import { resolve } from 'node:path';
import type { Config, ConfiguredEngine, CoreValues } from './config.ts';
import type { Draft } from './draft.ts';
import type { ConfigIssue } from './issue.ts';

/** `from` is the directory against which a relative path is resolved. */
export function snapshotsOf({ snapshots = {} }: CoreValues, from: string): NonNullable<Config['snapshots']> {
  return snapshots.dir === undefined ? snapshots : { ...snapshots, dir: resolve(from, snapshots.dir) };
}

export function snapshotIssues(
  draft: Draft,
  { snapshots: { dir, engine, every, keep, copyArchives } = {} }: CoreValues,
  engines: readonly ConfiguredEngine[],
): ConfigIssue[] {
  const about = (key: string) =>
    ({ code: 'CONFIG_VALUE', origin: draft.origin(['snapshots', key]), path: `snapshots.${key}` }) as const;
  if (every !== undefined && (dir ?? engine) === undefined)
    return [
      { ...about('every'), message: 'snapshots have no location', hint: 'Set snapshots.engine or snapshots.dir' },
    ];
  if (every === undefined && (keep ?? copyArchives) !== undefined)
    return [
      {
        ...about(keep === undefined ? 'copyArchives' : 'keep'),
        message: 'it applies only to scheduled snapshots',
        hint: 'Set snapshots.every, such as 1m',
      },
    ];
  if (engine === undefined) return [];
  const at = about('engine');
  if (dir !== undefined) return [{ ...at, message: 'snapshots.dir is also set', hint: 'Set one of the two' }];
  const snapshotEngines = engines
    .filter(({ definition, clash }) => (definition.openBlobs ?? clash?.builtIn?.definition.openBlobs) !== undefined)
    .map(({ name }) => name);
  if (snapshotEngines.includes(engine)) return [];
  const hint =
    snapshotEngines.length > 0
      ? `Use one of: ${snapshotEngines.join(', ')}`
      : 'Add an instance of s3 or azure, or set snapshots.dir';
  return [{ ...at, message: `"${engine}" is not an engine instance that can store snapshots`, hint }];
}
