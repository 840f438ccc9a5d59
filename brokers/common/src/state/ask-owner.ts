import type { Clock, Nodes } from '@robustmq/core';
import { BYTES_CODEC, Service } from '@robustmq/core/internal';

export interface OwnerQuestion {
  readonly nodes: Nodes;
  readonly clock: Clock;
  readonly service: string;
  /** The current owner, as far as this node knows. */
  owner(): number;
}

/** Resolves to `undefined` if the owner changed during the call. @throws as {@link Nodes.call} */
export function askOwner(
  { nodes, clock, service, owner }: OwnerQuestion,
  request: Uint8Array,
): Promise<Uint8Array | undefined> {
  const codecs = { request: BYTES_CODEC, response: BYTES_CODEC };
  return new Service<Uint8Array, Uint8Array>(nodes, service, codecs).callOwner(clock, owner, request);
}
