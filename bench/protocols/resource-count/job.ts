import assert from 'node:assert/strict';
import type { Ports, StartOptions } from '../../../test/support/server-process.ts';

/**
 * The steps of every job, in the order they run. `restart` runs after the node has been killed with SIGKILL and started
 * again, and uses every resource once more.
 */
export const STEPS = ['make', 'write', 'read', 'list', 'restart', 'delete'] as const;

export type Steps = Readonly<Record<(typeof STEPS)[number], () => Promise<unknown>>>;

export interface Job {
  /** Describes the resources that `typicalCount` counts. */
  readonly what: string;
  readonly typicalCount: number;
  readonly node?: Omit<StartOptions, 'data'>;
  /** Each step throws if the node rejected or lost something. */
  steps(count: number, ports: () => Ports): Steps;
}

export const CONCURRENCY = 16;

/** Runs `work` for each index below `count`, `lanes` at a time. */
export async function each(
  count: number,
  work: (at: number, lane: number) => Promise<unknown>,
  lanes: number = CONCURRENCY,
): Promise<void> {
  let next = 0;
  await Promise.all(
    Array.from({ length: lanes }, async (_, lane) => {
      while (next < count) await work(next++, lane);
    }),
  );
}

/** Fetches the paths and `/metrics`, as operators and their monitoring do. */
export async function fetchAdminPages({ admin }: Ports, ...paths: readonly string[]): Promise<void> {
  for (const path of [...paths, '/metrics']) {
    const answer = await fetch(`http://127.0.0.1:${admin}${path}`);
    const text = await answer.text();
    assert(answer.ok, `${path}: ${text.slice(0, 300)}`);
  }
}
