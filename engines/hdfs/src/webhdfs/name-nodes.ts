import { Agent as HttpAgent, type IncomingMessage, validateHeaderName, validateHeaderValue } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { type CallOptions, StoreError, withDeadline } from '@robustmq/engine-objects';
import { Exchange } from './exchange.ts';
import type { WebHdfsOptions } from './options.ts';
import { errorOf, isMissingData, isNotFound } from './responses.ts';
import { TOKEN_ERRORS } from './token.ts';

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';
export type Parameters = Readonly<Record<string, string | number | boolean | undefined>>;

/** Sends WebHDFS requests, and fails over between the NameNodes as client.ts describes. */
export class NameNodes {
  readonly #options: WebHdfsOptions;
  /** NameNodes keep connections alive, whereas a DataNode closes each one after its response. */
  readonly #agents = { http: new HttpAgent({ keepAlive: true }), https: new HttpsAgent({ keepAlive: true }) };
  /** Index of the NameNode that served the last request. */
  #preferred = 0;

  constructor(options: WebHdfsOptions) {
    this.#options = options;
  }

  async tryEach<T>(
    what: string,
    options: CallOptions,
    run: (base: URL, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { token } = this.#options;
    await token?.refresh();
    const { current = '' } = token ?? {};
    try {
      return await this.#tryEachNameNode(what, options, run);
    } catch (error) {
      const isRefused = error instanceof StoreError && TOKEN_ERRORS.has(error.trouble) && !error.mayBeApplied;
      if (token === undefined || !isRefused || !(await token.isRenewed(current))) throw error;
      return await this.#tryEachNameNode(what, options, run);
    }
  }

  url(base: URL, op: string, path: string, parameters: Parameters): URL {
    const url = new URL(base);
    url.pathname += path.split('/').map(encodeURIComponent).join('/');
    url.searchParams.set('op', op);
    const { user, token } = this.#options;
    if (user !== undefined) url.searchParams.set('user.name', user);
    if (token !== undefined) url.searchParams.set('delegation', token.current);
    for (const [name, value] of Object.entries(parameters))
      if (value !== undefined) url.searchParams.set(name, String(value));
    return url;
  }

  /** Sends a request without a body to a NameNode or a DataNode. */
  async request(method: Method, url: URL, what: string, signal: AbortSignal): Promise<IncomingMessage> {
    const headers = await this.headers(method, url);
    // the server may close an idle connection at any moment, so requests that change something never reuse one
    const reuseConnection = method === 'GET' && this.#options.nameNodes.some(({ host }) => host === url.host);
    const agent = reuseConnection ? (url.protocol === 'https:' ? this.#agents.https : this.#agents.http) : false;
    for (;;) {
      const exchange = new Exchange(url, {
        method,
        headers,
        agent,
        tls: this.#options.tls,
        what: `${what} at ${url.host}`,
      });
      const giveUp = (): void => exchange.destroy();
      signal.addEventListener('abort', giveUp, { once: true });
      if (signal.aborted) giveUp();
      try {
        const response = await exchange.end();
        response.once('close', () => signal.removeEventListener('abort', giveUp));
        return response;
      } catch (error) {
        signal.removeEventListener('abort', giveUp);
        // The server drops connections that have been idle for long, so retry if the request hit a closed one.
        if (!exchange.hitClosedConnection || signal.aborted) throw error;
      }
    }
  }

  async headers(method: string, { href }: URL): Promise<Readonly<Record<string, string>>> {
    const { authorize } = this.#options;
    if (authorize === undefined) return {};
    try {
      const headers = await authorize({ method, url: href });
      for (const [name, value] of Object.entries(headers)) {
        validateHeaderName(name);
        validateHeaderValue(name, value);
      }
      return headers;
    } catch (cause) {
      const why = errorMessage(cause);
      throw new StoreError('credentials', `authorize failed: ${why}`, { mayBeApplied: false, cause });
    }
  }

  close(): void {
    this.#agents.http.destroy();
    this.#agents.https.destroy();
  }

  async #tryEachNameNode<T>(
    what: string,
    options: CallOptions,
    run: (base: URL, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { signal } = options;
    const { nameNodes, nameNodeTimeoutMs, clock } = this.#options;
    let failure: StoreError | undefined;
    let mayBeApplied = false;
    let notFound: { readonly index: number; readonly said: T | StoreError } | undefined;
    const first = this.#preferred;
    for (let turn = 0; turn < nameNodes.length; turn++) {
      const index = (first + turn) % nameNodes.length;
      const base = nameNodes[index];
      if (base === undefined) break;
      try {
        const value = await withDeadline(
          clock,
          nameNodeTimeoutMs,
          { what: `${what} at ${base.host}`, signal },
          async (abort) => await run(base, abort),
        );
        if (value === false) {
          notFound ??= { index, said: value };
          continue;
        }
        this.#preferred = index;
        return value;
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        // an Observer NameNode may also not know yet about a file or an append to it
        if (isMissingData(error)) {
          notFound ??= { index, said: error };
          if (signal?.aborted === true) break;
          continue;
        }
        mayBeApplied ||= error.mayBeApplied;
        const shouldFailOver = FAILOVER_ERRORS.has(error.trouble);
        if (failure === undefined || !shouldFailOver || errorRank(error) > errorRank(failure)) failure = error;
        if (signal?.aborted === true) break;
        if (shouldFailOver) continue;
        this.#preferred = index;
        notFound = undefined;
        break;
      }
    }
    const allResponded = failure === undefined || failure.trouble === 'not-active';
    if (notFound !== undefined && (allResponded || (await this.#canWrite(nameNodes[notFound.index], options)))) {
      this.#preferred = notFound.index;
      if (!(notFound.said instanceof StoreError)) return notFound.said;
      failure = notFound.said;
    }
    if (failure === undefined)
      throw new StoreError('refused', `${what}: no NameNode is configured`, { mayBeApplied: false });
    if (failure.mayBeApplied === mayBeApplied) throw failure;
    const { trouble, message, code, status } = failure;
    throw new StoreError(trouble, message, { mayBeApplied, code, status, cause: failure });
  }

  /**
   * Checks that a NameNode is really active by making it write a directory's modification time. HDFS's edit journal
   * rejects the write if the NameNode only believes that it is active.
   */
  async #canWrite(base: URL | undefined, options: CallOptions): Promise<boolean> {
    const { clock, nameNodeTimeoutMs, path } = this.#options;
    if (base === undefined) return false;
    const what = `SETTIMES ${path} at ${base.host}`;
    try {
      return await withDeadline(clock, nameNodeTimeoutMs, { what, ...options }, async (abort) => {
        // use the nearest directory that exists
        for (let directory = path; ; directory = parentOf(directory)) {
          const time = { modificationtime: Math.floor(clock.wall()) };
          const response = await this.request('PUT', this.url(base, 'SETTIMES', directory, time), what, abort);
          if (response.statusCode === 200) {
            response.destroy();
            return true;
          }
          if (directory === '/' || !isNotFound(await errorOf(response, what))) return false;
        }
      });
    } catch (error) {
      if (error instanceof StoreError) return false;
      throw error;
    }
  }
}

export function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || '/';
}

/**
 * Errors after which the next NameNode is tried: this one is standby, down, unresponsive, or starting up and not yet
 * aware of any DataNode.
 */
const FAILOVER_ERRORS: ReadonlySet<string> = new Set(['not-active', 'unreachable', 'timeout', 'server']);

/**
 * Ranks errors by how informative they are. From lowest to highest: a standby NameNode, an unreachable one, and one
 * that reports the cause.
 */
function errorRank({ trouble }: StoreError): number {
  if (trouble === 'not-active') return 0;
  return trouble === 'server' ? 2 : 1;
}
