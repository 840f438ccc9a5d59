/** Applies a changed configuration to a running node, either completely or not at all. */
import { isDeepStrictEqual } from 'node:util';
import type { Logger, Storage } from '@robustmq/core';
import { type Config, dotted, isObject, type Json, type Path } from '@robustmq/core/internal/config';
import type { AddedEngines } from '../features/engines/added-engines.ts';
import { refuseUnusable } from './config-issues.ts';
import { isNodeLogger } from './logger.ts';

/** A change that has been checked, and can no longer fail. */
export interface PreparedChange {
  /** The settings that are in force after `apply`, with everything below them. */
  readonly settings: readonly string[];
  apply(): void | Promise<void>;
}

/** Changes nothing itself, and throws to refuse the reload. */
export type ReloadStep = (now: Config) => PreparedChange | Promise<PreparedChange>;

export interface ReloadTarget {
  /** The configuration that the node started with. */
  readonly started: Config;
  readonly storage: Storage;
  readonly engines: AddedEngines;
  readonly steps: readonly ReloadStep[];
}

/** What `applyToStorage` puts in force. It compares `engines` with the open instances itself. */
const STORAGE_SETTINGS = ['engines', 'engineTemplates', 'topics', 'defaults', 'autoCreateTopics'];

/**
 * @returns the changed settings that nothing has applied, and that therefore need a restart
 * @throws ConfigError, and as `Storage.setPolicy` and a store's probe, in which case nothing has changed
 */
export async function reload(target: ReloadTarget, now: Config): Promise<readonly string[]> {
  await refuseUnusable(now);
  const changes: PreparedChange[] = [];
  for (const prepare of target.steps) changes.push(await prepare(now));
  const hasAllEngines = await applyToStorage(target, now);
  for (const change of changes) await change.apply();
  const applied = new Set([...STORAGE_SETTINGS, ...changes.flatMap(({ settings }) => settings)]);
  const pending = differences([], target.started.draft.root, now.draft.root, applied);
  return hasAllEngines ? pending : ['engines', ...pending];
}

/** A program that embeds the node with a logger of its own also controls the level. */
export function logLevelStep(logger: Logger): ReloadStep {
  return ({ log }) => ({
    settings: ['log.level'],
    apply: () => {
      if (isNodeLogger(logger)) logger.setLevel(log.level);
    },
  });
}

/** @returns false if a change of an engine instance needs a restart */
async function applyToStorage({ storage, engines }: ReloadTarget, now: Config): Promise<boolean> {
  const applyRules = (): void => storage.setPolicy(engines.policyOf(now), { protectData: true });
  const hasAllEngines = await engines.reloadEngines(now, applyRules);
  engines.configure(now);
  return hasAllEngines;
}

function differences(path: Path, before: Json | undefined, now: Json | undefined, skipped: Set<string>): string[] {
  const name = dotted(path);
  if (skipped.has(name) || name.startsWith('x-') || isDeepStrictEqual(before, now)) return [];
  if (!isObject(before) || !isObject(now)) return [name];
  return Object.keys({ ...before, ...now }).flatMap((key) =>
    differences([...path, key], before[key], now[key], skipped),
  );
}
