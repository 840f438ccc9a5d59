import type { Clock } from '@robustmq/core';
import type { Tls } from './exchange.ts';
import type { DelegationToken } from './token.ts';

/** Returns the headers for a request, such as `Authorization` for SPNEGO. */
export type Authorize = (request: {
  readonly method: string;
  readonly url: string;
}) => Readonly<Record<string, string>> | Promise<Readonly<Record<string, string>>>;

export interface WebHdfsOptions {
  /** Each URL includes the API path. */
  readonly nameNodes: readonly URL[];
  /** The root directory of the store, which must be writable. */
  readonly path: string;
  readonly user: string | undefined;
  readonly token: DelegationToken | undefined;
  readonly authorize: Authorize | undefined;
  readonly tls: Tls;
  readonly nameNodeTimeoutMs: number;
  /** Timeout for one response from a DataNode, or for it to accept one chunk of a body. */
  readonly requestTimeoutMs: number;
  readonly clock: Clock;
}
