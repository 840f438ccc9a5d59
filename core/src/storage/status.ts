/** What `/readyz` and `status` report about the storage layer. */

import { Moves } from '../archive/moves/moves.ts';
import { isUnhealthy } from '../engine/health.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { StorageProblem, StorageStatus } from '../engine/status.ts';
import type { Loop } from '../runtime/async/loop.ts';
import { messageWithHint, type StorageError } from '../runtime/errors.ts';
import type { Problem } from '../runtime/problem.ts';
import { instancesOf } from '../settings/tiers.ts';
import type { ShardLog } from '../shard/log.ts';
import { exceededLimitWarnings } from '../topics/batch-limits.ts';
import { listOfTopics } from '../topics/policy-risks.ts';
import type { TopicTable } from '../topics/table.ts';

export interface StatusParts {
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly topics: TopicTable;
  readonly logs: Iterable<ShardLog>;
  readonly loops: readonly Loop[];
  /** Instances that hold segments and are not configured, with the topics concerned. */
  readonly absent: ReadonlyMap<string, ReadonlySet<string>>;
  readonly draining: boolean;
  /** Set if this node has stopped serving, with the reason. */
  readonly replaced?: StorageError | undefined;
  /** What is wrong with the cluster. */
  readonly cluster?: readonly StorageProblem[];
  /** Why this node cannot serve as a member of its cluster. */
  readonly impaired?: readonly StorageProblem[];
}

/** The prefix of the names of manifest loops. Each waits for one store, which does not make the node unready. */
export const MANIFEST_LOOP = 'manifests ';
const MAX_TOPIC_WARNINGS = 20;

/** Ready means that this node's shards can be written and read. Archive delays and other nodes cause warnings. */
export function storageStatus(parts: StatusParts): StorageStatus {
  const problems: StorageProblem[] = [...(parts.impaired ?? [])];
  const warnings: StorageProblem[] = [...(parts.cluster ?? [])];
  const { replaced } = parts;
  if (replaced !== undefined)
    problems.push({ code: replaced.code, where: 'cluster', detail: messageWithHint(replaced) });
  const limitOf = (instance: string): number | undefined => parts.engines.get(instance)?.capabilities.maxBatchBytes;
  const tooLarge = new Map<string, string>();
  for (const log of parts.logs) {
    const [{ topic }, { failure }] = [log, log.part(Moves)];
    if (failure?.error.code === 'BATCH_TOO_LARGE' && instancesOf(topic.settings).includes(failure.to))
      tooLarge.set(topic.name, `a segment cannot move to ${failure.to}: ${failure.error.message}`);
    if (log.index === 0) {
      for (const warning of exceededLimitWarnings(topic, limitOf)) tooLarge.set(topic.name, warning);
    }
    const { error } = log;
    if (error !== undefined) problems.push({ code: error.code, where: log.where, detail: messageWithHint(error) });
  }
  for (const [where, detail] of [...tooLarge].slice(0, MAX_TOPIC_WARNINGS))
    warnings.push({ code: 'BATCH_TOO_LARGE', where, detail });
  const written = new Set([parts.topics.policy.defaults.engine, ...parts.topics.engineUses.keys()]);
  for (const [instance, topics] of missingInstances(parts)) problems.push(absentEngine(instance, [...topics]));
  const engines = [...parts.engines.values()].map((instance) => ({
    instance: instance.name,
    use: instance.definition.name,
    health: instance.health,
  }));
  for (const { instance, health } of engines)
    if (isUnhealthy(health))
      (written.has(instance) ? problems : warnings).push({
        code: 'ENGINE_UNHEALTHY',
        where: instance,
        detail: health.detail,
      });
  const notices: Problem[] = [];
  for (const { instance, health } of engines)
    for (const detail of health.warnings ?? []) notices.push({ code: 'STORE_AT_RISK', where: instance, detail });
  const loops = parts.loops.map((loop) => ({
    name: loop.name,
    lastProgressMs: loop.sinceProgressMs,
    healthy: loop.healthy,
  }));
  for (const loop of loops)
    if (!loop.healthy)
      (loop.name.startsWith(MANIFEST_LOOP) ? warnings : problems).push({
        code: 'LOOP_STUCK',
        where: loop.name,
        detail: `no progress for ${Math.round(loop.lastProgressMs / 1000)} s`,
      });
  return { ready: problems.length === 0 && !parts.draining, problems, warnings, notices, engines, loops };
}

export function absentEngine(instance: string, topics: readonly string[]): StorageProblem {
  return {
    code: 'ENGINE_UNKNOWN',
    where: instance,
    detail: `the configuration has no engines.${instance}, which topics need: ${listOfTopics(topics)}. Put it back, or give up the data stored there: robust-server topic recover TOPIC --accept-loss. If it was added with \`engines add\`, correct its template under engineTemplates instead`,
  };
}

/** The instances that are needed and not configured, with the topics that need them. */
function missingInstances({ absent, engines, topics }: StatusParts): ReadonlyMap<string, ReadonlySet<string>> {
  if ([...topics.instanceUses.keys()].every((instance) => engines.has(instance))) return absent;
  const missing = new Map([...absent].map(([instance, names]) => [instance, new Set(names)]));
  for (const { name, settings } of topics.all())
    for (const instance of instancesOf(settings))
      if (!engines.has(instance)) missing.set(instance, (missing.get(instance) ?? new Set()).add(name));
  return missing;
}
