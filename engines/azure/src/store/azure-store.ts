import type { BlockBlobClient, BlockBlobCommitBlockListOptions } from '@azure/storage-blob';
import type { Clock, Random } from '@robustmq/core';
import {
  type CallOptions,
  checkRange,
  type ListOptions,
  type ObjectInfo,
  type ObjectStore,
  type PutOptions,
  type RangeResponse,
  readBody,
  StoreError,
  type StoreErrorKind,
  type TailOptions,
  withDeadline,
} from '@robustmq/engine-objects';
import { toSingleBuffer } from '@robustmq/engine-objects/internal';
import type { AzureSettings } from '../settings.ts';
import { toStoreError } from './classify.ts';
import type { Client } from './client.ts';
import { listFlat, listFolder, type Page, type PageRequest } from './listing.ts';

type BlobOptions = Pick<BlockBlobCommitBlockListOptions, 'metadata' | 'conditions' | 'tier'>;

/** An `ObjectStore` on block blobs. */
export class AzureStore implements ObjectStore {
  readonly where: string;
  readonly #client: Client;
  readonly #settings: AzureSettings;
  readonly #clock: Clock;
  readonly #random: Random;
  /** Azure has no request that begins an upload. Its options are kept here, and sent with the block list. */
  readonly #uploads = new Map<string, BlobOptions>();

  constructor(client: Client, settings: AzureSettings, clock: Clock, random: Random) {
    this.where = client.where;
    this.#client = client;
    this.#settings = settings;
    this.#clock = clock;
    this.#random = random;
  }

