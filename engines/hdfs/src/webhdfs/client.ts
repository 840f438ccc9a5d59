/**
 * A WebHDFS client with the operations that this engine needs. Each call makes one attempt, but moves on to the next
 * NameNode if one is standby or down. "Not found" is trusted only once every NameNode has answered and none has the
 * file: a NameNode that wakes up after a failover considers itself active until its next write, and does not know the
 * files created since. If another NameNode does not answer, the one that reported "not found" must first prove that it
 * can write. Throws only StoreError.
 */

import { Agent as HttpAgent, type IncomingMessage, validateHeaderName, validateHeaderValue } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import type { Clock } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal';
import { type CallOptions, StoreError, withDeadline } from '@robustmq/engine-objects';
import { bodyOf, Exchange, type Tls } from './exchange.ts';
import { ExcludedDataNodes } from './excluded.ts';
import { type RemoteException, remoteError } from './remote-error.ts';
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

export interface FileStatus {
  readonly pathSuffix: string;
  readonly type: 'FILE' | 'DIRECTORY';
  readonly length: number;
  readonly modificationTime: number;
  /** The file is erasure coded and does not support appends. */
  readonly ecBit?: boolean;
}

export interface CreateOptions extends CallOptions {
  /** Creates a replicated file even in an erasure-coded directory. Requires Hadoop 3; HttpFS ignores it. */
  readonly replicated?: boolean;
}

/** Any JSON object. Its fields must be validated before use. */
interface JsonResponse {
  readonly isEmpty?: true;
  readonly FileStatus?: unknown;
  readonly FileStatuses?: { readonly FileStatus?: unknown };
  readonly boolean?: unknown;
  readonly XAttrs?: unknown;
}

type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';
type Parameters = Readonly<Record<string, string | number | boolean | undefined>>;

/** Size limit of a directory listing, enough for tens of thousands of files. A larger one takes seconds to parse. */
const MAX_LIST_BYTES = 16 * 1024 * 1024;
const MAX_RESPONSE_BYTES = 256 * 1024;
const WRITE_BYTES = 4 * 1024 * 1024;

export class WebHdfs {
  readonly #options: WebHdfsOptions;
  /** NameNodes keep connections alive, whereas a DataNode closes each one after its response. */
  readonly #agents = { http: new HttpAgent({ keepAlive: true }), https: new HttpsAgent({ keepAlive: true }) };
  readonly #excluded: ExcludedDataNodes;
  /** Index of the NameNode that served the last request. */
  #preferred = 0;

  constructor(options: WebHdfsOptions) {
    this.#options = options;
    this.#excluded = new ExcludedDataNodes(options.clock);
  }

  get where(): string {
    return this.#options.nameNodes.map(({ origin }) => origin).join(', ');
  }

  async status(path: string, options: CallOptions): Promise<FileStatus | undefined> {
    try {
      return await this.#json('GET', 'GETFILESTATUS', path, {}, options, ({ FileStatus: found }) =>
        isStatus(found) ? found : undefined,
      );
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }

