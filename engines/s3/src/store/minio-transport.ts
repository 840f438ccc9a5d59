import type { AsyncLocalStorage } from 'node:async_hooks';
import type { request as httpRequest, IncomingMessage, RequestOptions } from 'node:http';
import type { Client } from 'minio';

export type ClientOptions = ConstructorParameters<typeof Client>[0];
type Transport = NonNullable<ClientOptions['transport']>;

/** Per-call data that bypasses the library on its way to and from the transport. */
export interface Exchange {
  readonly signal: AbortSignal;
  /** The status of the response. */
  status?: number;
}

/**
 * The library's HTTP transport. The library accepts no abort signal and its errors have no status, so both are passed
 * through async-local storage. The library also discards a response with a retryable status unread, together with its
 * connection, so such a status is hidden from it.
 */
export function transportOf(request: typeof httpRequest, exchanges: AsyncLocalStorage<Exchange>): Transport {
  const transport: Pick<Transport, 'request'> = {
    request: ((options: RequestOptions, answer: (response: IncomingMessage) => void) => {
      const exchange = exchanges.getStore();
      return request({ ...options, ...(exchange === undefined ? {} : { signal: exchange.signal }) }, (response) => {
        const { statusCode = 0 } = response;
        if (exchange !== undefined) exchange.status = statusCode;
        if (statusCode >= 500 || statusCode === 408 || statusCode === 429)
          response.statusCode = HIDDEN_STATUS_OFFSET + statusCode;
        answer(response);
      });
    }) as Transport['request'], // the only overload that the library uses
  };
  return transport as Transport; // `request` is the only method that the library uses
}

const HIDDEN_STATUS_OFFSET = 1000;