  async put(key: string, body: readonly Uint8Array[], options: PutOptions): Promise<void> {
    const bytes = toSingleBuffer(body);
    await this.#request(`PUT ${key}`, options, (abortSignal) =>
      this.#blob(key).upload(bytes, bytes.length, { ...this.#blobOptions(options), abortSignal }),
    );
  }

  async getRange(key: string, at: number, bytes: number, options: CallOptions = {}): Promise<Uint8Array> {
    const response = await this.#download(key, at, bytes, options);
    checkRange(response, { at, bytes }, key);
    return response.body;
  }

  /**
   * Azure has no suffix ranges, so the first request reads where the tail is expected. A second one is needed only if
   * the response shows that the tail is elsewhere. Unlike a HEAD, a GET also explains a failed authentication.
   */
  async getTail(key: string, bytes: number, options: TailOptions = {}): ReturnType<ObjectStore['getTail']> {
    const at = Math.max(0, (options.expectedSize ?? 0) - bytes);
    const first = await unless('truncated', this.#download(key, at, bytes, options));
    if (first === undefined && at > 0) return await this.getTail(key, bytes, { ...options, expectedSize: 0 });
    // only an empty blob has no range that starts at 0
    if (first === undefined) return { bytes: new Uint8Array(0), size: 0 };
    const size = checkRange(first, { at, bytes: first.body.length }, key);
    const length = Math.min(bytes, size);
    if (at === size - length && first.body.length === length) return { bytes: first.body, size };
    const tail = await this.#download(key, size - length, length, options);
    if (checkRange(tail, { at: size - length, bytes: length }, key) !== size)
      throw new StoreError('conflict', `GET ${key}: the blob was replaced during the read`, { mayBeApplied: false });
    return { bytes: tail.body, size };
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    const found = await unless(
      'not-found',
      this.#request(`HEAD ${key}`, options, (abortSignal) => this.#blob(key).getProperties({ abortSignal })),
    );
    if (found === undefined) return undefined;
    if (found.contentLength === undefined || found.blobType === undefined)
      throw new StoreError('server', `HEAD ${key}: the response does not describe a blob`, { mayBeApplied: false });
    return { bytes: found.contentLength, uid: found.metadata?.uid };
  }

  list(options: ListOptions): ReturnType<ObjectStore['list']> {
    const list = options.delimiter === undefined ? listFlat : listFolder;
    return list(options, (request) => this.#listPage(options, request));
  }

  async delete(key: string, options: CallOptions = {}): Promise<void> {
    await unless(
      'not-found',
      this.#request(`DELETE ${key}`, options, (abortSignal) => this.#blob(key).delete({ abortSignal })),
    );
  }

  async beginUpload(_key: string, options: PutOptions): Promise<string> {
    const upload = this.#random.uuid();
    this.#uploads.set(upload, this.#blobOptions(options));
    return upload;
  }

  async putPart(
    key: string,
    upload: string,
    part: number,
    body: readonly Uint8Array[],
    options: CallOptions = {},
  ): Promise<string> {
    this.#requireUpload(key, upload);
    // all block IDs of a blob must have the same length, and a blob has at most 50,000 blocks
    const id = btoa(`${upload}-${String(part).padStart(5, '0')}`);
    const bytes = toSingleBuffer(body);
    await this.#request(`PUT ${key}, block ${part}`, options, (abortSignal) =>
      this.#blob(key).stageBlock(id, bytes, bytes.length, { abortSignal }),
    );
    return id;
  }

  async completeUpload(
    key: string,
    upload: string,
    parts: readonly string[],
    options: CallOptions = {},
  ): Promise<void> {
    const blobOptions = this.#requireUpload(key, upload);
    await this.#request(`PUT ${key}, block list`, options, (abortSignal) =>
      this.#blob(key).commitBlockList([...parts], { ...blobOptions, abortSignal }),
    );
    this.#uploads.delete(upload);
  }

  /** Azure has no request for this either: it discards uncommitted blocks after a week. */
  async abortUpload(_key: string, upload: string): Promise<void> {
    this.#uploads.delete(upload);
  }

  /** Succeeds if the container already exists. */
  async createContainer(): Promise<void> {
    await this.#request('create the container', {}, (abortSignal) =>
      this.#client.container().createIfNotExists({ abortSignal }),
    );
  }

  async isHierarchical(): Promise<boolean> {
    const account = await this.#request('GET account information', {}, (abortSignal) =>
      this.#client.container().getAccountInfo({ abortSignal }),
    );
    return account.isHierarchicalNamespaceEnabled === true;
  }

  close(): void {
    this.#client.close();
  }

  #blob(key: string): BlockBlobClient {
    return this.#client.container().getBlockBlobClient(key);
  }

  #blobOptions({ uid, ifAbsent, lasting }: PutOptions): BlobOptions {
    const { accessTier } = this.#settings;
    return {
      metadata: { uid },
      ...(ifAbsent === true ? { conditions: { ifNoneMatch: '*' } } : {}),
      // Premium accounts reject any tier. Elsewhere, Hot keeps short-lived blobs out of a cooler default tier.
      ...(accessTier === undefined ? {} : { tier: lasting === true ? accessTier : 'Hot' }),
    };
  }

  #requireUpload(key: string, upload: string): BlobOptions {
    const options = this.#uploads.get(upload);
    if (options !== undefined) return options;
    throw new StoreError('no-upload', `PUT ${key}: the upload has ended`, { mayBeApplied: false });
  }

  #download(
    key: string,
    at: number,
    bytes: number,
    options: CallOptions,
  ): Promise<RangeResponse & { readonly body: Uint8Array }> {
    return this.#request(`GET ${key}`, options, async (abortSignal) => {
      const response = await this.#blob(key).download(at, bytes, { abortSignal, maxRetryRequests: 0 });
      // in Node, the body is always a stream of buffers
      const stream = response.readableStreamBody as AsyncIterable<Uint8Array>;
      const body = await readBody(stream, response.contentLength, bytes, key);
      return { status: response._response.status, contentRange: response.contentRange, body };
    });
  }

  #listPage(options: ListOptions, { marker, maxPageSize, startFrom }: PageRequest): Promise<Page> {
    const { prefix, delimiter } = options;
    return this.#request(`LIST ${prefix}`, options, async (abortSignal) => {
      const container = this.#client.container();
      const query = { prefix, includeMetadata: true, abortSignal, ...(startFrom === undefined ? {} : { startFrom }) };
      const listing =
        delimiter === undefined ? container.listBlobsFlat(query) : container.listBlobsByHierarchy(delimiter, query);
      const pages = listing.byPage({ maxPageSize, ...(marker === undefined ? {} : { continuationToken: marker }) });
      const page = (await pages.next()).value;
      // the SDK reads any body that is not a listing as an empty one
      if (page.containerName === undefined)
        throw new StoreError('server', `LIST ${prefix}: the response is not a listing`, { mayBeApplied: false });
      return page;
    });
  }

  async #request<T>(what: string, { signal }: CallOptions, run: (signal: AbortSignal) => Promise<T>): Promise<T> {
    try {
      return await withDeadline(this.#clock, this.#settings.requestTimeoutMs, { what, signal }, run);
    } catch (error) {
      throw toStoreError(what, error);
    }
  }
}

/** Returns `undefined` if the service rejects the request with this kind of error. */
async function unless<T>(kind: StoreErrorKind, request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof StoreError && error.trouble === kind && error.status !== undefined) return undefined;
    throw error;
  }
}
