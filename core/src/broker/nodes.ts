/** Remote calls between brokers on different nodes. Use `StorageAdapter.ownerOf` to find the node that owns a shard. */
export interface Nodes {
  /**
   * Calls a service on another node or on this one. An error thrown by the handler is rethrown here; anything other
   * than a storage error arrives as IO_ERROR.
   * @throws NODE_DOWN: the call was not executed; TIMEOUT, ABORTED with outcome `unknown`: it may have been executed;
   * NOT_SUPPORTED: the node is running, and has no such service
   */
  call(node: number, service: string, request: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /**
   * Like `call` with the concatenation of `parts`, but without copying them. They must stay unchanged until the call
   * has succeeded. After a failure they may still be in a socket's queue, so their memory must not be reused.
   */
  callWithParts(
    node: number,
    service: string,
    parts: readonly Uint8Array[],
    options?: CallOptions,
  ): Promise<Uint8Array>;
  /**
   * Registers the handler for a service; `from` is the calling node. A name can be registered only once, so prefix it
   * with the broker's name (`mqtt.takeover`).
   * @returns a function that unregisters the handler
   */
  serve(service: string, handler: (request: Uint8Array, from: number) => Promise<Uint8Array>): () => void;
  /**
   * Like `serve`, but the request's memory is reused once the handler has resolved. Neither the handler nor its
   * response may refer to the request afterwards.
   */
  serveBorrowed(service: string, handler: (request: Uint8Array, from: number) => Promise<Uint8Array>): () => void;
}

export interface CallOptions {
  /** 10 s by default. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /**
   * The engine instance that the request waits for. It gets its own connection, so that requests to a store that hangs
   * use up no other request's credit.
   */
  readonly instance?: string;
}

/** The state of Meta's Raft group. A standalone node is a group of one, in term 0. */
export interface MetaQuorum {
  readonly leader: number;
  readonly term: number;
  /** The index of the last committed entry. */
  readonly commit: number;
  readonly members: readonly MetaQuorumMember[];
}

export interface MetaQuorumMember {
  /** The node id. */
  readonly id: number;
  readonly isVoter: boolean;
  readonly address?: { readonly host: string; readonly port: number };
  /** The index of the last committed entry that the member has stored, if known. */
  readonly replicated?: number;
  /** Whether the member has recently responded to the leader, if known. */
  readonly isActive?: boolean;
}
