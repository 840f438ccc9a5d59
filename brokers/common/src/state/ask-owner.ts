import type { Clock, Nodes } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';

/** How often to check that the called node is still the owner. */
const POLL_INTERVAL_MS = 500;

export interface OwnerQuestion {
  readonly nodes: Nodes;
  readonly clock: Clock;
  readonly service: string;
  /** The current owner, as far as this node knows. */
  owner(): number;
}

/** Resolves to `undefined` if the owner changed during the call. @throws as {@link Nodes.call} */
export async function askOwner(
  { nodes, clock, service, owner }: OwnerQuestion,
  request: Uint8Array,
): Promise<Uint8Array | undefined> {
  const node = owner();
  const over = new AbortController();
  try {
    const answer = nodes.call(node, service, request, { signal: over.signal });
    while (!(await settlesWithin(clock, POLL_INTERVAL_MS, answer))) if (owner() !== node) return undefined;
    return await answer;
  } finally {
    over.abort();
  }
}
