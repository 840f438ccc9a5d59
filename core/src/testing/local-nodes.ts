import type { CallOptions, Nodes } from '../broker.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';

type Handler = Parameters<Nodes['serve']>[1];

/** Nodes of a cluster within one process, for tests of brokers: `of(1)` and `of(2)` reach each other. */
export class LocalNodes {
  readonly #clock: Clock;
  readonly #services = new Map<number, Map<string, Handler>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  of(node: number): Nodes {
    const services = this.#services.get(node) ?? new Map<string, Handler>();
    this.#services.set(node, services);
    const serve: Nodes['serve'] = (service, handler) => {
      if (services.has(service)) throw new StorageError('INVALID_ARGUMENT', `${service} is served already`);
      services.set(service, handler);
      return () => void services.delete(service);
    };
    return {
      call: (to, service, request, options) => this.#call(node, to, service, request, options),
      callWithParts: (to, service, parts, options) => this.#call(node, to, service, Buffer.concat(parts), options),
      serve,
      serveBorrowed: serve,
    };
  }

  /** Stops a node. Calls to it fail immediately. */
  stop(node: number): void {
    this.#services.delete(node);
  }

  async #call(
    from: number,
    to: number,
    service: string,
    request: Uint8Array,
    { timeoutMs = 10_000, signal }: CallOptions = {},
  ): Promise<Uint8Array> {
    if (signal?.aborted) throw new StorageError('ABORTED', 'the call was aborted', { where: service });
    const services = this.#services.get(to);
    if (services === undefined) throw new StorageError('NODE_DOWN', `node ${to} cannot be reached`, { where: service });
    const handler = services.get(service);
    if (handler === undefined)
      throw new StorageError('NOT_SUPPORTED', `node ${to} does not serve this`, { where: service });
    return new Promise((resolve, reject) => {
      const timer = this.#clock.timer(timeoutMs, () =>
        reject(new StorageError('TIMEOUT', `node ${to} has not answered in ${timeoutMs} ms`, { where: service })),
      );
      const abort = (): void =>
        reject(new StorageError('ABORTED', 'the call was aborted', { where: service, outcome: 'unknown' }));
      signal?.addEventListener('abort', abort);
      // each side gets its own copy of the bytes, as over a network
      Promise.resolve()
        .then(() => handler(Uint8Array.from(request), from))
        .then((answer) => resolve(Uint8Array.from(answer)))
        .catch((error: unknown) =>
          reject(
            isStorageError(error)
              ? error
              : new StorageError('IO_ERROR', `node ${to} failed: ${error}`, { where: service }),
          ),
        )
        .finally(() => {
          timer.cancel();
          signal?.removeEventListener('abort', abort);
        });
    });
  }
}