  /** Lists a directory in name order. Returns an empty list if the directory does not exist. */
  async list(path: string, options: CallOptions): Promise<readonly FileStatus[]> {
    try {
      return await this.#json('GET', 'LISTSTATUS', path, {}, options, ({ FileStatuses }) => {
        const found = FileStatuses?.FileStatus;
        return Array.isArray(found) && found.every(isStatus) ? found : undefined;
      });
    } catch (error) {
      if (isNotFound(error)) return [];
      throw error;
    }
  }

  async makeDirectory(path: string, options: CallOptions): Promise<void> {
    await this.#json('PUT', 'MKDIRS', path, {}, options, isDone);
  }

  /** @returns false if the source is missing, the destination exists, or the destination's directory is missing */
  async rename(from: string, to: string, options: CallOptions): Promise<boolean> {
    return await this.#json('PUT', 'RENAME', from, { destination: to }, options, isDone);
  }

  /**
   * Renames a file, overwriting the destination.
   * @throws not-found
   * @returns false if the file was not renamed: HttpFS ignores the overwrite option and treats this as an ordinary
   * rename
   */
  async replace(from: string, to: string, options: CallOptions): Promise<boolean> {
    const parameters = { destination: to, renameoptions: 'OVERWRITE' };
    return await this.#json('PUT', 'RENAME', from, parameters, options, (answer) => isEmpty(answer) ?? isDone(answer));
  }

  /** @returns false if the path did not exist */
  async delete(
    path: string,
    { recursive, ...options }: CallOptions & { readonly recursive: boolean },
  ): Promise<boolean> {
    return await this.#json('DELETE', 'DELETE', path, { recursive }, options, isDone);
  }

  async setAttribute(path: string, name: string, value: string, options: CallOptions): Promise<void> {
    // an earlier attempt whose response was lost may have set it already
    const attribute = { 'xattr.name': name, 'xattr.value': `"${value}"`, flag: 'CREATE,REPLACE' };
    await this.#json('PUT', 'SETXATTR', path, attribute, options, isEmpty);
  }

  /** @throws not-found if the file does not exist */
  async attribute(path: string, name: string, options: CallOptions): Promise<string | undefined> {
    const attributes = await this.#json('GET', 'GETXATTRS', path, { encoding: 'text' }, options, ({ XAttrs }) =>
      Array.isArray(XAttrs) && XAttrs.every(isAttribute) ? XAttrs : undefined,
    );
    return attributes.find((one) => one.name === name)?.value?.replaceAll('"', '');
  }

  /** Reads exactly `bytes` bytes from position `at`. @throws truncated if there are fewer */
  async read(path: string, at: number, bytes: number, { signal }: CallOptions): Promise<Uint8Array> {
    const what = `OPEN ${path}`;
    let dataNode: URL | undefined;
    const fetch = async (abort: AbortSignal): Promise<Uint8Array> => {
      const found = await this.#location('GET', 'OPEN', path, { offset: at, length: bytes }, { signal: abort });
      if (found instanceof URL) dataNode = found;
      const response = found instanceof URL ? await this.#request('GET', found, what, abort) : found;
      if (response.statusCode !== 200) throw await errorOf(response, what);
      const giveUp = (): void => void response.destroy();
      abort.addEventListener('abort', giveUp, { once: true });
      const body = await bodyOf(response, bytes, what);
      if (body.length === bytes) return body;
      throw new StoreError('truncated', `${what}: ${body.length} bytes from ${at}, not ${bytes}`, {
        mayBeApplied: false,
      });
    };
    try {
      return await withDeadline(this.#options.clock, this.#options.requestTimeoutMs, { what, signal }, fetch);
    } catch (error) {
      if (dataNode !== undefined) this.#failedAt(dataNode, error);
      throw error;
    }
  }

  /**
   * Creates a file for streaming writes. The file must not exist, and its directory must.
   * @throws not-found if the directory is missing, either immediately or when the write ends
   */
  async create(
    path: string,
    replication: number | undefined,
    { replicated, ...options }: CreateOptions,
  ): Promise<FileWrite> {
    const createflag = replicated === true ? 'CREATE,SHOULD_REPLICATE' : undefined;
    const parameters = { overwrite: false, createparent: false, replication, createflag };
    return await this.#write('PUT', 'CREATE', path, parameters, options);
  }

  /** Opens a file for appending. */
  async append(path: string, options: CallOptions): Promise<FileWrite> {
    return await this.#write('POST', 'APPEND', path, {}, options);
  }

  close(): void {
    this.#agents.http.destroy();
    this.#agents.https.destroy();
  }

  async #write(
    method: 'PUT' | 'POST',
    op: string,
    path: string,
    parameters: Parameters,
    options: CallOptions,
  ): Promise<FileWrite> {
    const what = `${op} ${path}`;
    const found = await this.#location(method, op, path, parameters, options);
    if (!(found instanceof URL)) {
      found.destroy();
      throw new StoreError('refused', `${what}: status ${found.statusCode} instead of a redirect to a DataNode`, {
        mayBeApplied: true,
      });
    }
    // HttpFS, which redirects to itself, would also create the directory
    if (op === 'CREATE' && found.searchParams.get('data') === 'true') {
      const directory = parentOf(path);
      if ((await this.status(directory, options)) === undefined)
        throw new StoreError('not-found', `${what}: ${directory} does not exist`, { mayBeApplied: false });
    }
    const { clock, nameNodeTimeoutMs, tls } = this.#options;
    const headers = await withDeadline(clock, nameNodeTimeoutMs, { what: `${what}: authorize`, ...options }, () =>
      this.#headers(method, found),
    );
    const exchange = new Exchange(found, {
      method,
      headers: { ...headers, 'content-type': 'application/octet-stream' },
      tls,
      agent: false,
      what: `${what} at ${found.host}`,
    });
    return new FileWrite(exchange, what, { ...this.#options, failed: (error) => this.#failedAt(found, error) });
  }

  #failedAt(location: URL, error: unknown): void {
    // HttpFS redirects to itself
    if (!this.#options.nameNodes.some(({ host }) => host === location.host)) this.#excluded.failed(location, error);
  }

  /**
   * Returns the URL to which the NameNode redirects a data request, or the response itself if a gateway does not
   * redirect.
   */
  #location(
    method: Method,
    op: string,
    path: string,
    parameters: Parameters,
    options: CallOptions,
  ): Promise<URL | IncomingMessage> {
    const ask = async (base: URL, signal: AbortSignal, excludedatanodes?: string): Promise<URL | IncomingMessage> => {
      const url = this.#url(base, op, path, { ...parameters, excludedatanodes });
      const response = await this.#request(method, url, `${op} ${path}`, signal);
      const { statusCode = 0, headers } = response;
      if (statusCode === 307 && headers.location !== undefined) {
        // drain the body to free the connection
        await bodyOf(response, MAX_RESPONSE_BYTES, op);
        const location = URL.parse(headers.location, base.href);
        if (location !== null && /^https?:$/.test(location.protocol)) return location;
        // the query string may contain a token
        const [to = ''] = headers.location.split(/[?#]/, 1);
        throw new StoreError('refused', `${op} ${path}: a redirect to ${to.slice(0, 200)}`, { mayBeApplied: false });
      }
      if (statusCode >= 300) throw await errorOf(response, `${op} ${path}`);
      return response;
    };
    return this.#eachNameNode(`${op} ${path}`, options, (base, signal) => {
      const excluded = this.#excluded.parameter;
      return ask(base, signal, excluded).catch((error: unknown) => {
        if (excluded === undefined || !(error instanceof StoreError) || error.trouble !== 'server') throw error;
        // the NameNode has no other DataNode, and the excluded ones may have recovered
        this.#excluded.clear();
        return ask(base, signal);
      });
    });
  }

  /** @param pick extracts the result from the response, or returns `undefined` if it is not a WebHDFS response */
  #json<T>(
    method: Method,
    op: string,
    path: string,
    parameters: Parameters,
    options: CallOptions,
    pick: (answer: JsonResponse) => T | undefined,
  ): Promise<T> {
    const what = `${op} ${path}`;
    return this.#eachNameNode(what, options, async (base, signal) => {
      const response = await this.#request(method, this.#url(base, op, path, parameters), what, signal);
      if (response.statusCode !== 200) throw await errorOf(response, what);
      const body = await bodyOf(response, op === 'LISTSTATUS' ? MAX_LIST_BYTES : MAX_RESPONSE_BYTES, what);
      const picked = pick(parseResponse(body));
      if (picked !== undefined) return picked;
      throw new StoreError('refused', `${what} at ${base.host}: not a WebHDFS response`, { mayBeApplied: true });
    });
  }

  async #eachNameNode<T>(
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

  async #tryEachNameNode<T>(
    what: string,
    options: CallOptions,
    run: (base: URL, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { signal } = options;
    const { nameNodes, nameNodeTimeoutMs, clock } = this.#options;
    let failure: StoreError | undefined;
    let mayBeApplied = false;
    let absence: { readonly index: number; readonly said: T | StoreError } | undefined;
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
          absence ??= { index, said: value };
          continue;
        }
        this.#preferred = index;
        return value;
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        // an Observer NameNode may also not know yet about a file or an append to it
        if (error.trouble === 'not-found' || error.trouble === 'truncated') {
          absence ??= { index, said: error };
          if (signal?.aborted === true) break;
          continue;
        }
        mayBeApplied ||= error.mayBeApplied;
        const shouldFailOver = FAILOVER_ERRORS.has(error.trouble);
        if (failure === undefined || !shouldFailOver || errorRank(error) > errorRank(failure)) failure = error;
        if (signal?.aborted === true) break;
        if (shouldFailOver) continue;
        this.#preferred = index;
        absence = undefined;
        break;
      }
    }
    const allResponded = failure === undefined || failure.trouble === 'not-active';
    if (absence !== undefined && (allResponded || (await this.#canWrite(nameNodes[absence.index], options)))) {
      this.#preferred = absence.index;
      if (!(absence.said instanceof StoreError)) return absence.said;
      failure = absence.said;
    }
    if (failure === undefined)
      throw new StoreError('refused', `${what}: no NameNode is configured`, { mayBeApplied: false });
    if (failure.mayBeApplied === mayBeApplied) throw failure;
    const { trouble, message, code, status } = failure;
    throw new StoreError(trouble, message, { mayBeApplied, code, status, cause: failure });
  }

  /**
   * Checks that a NameNode is really active by making it write a directory's modification time. The journal fences a
   * NameNode that only believes it is active.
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
          const response = await this.#request('PUT', this.#url(base, 'SETTIMES', directory, time), what, abort);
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

  #url(base: URL, op: string, path: string, parameters: Parameters): URL {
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
  async #request(method: Method, url: URL, what: string, signal: AbortSignal): Promise<IncomingMessage> {
    const headers = await this.#headers(method, url);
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
        // the server drops connections that have been idle for long, so retry in that case
        if (!exchange.hitClosedConnection || signal.aborted) throw error;
      }
    }
  }

  async #headers(method: string, { href }: URL): Promise<Readonly<Record<string, string>>> {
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
}

function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || '/';
}

/** Errors that a different token may fix. */
const TOKEN_ERRORS: ReadonlySet<string> = new Set(['expired', 'credentials']);

/**
 * Errors after which the next NameNode is tried: this one is standby, down, unresponsive, or starting up and not yet
 * aware of any DataNode.
 */
const FAILOVER_ERRORS: ReadonlySet<string> = new Set(['not-active', 'unreachable', 'timeout', 'server']);

/**
 * Ranks errors by how informative they are: a standby lowest, then an unreachable NameNode, then one that reports the
 * cause.
 */
function errorRank({ trouble }: StoreError): number {
  if (trouble === 'not-active') return 0;
  return trouble === 'server' ? 2 : 1;
}

interface FileWriteOptions extends Pick<WebHdfsOptions, 'clock' | 'requestTimeoutMs'> {
  failed(error: unknown): void;
}

/** A request body that is being streamed to a DataNode. */
export class FileWrite {
  readonly #exchange: Exchange;
  readonly #what: string;
  readonly #options: FileWriteOptions;

  constructor(exchange: Exchange, what: string, options: FileWriteOptions) {
    this.#exchange = exchange;
    this.#what = what;
    this.#options = options;
  }

  /** The caller may reuse the chunk once this resolves. */
  async write(chunk: Uint8Array, options: CallOptions): Promise<void> {
    for (let at = 0; at < chunk.length; at += WRITE_BYTES)
      await this.#withTimeout(options, () => this.#exchange.write(chunk.subarray(at, at + WRITE_BYTES)));
  }

  /** Resolves when the file is closed and contains everything that was written. */
  async end(options: CallOptions): Promise<void> {
    await this.#withTimeout(options, async () => {
      const response = await this.#exchange.end();
      if (response.statusCode !== 200 && response.statusCode !== 201) throw await errorOf(response, this.#what);
      if (this.#exchange.wasAnsweredEarly)
        throw new StoreError('server', `${this.#what}: the server responded before the whole body was sent`, {
          mayBeApplied: true,
        });
      // the response body is not needed, so do not wait for it
      this.destroy();
    });
  }

  destroy(): void {
    this.#exchange.destroy();
  }

  async #withTimeout(options: CallOptions, run: () => Promise<void>): Promise<void> {
    const { clock, requestTimeoutMs } = this.#options;
    try {
      await withDeadline(clock, requestTimeoutMs, { what: this.#what, signal: options.signal }, run);
    } catch (error) {
      this.destroy();
      this.#options.failed(error);
      throw error;
    }
  }
}

/** Returns an object without fields if the body is not JSON. */
function parseResponse(body: Buffer): JsonResponse {
  if (body.length === 0) return { isEmpty: true };
  try {
    const answer: unknown = JSON.parse(body.toString('utf8'));
    return typeof answer === 'object' && answer !== null ? answer : {};
  } catch {
    return {};
  }
}

function isDone({ boolean }: JsonResponse): boolean | undefined {
  return typeof boolean === 'boolean' ? boolean : undefined;
}

function isEmpty(answer: JsonResponse): true | undefined {
  return answer.isEmpty;
}

function isStatus(value: unknown): value is FileStatus {
  const { pathSuffix, type, length, modificationTime } = (value ?? {}) as Partial<Record<keyof FileStatus, unknown>>;
  return (
    typeof pathSuffix === 'string' &&
    typeof type === 'string' &&
    Number.isSafeInteger(length) &&
    (length as number) >= 0 &&
    Number.isSafeInteger(modificationTime)
  );
}

interface Attribute {
  readonly name: string;
  readonly value?: string | null;
}

function isAttribute(entry: unknown): entry is Attribute {
  const { name, value } = (entry ?? {}) as Partial<Record<keyof Attribute, unknown>>;
  return typeof name === 'string' && (typeof value === 'string' || value === null || value === undefined);
}

async function errorOf(response: IncomingMessage, what: string): Promise<StoreError> {
  const { statusCode = 0 } = response;
  const body = await bodyOf(response, MAX_RESPONSE_BYTES, what).catch(() => Buffer.alloc(0));
  return remoteError(what, statusCode, remoteOf(body));
}

function remoteOf(body: Buffer): RemoteException | undefined {
  try {
    const { RemoteException: found } = JSON.parse(body.toString('utf8')) as {
      RemoteException?: Partial<RemoteException>;
    };
    if (typeof found?.exception !== 'string') return undefined;
    return { exception: found.exception, message: String(found.message ?? '') };
  } catch {
    // HttpFS reports a read past the end of a file as an HTML page
    const [, exception, message] = /(EOFException): ([^<\n]*after skipping[^<\n]*)/.exec(body.toString('utf8')) ?? [];
    return exception === undefined || message === undefined ? undefined : { exception, message };
  }
}

function isNotFound(error: unknown): boolean {
  return error instanceof StoreError && error.trouble === 'not-found';
}
