import { AsyncLocalStorage } from 'node:async_hooks';
import { Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { Clock } from '@robustmq/core';
import {
  type CallOptions,
  checkRange,
  checkTail,
  type ListOptions,
  type ObjectInfo,
  type ObjectStore,
  type PutOptions,
  readBody,
  StoreError,
  withDeadline,
} from '@robustmq/engine-objects';
import { COMPLETION_MS, maxConnections, toSingleBuffer } from '@robustmq/engine-objects/internal';
import type { Client } from 'minio';
import { type S3Settings, storageClassOf } from '../settings.ts';
import { BucketTraits } from './bucket-traits.ts';
import { DEFAULT_REGION, headOrAbsent, ignoreAlreadyOwned, ignoreNotFound, noResult, storeError } from './classify.ts';
import { consume } from './consume.ts';
import { type Credentials, credentialsOf } from './credentials.ts';
import type { LifecycleRule } from './lifecycle.ts';
import { parseLifecycle } from './lifecycle-xml.ts';
import { type ClientOptions, type Exchange, transportOf } from './minio-transport.ts';
import { type ListResponse, skipEmptyPages } from './pages.ts';
import type { S3Store } from './s3-store.ts';
import { textOf, textsOf, unescapeXml, xmlOf } from './xml.ts';

interface Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE' | 'HEAD';
  readonly key?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly query?: string;
  readonly body?: Buffer | string;
  /** The statuses that mean success; 200 by default. */
  readonly expected?: readonly number[];
}

/**
 * Implements the store on `minio`, which is loaded on first use. It uses the library's signing, region handling and
 * error parsing, but not its puts and gets, which do their own splitting, retries and read-ahead.
 */
export async function openMinioStore(settings: S3Settings, clock: Clock, current?: () => S3Settings): Promise<S3Store> {
  const { Client: MinioClient } = await import('minio');
  const { region, endpoint } = settings;
  const credentials = await credentialsOf(settings, clock, current);
  const url = new URL(endpoint ?? awsEndpoint(region));
  const isTls = url.protocol === 'https:';
  const agent = new (isTls ? HttpsAgent : HttpAgent)({
    keepAlive: true,
    maxSockets: maxConnections(settings),
  });
  const exchanges = new AsyncLocalStorage<Exchange>();
  const client = new MinioClient({
    // the library accepts an IPv6 address only without brackets
    endPoint: url.hostname.replace(/^\[|\]$/g, ''),
    ...(url.port === '' ? {} : { port: Number(url.port) }),
    useSSL: isTls,
    region,
    pathStyle: settings.pathStyle ?? endpoint !== undefined,
    transportAgent: agent,
    transport: transportOf(isTls ? httpsRequest : httpRequest, exchanges),
    // no retries in the library: the caller that retries must know what may have been applied
    retryOptions: { disableRetry: true },
    // the library calls no other method of the provider
    credentialsProvider: { getCredentials: async () => toMinioCredentials(await credentials()) } as unknown as Provider,
  });
  return new MinioStore(client, settings, clock, exchanges, agent);
}

