import {
  type Clock,
  type EngineContext,
  type EngineHealth,
  noopMetrics,
  silentLogger,
  systemClock,
} from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { openSegmentStore } from '../src/open.ts';
import type { SegmentStoreSettings } from '../src/settings.ts';
import type { SegmentStore } from '../src/store.ts';
import type { MemoryDisk } from './memory-disk.ts';

/** Settings with small log files, none of which is prepared in advance unless a test asks for it. */
export const TINY_SETTINGS: Partial<SegmentStoreSettings> = {
  walFileBytes: 72 * 1024,
  walFiles: 6,
  ringBytes: 64 * 1024,
  checkpointBytes: 1 << 30,
  reserveBytes: 0,
  tailBytes: 1024 * 1024,
  indexIntervalBytes: 4096,
  maxOpenFiles: 16,
};

export interface InMemoryEngine {
  readonly engine: SegmentStore;
  readonly health: EngineHealth[];
  /** The number of directory locks held. */
  readonly locks: { held: number };
  readonly logged: string[];
  readonly groups: { written: number };
}

/**
 * Opens the engine on an in-memory disk: it starts in a millisecond, and every step can fail. The test must replace the
 * log's worker thread: `vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'))`.
 */
export async function openInMemory(
  disk: MemoryDisk,
  options: {
    readonly config?: Partial<SegmentStoreSettings>;
    readonly clock?: Clock;
    readonly locks?: { held: number };
    readonly logged?: string[];
    readonly seed?: number;
    readonly holdsCopies?: boolean;
    readonly context?: Partial<Pick<EngineContext, 'fs' | 'metrics'>>;
  } = {},
): Promise<InMemoryEngine> {
  const health: EngineHealth[] = [];
  const { locks = { held: 0 }, logged = [], clock = systemClock } = options;
  const log = (level: string) => (_: unknown, message?: string) => void logged.push(`${level}: ${message}`);
  const groups = { written: 0 };
  const ctx = {
    instance: 'test',
    dir: '/r',
    config: { ...TINY_SETTINGS, ...options.config },
    fs: disk.fs,
    lock: async () => {
      locks.held++;
      return { release: async () => void locks.held-- };
    },
    clock,
    random: new SeededRandom(options.seed ?? 1),
    logger: { ...silentLogger, error: log('error'), warn: log('warn'), info: log('info') },
    metrics: noopMetrics,
    meta: new MemoryMeta(),
    health: (report) => health.push(report),
    signal: new AbortController().signal,
    node: 1,
    usage: () => {},
    ...options.context,
  };
  const engine = await openSegmentStore(ctx, {
    name: 'store',
    holdsCopies: options.holdsCopies,
    onGroup: () => void groups.written++,
  });
  return { engine, health, locks, logged, groups };
}
