import type { Clock, Nodes } from '@robustmq/core';
import { BYTES_CODEC, Service } from '@robustmq/core/internal';

/** The service that {@link askOwner} calls, and how to find the node that owns it. */
export interface OwnerQuestion {
  readonly nodes: Nodes;
  readonly clock: Clock;
  readonly service: string;
  /** The current owner, as far as this node knows. */
  owner(): number;
}

/** Calls a service on the owner node. Resolves to `undefined` if the owner changes. @throws as {@link Nodes.call} */
export function askOwner(
  { nodes, clock, service, owner }: OwnerQuestion,
  request: Uint8Array,
): Promise<Uint8Array | undefined> {
  const codecs = { request: BYTES_CODEC, response: BYTES_CODEC };
  return new Service<Uint8Array, Uint8Array>(nodes, service, codecs).callOwner(clock, owner, request);
}
