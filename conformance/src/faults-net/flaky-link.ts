/**
 * A connection to a service into which a test can inject faults, one request at a time. {@link flakyProxy} implements
 * it.
 */
export interface FlakyLink {
  /** Requests seen so far. */
  readonly requests: number;
  /** Requests that are held back or still unanswered after being released, plus replies that are held back. */
  readonly held: number;
  /** Requests that were held back and have been answered since. */
  readonly arrived: number;
  /**
   * Injects a fault into the `nth` request from now (1 is the next). Only one fault is armed at a time.
   * @returns a function that counts how often it was triggered
   */
  fail(nth: number, fault: LinkFault): () => number;
  /** Stops injecting faults and releases whatever is held. */
  heal(): void;
}

export interface LinkFault {
  /**
   * - `refuse`: the connection closes before any of the request arrives.
   * - `cut`: it closes in the middle of the request.
   * - `drop-reply`: the service receives the request, and its reply is lost with the connection.
   * - `delay`: the reply arrives late.
   * - `delay-request`: the request arrives late, even if its sender has abandoned it or is gone.
   */
  readonly how: 'refuse' | 'cut' | 'drop-reply' | 'delay' | 'delay-request';
  /** Length of the delay. By default it lasts until `heal`. */
  readonly forMs?: number;
  /** Repeats the fault at this interval of requests. */
  readonly every?: number;
  /** @internal Replaces `how`: answers with this status, or truncates the reply. Other protocols are left alone. */
  readonly http?: number | 'truncate';
  /** @internal Called when `http` takes effect. */
  onHttp?(): void;
  /** @internal The request waits for this, and is then hit by the fault. */
  beforeRequest?(): Promise<void>;
  /** @internal The reply waits for this, and is then hit by the fault. `breakOthers` ends the other connections. */
  beforeReply?(breakOthers: () => void): Promise<void>;
}