/** The regions in China have their own domain. */
export function awsEndpoint(region: string): string {
  return `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
}
type Exchanges = AsyncLocalStorage<Exchange>;
type Provider = NonNullable<ClientOptions['credentialsProvider']>;

function toMinioCredentials({ accessKeyId, secretAccessKey, sessionToken }: Credentials): object {
  return {
    getAccessKey: () => accessKeyId,
    getSecretKey: () => secretAccessKey,
    getSessionToken: () => sessionToken,
  };
}

class MinioStore implements S3Store {
  readonly where: string;
  readonly #client: Client;
  readonly #settings: S3Settings;
  readonly #clock: Clock;
  readonly #exchanges: Exchanges;
  readonly #agent: HttpAgent;
  readonly #bucketTraits = new BucketTraits();

  constructor(client: Client, settings: S3Settings, clock: Clock, exchanges: Exchanges, agent: HttpAgent) {
    this.#client = client;
    this.#settings = settings;
    this.#clock = clock;
    this.#exchanges = exchanges;
    this.#agent = agent;
    this.where = `${settings.endpoint ?? `AWS ${settings.region}`}, bucket ${settings.bucket}`;
  }

  get keepsVersions(): boolean {
    return this.#bucketTraits.keepsVersions;
  }

  async put(key: string, body: readonly Uint8Array[], options: PutOptions): Promise<void> {
    await this.#putBody(`PUT ${key}`, options, { key, headers: this.#newObject(options) }, body);
  }

  async getRange(key: string, at: number, bytes: number, options: CallOptions = {}): Promise<Uint8Array> {
    const headers = { range: `bytes=${at}-${at + bytes - 1}` };
    const request: Request = { method: 'GET', key, headers, expected: [200, 206] };
    return await this.#call(`GET ${key}`, options, request, (response) => {
      checkRange(rangeResponseOf(response), { at, bytes }, key);
      return readBody(response, bytes, bytes, key);
    });
  }

  async getTail(key: string, bytes: number, options: CallOptions = {}): ReturnType<ObjectStore['getTail']> {
    const request: Request = { method: 'GET', key, headers: { range: `bytes=-${bytes}` }, expected: [200, 206] };
    return await this.#call(`GET ${key}`, options, request, async (response) => {
      const length = response.headers['content-length'];
      const body = await readBody(response, length === undefined ? undefined : Number(length), bytes, key);
      return { bytes: body, size: checkTail(rangeResponseOf(response), body.length, key) };
    });
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    return await headOrAbsent(
      this.#call(`HEAD ${key}`, options, { method: 'HEAD', key }, async (response) => {
        await drain(response);
        const uid = response.headers['x-amz-meta-uid'];
        return {
          bytes: Number(response.headers['content-length'] ?? 0),
          uid: typeof uid === 'string' ? uid : undefined,
        };
      }),
    );
  }

  list(options: ListOptions): ReturnType<ObjectStore['list']> {
    return skipEmptyPages(options.prefix, (token) => this.#page(options, token));
  }

  async #page(options: ListOptions, token: string | undefined): Promise<ListResponse> {
    const { prefix, after, limit, delimiter } = options;
    const query = [
      ['continuation-token', token],
      ['delimiter', delimiter],
      ['encoding-type', 'url'],
      ['list-type', '2'],
      ['max-keys', String(limit)],
      ['prefix', prefix],
      ['start-after', after],
    ].flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${uriEncode(value)}`]));
    const request: Request = { method: 'GET', query: query.join('&') };
    const xml = await this.#call(`LIST ${prefix}`, options, request, xmlOf);
    if (!/<\/ListBucket\w*>/.test(xml)) throw noResult(`LIST ${prefix}`);
    // a store that ignores `encoding-type` returns the names unencoded
    const isEncoded = textOf(xml, 'EncodingType') === 'url';
    const decodeName = (value: string): string =>
      isEncoded ? decodeURIComponent(unescapeXml(value).replaceAll('+', ' ')) : unescapeXml(value);
    return {
      objects: textsOf(xml, 'Contents').map((entry) => ({
        key: decodeName(textOf(entry, 'Key') ?? ''),
        bytes: Number(textOf(entry, 'Size') ?? 0),
        putAt: Date.parse(textOf(entry, 'LastModified') ?? ''),
      })),
      prefixes: textsOf(xml, 'CommonPrefixes').map((entry) => decodeName(textOf(entry, 'Prefix') ?? '')),
      more: textOf(xml, 'IsTruncated') === 'true',
      next: textsOf(xml, 'NextContinuationToken').map(unescapeXml)[0],
    };
  }

  async delete(key: string, options: CallOptions = {}): Promise<void> {
    await ignoreNotFound(this.#call(`DELETE ${key}`, options, { method: 'DELETE', key, expected: [200, 204] }, drain));
  }

  async beginUpload(key: string, options: PutOptions): Promise<string> {
    const request: Request = { method: 'POST', key, query: 'uploads', headers: this.#newObject(options), body: '' };
    const upload = textOf(await this.#call(`begin upload of ${key}`, options, request, xmlOf), 'UploadId');
    if (upload === undefined) throw noResult(`begin upload of ${key}`);
    return unescapeXml(upload);
  }

  async putPart(
    key: string,
    upload: string,
    part: number,
    body: readonly Uint8Array[],
    options: CallOptions = {},
  ): Promise<string> {
    const query = `partNumber=${part}&uploadId=${uriEncode(upload)}`;
    return await this.#putBody(`PUT part ${part} of ${key}`, options, { key, query }, body);
  }

  /** @returns the ETag of the object or part */
  #putBody(
    what: string,
    options: CallOptions,
    request: Pick<Request, 'key' | 'query' | 'headers'>,
    body: readonly Uint8Array[],
  ): Promise<string> {
    const whole = toSingleBuffer(body);
    return this.#bucketTraits.send(whole, (md5) => {
      const headers = { ...request.headers, ...(md5 === undefined ? {} : { 'content-md5': md5 }) };
      const put: Request = { ...request, method: 'PUT', headers, body: whole };
      return this.#call(what, options, put, async (response) => {
        await drain(response);
        return response.headers.etag ?? '';
      });
    });
  }

  async completeUpload(
    key: string,
    upload: string,
    parts: readonly string[],
    options: CallOptions = {},
  ): Promise<void> {
    const list = parts.map((etag, i) => `<Part><PartNumber>${i + 1}</PartNumber><ETag>${etag}</ETag></Part>`);
    const request: Request = {
      method: 'POST',
      key,
      query: `uploadId=${uriEncode(upload)}`,
      body: `<CompleteMultipartUpload>${list.join('')}</CompleteMultipartUpload>`,
    };
    const what = `complete upload of ${key}`;
    const xml = await this.#call(what, { ...options, timeoutMs: COMPLETION_MS }, request, xmlOf);
    // a store may still fail after sending status 200, and then reports the error in the body
    const code = textOf(xml, 'Code');
    if (code !== undefined) throw storeError({ code, message: textOf(xml, 'Message') ?? '' }, what);
    if (!xml.includes('</CompleteMultipartUpload')) throw noResult(what);
  }

  async abortUpload(key: string, upload: string, options: CallOptions = {}): Promise<void> {
    const query = `uploadId=${uriEncode(upload)}`;
    await ignoreNotFound(
      this.#call(`abort upload of ${key}`, options, { method: 'DELETE', key, query, expected: [204] }, drain),
    );
  }

  async createBucket(): Promise<void> {
    const { bucket, region } = this.#settings;
    const body =
      region === DEFAULT_REGION
        ? ''
        : `<CreateBucketConfiguration><LocationConstraint>${region}</LocationConstraint></CreateBucketConfiguration>`;
    await ignoreAlreadyOwned(this.#call(`create bucket ${bucket}`, {}, { method: 'PUT', body }, drain));
  }

  async lifecycle(): Promise<readonly LifecycleRule[]> {
    const request: Request = { method: 'GET', query: 'lifecycle' };
    return parseLifecycle(await this.#call(`GET lifecycle of ${this.#settings.bucket}`, {}, request, xmlOf));
  }

  close(): void {
    this.#agent.destroy();
  }

  #newObject({ uid, ifAbsent, lasting }: PutOptions): Record<string, string> {
    const { serverSideEncryption, kmsKeyId, tags } = this.#settings;
    const storageClass = storageClassOf(this.#settings, lasting);
    const tagging = new URLSearchParams(tags as Record<string, string>).toString(); // the schema allows only strings
    return {
      'x-amz-meta-uid': uid,
      ...(ifAbsent === true ? { 'if-none-match': '*' } : {}),
      ...(serverSideEncryption === 'none' ? {} : { 'x-amz-server-side-encryption': serverSideEncryption }),
      ...(kmsKeyId === undefined ? {} : { 'x-amz-server-side-encryption-aws-kms-key-id': kmsKeyId }),
      ...(storageClass === undefined ? {} : { 'x-amz-storage-class': storageClass }),
      ...(tagging === '' ? {} : { 'x-amz-tagging': tagging }),
    };
  }

  #call<T>(
    what: string,
    { signal, timeoutMs = this.#settings.requestTimeoutMs }: CallOptions & { readonly timeoutMs?: number },
    request: Request,
    read: (response: IncomingMessage) => Promise<T>,
  ): Promise<T> {
    return withDeadline(this.#clock, timeoutMs, { what, signal }, async (abort) => {
      const exchange: Exchange = { signal: abort };
      try {
        return await this.#exchanges.run(exchange, () => this.#send(request, read, abort));
      } catch (error) {
        if (error instanceof StoreError) throw error;
        // the library wraps errors from the credentials provider
        if (error instanceof Error && error.cause instanceof StoreError) throw error.cause;
        throw storeError(failureOf(error, exchange.status), what, request.method === 'PUT');
      }
    });
  }

  async #send<T>(request: Request, read: (response: IncomingMessage) => Promise<T>, abort: AbortSignal): Promise<T> {
    const { method, key, headers, query, body = '', expected = [200] } = request;
    const response = await this.#client.makeRequestAsync(
      {
        method,
        bucketName: this.#settings.bucket,
        ...(key === undefined ? {} : { objectName: key }),
        ...(query === undefined ? {} : { query }),
        headers: { ...headers },
      },
      body,
      [...expected],
      this.#settings.region,
    );
    if (method === 'GET' || response.headers['x-amz-delete-marker'] === 'true')
      this.#bucketTraits.noteVersion(versionOf(response));
    return await consume(response, abort, () => read(response));
  }
}

/**
 * The library signs the query as given, but the store verifies it with everything except unreserved characters escaped.
 */
function uriEncode(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (found) => `%${found.charCodeAt(0).toString(16).toUpperCase()}`);
}

function versionOf({ headers }: IncomingMessage): string | undefined {
  const version = headers['x-amz-version-id'];
  return typeof version === 'string' ? version : undefined;
}

async function drain(response: IncomingMessage): Promise<void> {
  for await (const _ of response);
}

function rangeResponseOf(response: IncomingMessage): { status: number | undefined; contentRange: string | undefined } {
  return { status: response.statusCode, contentRange: response.headers['content-range'] };
}

function failureOf(error: unknown, status: number | undefined): Parameters<typeof storeError>[0] {
  if (!(error instanceof Error)) return { message: String(error), cause: error };
  // `code` is the store's error code, or Node's for a socket error
  const { code } = error as { code?: unknown };
  return {
    code: typeof code === 'string' && code !== '' ? code : undefined,
    status,
    message: error.message,
    cause: error,
  };
}
