import { type Meta, StorageError } from '@robustmq/core';

/**
 * A Meta call from a child to its parent. Requests and replies are plain data, so they can be sent between processes.
 */
export interface MetaRequest {
  readonly request: number;
  readonly call: 'get' | 'list' | 'commit' | 'commitEach';
  readonly argument: unknown;
}

export type MetaReply = { readonly request: number } & ({ readonly value: unknown } | { readonly error: string });

type Send = (message: MetaRequest) => void;

/** Meta client for a process that may be killed at any moment. The data is kept by the parent. */
export class RemoteMeta implements Meta {
  readonly #send: Send;
  readonly #waiting = new Map<number, { resolve(value: never): void; reject(error: Error): void }>();
  #requests = 0;

  constructor(send: Send) {
    this.#send = send;
  }

  get: Meta['get'] = (key) => this.#call('get', key);
  list: Meta['list'] = (options) => this.#call('list', options);
  commit: Meta['commit'] = (mutation) => this.#call('commit', mutation);
  commitEach: Meta['commitEach'] = (mutations) => this.#call('commitEach', mutations);

  async *watch(options: Parameters<Meta['watch']>[0]): ReturnType<Meta['watch']> {
    // only this process writes under this prefix, so there is nothing to report
    await new Promise<void>((resolve) => {
      if (options.signal.aborted) resolve();
      else options.signal.addEventListener('abort', () => resolve(), { once: true });
    });
    yield* [];
  }

  heard(reply: MetaReply): void {
    const waiting = this.#waiting.get(reply.request);
    this.#waiting.delete(reply.request);
    if ('error' in reply) waiting?.reject(new StorageError('META_UNAVAILABLE', reply.error));
    else waiting?.resolve(reply.value as never); // the result of the same call on the parent's Meta
  }

  #call<T>(call: MetaRequest['call'], argument: unknown): Promise<T> {
    const request = this.#requests++;
    return new Promise<T>((resolve, reject) => {
      this.#waiting.set(request, { resolve, reject });
      this.#send({ request, call, argument });
    });
  }
}

/** Executes a child's request on the parent's Meta. */
export async function serveMeta(meta: Meta, { request, call, argument }: MetaRequest): Promise<MetaReply> {
  try {
    // the child's `RemoteMeta` sends the matching argument for each call
    const method = meta[call].bind(meta) as (argument: unknown) => Promise<unknown>;
    return { request, value: await method(argument) };
  } catch (error) {
    return { request, error: error instanceof Error ? error.message : String(error) };
  }
}
