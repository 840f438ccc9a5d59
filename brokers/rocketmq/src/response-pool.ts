/** A client with less unread output counts as keeping up. */
export const MIN_BACKLOG_BYTES = 65_536;

/** The running reads and unread output of all connections, of both protocols. */
export class ResponsePool {
  readonly limit: number;
  /** The connections that may hold something. */
  readonly holders: Set<{ readonly bytes: number }> = new Set();

  constructor(limit: number) {
    this.limit = limit;
  }

  readonly used = (): number => {
    let used = 0;
    for (const holder of this.holders)
      if (holder.bytes === 0) this.holders.delete(holder);
      else used += holder.bytes;
    return used;
  };
}
