import type { Principal } from './access.ts';

export interface HttpRoute {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** Begins with `/api/`, as in `/api/stomp/queues/{name}`. `{name}` matches one path segment. */
  readonly path: string;
  readonly summary: string;
  /** The client is already authenticated. The handler must check its permissions. */
  handle(request: HttpRequest): Promise<HttpResponse>;
}

export interface HttpRequest {
  readonly principal: Principal;
  readonly params: Readonly<Record<string, string>>;
  readonly query: Readonly<Record<string, string>>;
  /** By lower-case name, without `authorization`, `proxy-authorization` and `cookie`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Parsed JSON; undefined without a body. */
  readonly body: unknown;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** Sent as JSON. */
  readonly body?: object;
}
