import { StorageError } from '@robustmq/core';
import type { Body } from './frame.ts';

/** The context of an incoming call. */
export interface Call {
  /** The session of the calling process. */
  readonly session: string;
  /** Aborted when the caller no longer waits for the response. */
  readonly signal: AbortSignal;
  /**
   * Reserves credit for a response of this size, waiting if necessary. Call it before reading large data into memory.
   * @param instance the engine instance to read from. Each has its own credit, since its store may hang
   */
  room(bytes: number, instance?: string): Promise<void>;
}

export type Handler = (request: Uint8Array, from: number, call: Call) => Promise<Body>;
/** Handles one-way messages. Must not throw. */
export type Receiver = (message: Uint8Array, from: number) => void;

/** The services that this node provides, by name. */
export class Services {
  readonly #handlers = new Map<string, Handler>();
  readonly #receivers = new Map<string, Receiver>();
  readonly #borrowing = new WeakSet<Handler>();
  readonly #isRunning: () => boolean;

  /** @param isRunning false while the node starts or stops, when a missing service says nothing about its version */
  constructor(isRunning: () => boolean = () => true) {
    this.#isRunning = isRunning;
  }

  serve(service: string, handler: Handler): () => void {
    return register(this.#handlers, service, handler);
  }

  /** Like {@link serve}, for a handler that gives its requests back to `receivePool`. */
  serveBorrowed(service: string, handler: Handler): () => void {
    this.#borrowing.add(handler);
    return this.serve(service, handler);
  }

  isBorrowed(service: string): boolean {
    const handler = this.#handlers.get(service);
    return handler !== undefined && this.#borrowing.has(handler);
  }

  receive(service: string, receiver: Receiver): () => void {
    return register(this.#receivers, service, receiver);
  }

  /** @throws NOT_SUPPORTED, NODE_DOWN, or the handler's error */
  async answer(service: string, request: Uint8Array, from: number, call: Call): Promise<Body> {
    const handler = this.#handlers.get(service);
    if (handler !== undefined) return handler(request, from, call);
    const where = { where: service };
    if (!this.#isRunning()) throw new StorageError('NODE_DOWN', 'the node is starting or stopping', where);
    const why = 'it runs another version or has other settings';
    throw new StorageError('NOT_SUPPORTED', `the node does not provide this service: ${why}`, where);
  }

  /** Delivers a one-way message. It is dropped if there is no receiver. */
  take(service: string, message: Uint8Array, from: number): void {
    this.#receivers.get(service)?.(message, from);
  }
}

function register<T>(all: Map<string, T>, name: string, one: T): () => void {
  if (all.has(name)) throw new StorageError('INVALID_ARGUMENT', 'the service is already registered', { where: name });
  all.set(name, one);
  return () => void all.delete(name);
}
