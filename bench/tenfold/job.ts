import assert from 'node:assert/strict';
import type { Ports, StartOptions } from '../../test/support/server-process.ts';

/** In this order. `restart` follows a kill -9 and a start, and uses everything once more. */
export const STEPS = ['make', 'write', 'read', 'list', 'restart', 'delete'] as const;

export type Steps = Readonly<Record<(typeof STEPS)[number], () => Promise<unknown>>>;

export interface Job {
  /** Of which there are `usual` many. */
  readonly what: string;
  readonly usual: number;
  readonly node?: Omit<StartOptions, 'data'>;
  /** Each step throws when the node has refused or lost something. */
  steps(count: number, ports: () => Ports): Steps;
}

export const AT_ONCE = 16;

/** For 0 up to `count`, `lanes` at a time. */
export async function each(
  count: number,
  work: (at: number, lane: number) => Promise<unknown>,
  lanes: number = AT_ONCE,
): Promise<void> {
  let next = 0;
  await Promise.all(
    Array.from({ length: lanes }, async (_, lane) => {
      while (next < count) await work(next++, lane);
    }),
  );
}

/** As operators and their monitoring do. */
export async function lookAt({ admin }: Ports, ...paths: readonly string[]): Promise<void> {
  for (const path of [...paths, '/metrics']) {
    const answer = await fetch(`http://127.0.0.1:${admin}${path}`);
    const text = await answer.text();
    assert(answer.ok, `${path}: ${text.slice(0, 300)}`);
  }
}
