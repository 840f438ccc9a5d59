import type { EngineHealth, Listener } from '@robustmq/core';
import { isUnhealthy } from '@robustmq/core/internal/cli';
import type { StorageStatus } from '@robustmq/core/internal/engine';
import type { Problem } from '@robustmq/core/internal/runtime';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { LevelMeta } from '@robustmq/meta';
import type { MemoryStatus } from '../memory/memory-account.ts';
import type { FormatStatus } from './format-status.ts';

export type Phase = 'starting' | 'running' | 'draining' | 'failed';

export interface NodeStatus {
  readonly ready: boolean;
  readonly phase: Phase;
  readonly version: string;
  /** The full git commit, if it is known. */
  readonly commit?: string;
  /** Absent until Meta is open. */
  readonly format?: FormatStatus;
  readonly pid: number;
  readonly nodeId: number;
  readonly clusterId: string | undefined;
  readonly data: string;
  readonly uptimeMs: number;
  /** Only in `/status.json`. */
  readonly memory?: MemoryStatus;
  /** Only in `/status.json`. */
  readonly backup?: BackupStatus;
  readonly listeners: readonly Listener[];
  readonly engines: StorageStatus['engines'];
  readonly loops: StorageStatus['loops'];
  /** Problems that need an operator; empty when the node is healthy. */
  readonly problems: readonly Problem[];
  /** Issues that need attention, although the node still serves its topics. */
  readonly warnings: readonly Problem[];
}

/** What would be lost if every disk died now. */
export interface BackupStatus {
  /** Absent if everything would be lost, or if the node could not tell. */
  readonly lossMs?: number;
  /** Whether scheduled snapshots need attention. */
  readonly isAtRisk: boolean;
  /** Deleted records that stores keep for scheduled snapshots, if any. */
  readonly keptBytes?: number;
  /** The answer in words. It names no topic and no error of a store. */
  readonly detail: string;
}

/** The text form of a problem, used wherever one is displayed. */
export function problemText({ code, where, detail }: Problem): string {
  return `${code} ${where}: ${detail}`;
}

/** Assembles the state that `/readyz` reports from the node's components. */
export class Readiness {
  phase: Phase = 'starting';
  /** The current startup step. */
  step = 'the node';
  storage: InternalStorage | undefined;
  meta: Pick<LevelMeta, 'health'> | undefined;
  deletion: { readonly warnings: readonly Problem[] } | undefined;
  engines: ReadonlyMap<string, { readonly health: EngineHealth }> = new Map();
  listeners: () => readonly Listener[] = () => [];
  backup: (() => Promise<BackupStatus>) | undefined;
  /** Further sources of warnings. */
  readonly warningSources: (() => readonly Problem[])[] = [];
  #failure: Problem | undefined;

  /** Marks the node as permanently failed, after an unrecoverable error. */
  fail(detail: string): void {
    this.phase = 'failed';
    this.#failure ??= { code: 'NODE_FAILED', where: 'process', detail };
  }

  get(): {
    ready: boolean;
    problems: readonly Problem[];
    warnings: readonly Problem[];
    engines: StorageStatus['engines'];
    loops: StorageStatus['loops'];
  } {
    const storage = this.storage?.status();
    const problems = this.#phaseProblems();
    const meta = this.meta?.health();
    if (meta?.status === 'failed') problems.push({ code: 'META_UNAVAILABLE', where: 'meta', detail: meta.detail });
    const engines = storage?.engines ?? [];
    const full = new Set(engines.filter(({ health }) => health.status === 'full').map(({ instance }) => instance));
    for (const problem of storage?.problems ?? [])
      problems.push(full.has(problem.where) ? { ...problem, code: 'DISK_FULL' } : problem);
    const warnings = [...(this.deletion?.warnings ?? []), ...(storage?.warnings ?? [])];
    const isReported = (instance: string): boolean =>
      [...problems, ...warnings].some(({ where }) => where.includes(instance));
    for (const { instance, health } of engines)
      if (isUnhealthy(health) && !isReported(instance))
        problems.push({
          code: health.status === 'full' ? 'DISK_FULL' : 'ENGINE_UNHEALTHY',
          where: instance,
          detail: health.detail,
        });
    warnings.push(...(storage?.notices ?? []));
    for (const warning of this.listeners().flatMap((listener) => listener.certificateWarnings?.() ?? []))
      warnings.push({ code: 'CERTIFICATE_EXPIRES', ...warning });
    warnings.push(...this.warningSources.flatMap((source) => source()));
    const ready = this.phase === 'running' && problems.length === 0 && (storage?.ready ?? false);
    return { ready, problems, warnings, engines, loops: storage?.loops ?? [] };
  }

  /**
   * What `/readyz/node` reports: the problems of this process alone. A member finishes starting only after it has
   * caught up with Meta's log and registered as up, so a rolling update that waits for this keeps both quorums.
   */
  nodeProblems(): readonly Problem[] {
    return [...this.#phaseProblems(), ...(this.storage?.nodeProblems() ?? [])];
  }

  /** What `/livez` reports: the failures that only a restart cures. `where` is `process`, `meta` or `engine`. */
  failures(): Problem[] {
    const code = 'NODE_FAILED';
    const failures = this.#failure === undefined ? [] : [this.#failure];
    const meta = this.meta?.health();
    if (meta?.needsRestart === true) failures.push({ code, where: 'meta', detail: meta.detail });
    for (const [instance, { health }] of this.engines)
      if (health.needsRestart === true)
        failures.push({ code, where: 'engine', detail: `${instance}: ${health.detail}` });
    return failures;
  }

  #phaseProblems(): Problem[] {
    const problems = this.failures();
    if (this.phase === 'starting')
      problems.push({ code: 'NODE_STARTING', where: 'node', detail: `the node is starting: opening ${this.step}` });
    if (this.phase === 'draining')
      problems.push({ code: 'NODE_DRAINING', where: 'node', detail: 'the node is stopping: use another one' });
    return problems;
  }
}
